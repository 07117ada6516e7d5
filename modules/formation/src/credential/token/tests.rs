//! Tests for parsing tokens: as generated, as reformatted in transit, and when damaged.

use proptest::prelude::*;

use super::pin::Family;
use super::*;

/// A token written by the first release, which can only read the plain format.
const FIRST_RELEASE_TOKEN: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tokens/first.txt"));
const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

fn member(address: &str, pins: Vec<Pin>) -> Member {
    Member { address: address.parse().unwrap(), port: None, pins }
}

fn context(addresses: &[&str]) -> Context {
    let members = addresses.iter().map(|address| member(address, vec![Pin::Key(KEY.into())]));
    Context { cluster: "sddc-cluster".into(), expires: 1_795_446_000, node: None, members: members.collect() }
}

fn plain_token() -> Token {
    Token::new(&Node::real(), context(&["10.10.1.11", "10.10.1.12", "10.10.1.13"]))
}

fn token_text(token: &Token) -> String {
    token.render().unwrap().expose_secret().to_owned()
}

fn parses_as(token: &Token, text: &str) -> bool {
    Token::parse(&text.into()).is_ok_and(|parsed| {
        (&parsed.id, &parsed.context, parsed.seed) == (&token.id, &token.context, token.seed.clone())
    })
}

fn parse_error(text: &str) -> String {
    Token::parse(&text.into()).map(drop).unwrap_err().to_string()
}

/// Returns a token that needs the compact format, because its first member has a non-default SSH port.
fn compact_token() -> Token {
    let mut token = plain_token();
    token.context.members[0].port = Some(2222);
    token
}

#[test]
fn token_is_short_enough_to_paste() {
    assert_eq!(token_text(&plain_token()).len(), 643);
    assert_eq!(token_text(&compact_token()).len(), 273);
}

/// Old binaries in images support only the plain format.
#[test]
fn new_token_uses_the_format_that_every_release_can_read() {
    assert_eq!(token_text(&Token::parse(&FIRST_RELEASE_TOKEN.into()).unwrap()), FIRST_RELEASE_TOKEN.trim());
    let text = token_text(&plain_token());
    let parts: Vec<&str> = text.split('.').collect();
    let ["proxmox", id, seed, context, check] = parts[..] else { panic!("{text}") };
    assert_eq!((id.len(), seed.len(), check.len()), (10, 43, 32));
    let context: serde_json::Value = serde_json::from_slice(&base64::decode_url(context).unwrap()).unwrap();
    assert_eq!(context["members"][0], serde_json::json!({"address": "10.10.1.11", "keys": [KEY]}));
}

#[test]
fn debug_output_and_public_key_do_not_reveal_the_secret() {
    let token = plain_token();
    let (text, parsed) = (token_text(&token), Token::parse(&token_text(&token).into()).unwrap());
    let secret = text.split('.').nth(2).unwrap();
    assert!(!format!("{parsed:?}{}", parsed.public_key()).contains(secret));
    assert!(text.starts_with(&format!("proxmox.{}.", token.id)) && root_keys::is_token_id(&token.id));
}

#[test]
fn token_from_the_first_release_is_parsed() {
    let token = Token::parse(&FIRST_RELEASE_TOKEN.into()).unwrap();
    let key = |key_suffix: &str| Pin::Key(format!("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI{key_suffix}"));
    let expected = Context {
        cluster: "oracle".into(),
        expires: 1_795_446_000,
        node: Some("pve4".into()),
        members: vec![
            member(
                "10.88.0.11",
                vec![
                    key("AEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB"),
                    key("AICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgIC"),
                ],
            ),
            member("fd00::12", vec![key("AMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMD")]),
        ],
    };
    assert_eq!((token.id.as_str(), &token.context), ("2hyai4ygjv", &expected));
    assert_eq!(
        token.public_key(),
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFGdniog3HRiDY3fKWFfj1RkF3FcblERH9CuszYfdn0m"
    );
}

#[test]
fn wrapped_quoted_or_labelled_token_is_parsed() {
    let token = compact_token();
    let compact = token_text(&token);
    let first = Token::parse(&FIRST_RELEASE_TOKEN.into()).unwrap();
    for (token, text) in [(&token, compact.as_str()), (&first, FIRST_RELEASE_TOKEN.trim())] {
        let wrapped = |line_ending: &str| -> String {
            text.as_bytes()
                .chunks(76)
                .map(|line| String::from_utf8_lossy(line).into_owned() + line_ending)
                .collect()
        };
        for received in [
            wrapped("\n"),
            wrapped("\r\n"),
            wrapped("\u{a0}\n> "),
            wrapped("\u{200b}"),
            format!("\u{feff}{text}\r\n"),
            format!("\"{text}\""),
            format!("„{text}“."),
            format!("‘{text}’"),
            format!("join_string: {text}"),
            format!("        - {text}\n"),
            format!("        \"{text}\"\n    ]\n}}\n"),
            format!("The token of proxmox.example.com: {text}\n\nRegards, Ada"),
            text.replace("--", "—").replace('-', "\u{2011}"),
        ] {
            assert!(parses_as(token, &received), "{received:?}");
        }
    }
}

#[test]
fn parse_errors_describe_the_problem_and_the_remedy() {
    let token = compact_token();
    let text = token_text(&token);
    let remedy = "use the complete text that pve_join_credential returned as token";
    for (input, message) in [
        (String::new(), "the text is not a join token, which begins with \"proxmox.\""),
        (text.replace("proxmox", "k8s"), "the text is not a join token, which begins with \"proxmox.\""),
        ("proxmox.abcdefghij".into(), "the token is truncated"),
        (text[..40].into(), "the token is truncated"),
        (text[..66].into(), "the token is truncated"),
        (text[..text.len() - 1].into(), "the token is truncated (only 272 of 273 characters are present)"),
        (text[..200].into(), "the token is truncated (only 200 of 273 characters are present)"),
        (FIRST_RELEASE_TOKEN.trim()[..400].into(), "the token is truncated"),
        (FIRST_RELEASE_TOKEN.trim()[..FIRST_RELEASE_TOKEN.trim().len() - 1].into(), "the token is truncated"),
        (text.replacen(&token.id, "abcdefghij", 1), "the token was altered or damaged in transit"),
        ("proxmox.".repeat(9000), "the text is too long for a join token"),
    ] {
        assert_eq!(parse_error(&input), format!("{message}: {remedy}"), "{input}");
    }
}

#[test]
fn token_altered_at_any_position_is_refused() {
    let compact = token_text(&compact_token());
    for text in [compact.as_str(), FIRST_RELEASE_TOKEN.trim()] {
        for index in (0..text.len()).filter(|index| text.as_bytes()[*index] != b'.') {
            for replacement in ["b", "c", "_", "!", "."] {
                let mut altered = text.to_owned();
                altered.replace_range(index..=index, replacement);
                if altered != text {
                    let error = parse_error(&altered);
                    assert!(!error.contains(&altered[20..40]), "{error}");
                }
            }
        }
    }
}

fn pins() -> impl Strategy<Value = Pin> {
    (0..3, any::<[u8; 32]>()).prop_map(|(kind, bytes)| match kind {
        0 => Pin::ed25519(&bytes),
        1 => Pin::Fingerprint(Family::Rsa, bytes),
        _ => Pin::Fingerprint(Family::Ecdsa, bytes),
    })
}

fn members() -> impl Strategy<Value = Member> {
    (any::<IpAddr>(), any::<Option<u16>>(), proptest::collection::vec(pins(), 0..4))
        .prop_map(|(address, port, pins)| Member { address, port, pins })
}

fn contexts() -> impl Strategy<Value = Context> {
    let node = proptest::option::of("[a-z][a-z0-9-]{0,62}");
    (".{0,15}", any::<u32>(), node, proptest::collection::vec(members(), 0..20)).prop_map(
        |(cluster, expires, node, members)| Context { cluster, expires: expires.into(), node, members },
    )
}

proptest! {
    #[test]
    fn token_round_trips_despite_inserted_foreign_characters(
        context in contexts(), insertions in any::<Vec<(prop::sample::Index, char)>>(), suffix in "[^a-zA-Z0-9].*",
    ) {
        let token = Token::new(&Node::real(), context);
        let mut received: Vec<char> = token_text(&token).chars().collect();
        // Characters outside the token alphabet may be inserted anywhere.
        let foreign = insertions.iter().filter(|(_, character)| {
            !character.is_ascii_alphanumeric() && !"._-\u{2010}\u{2011}\u{2212}\u{2013}\u{2014}".contains(*character)
        });
        for (index, character) in foreign {
            received.insert(index.index(received.len()), *character);
        }
        let received = received.into_iter().chain(suffix.chars()).collect::<String>();
        prop_assert!(parses_as(&token, &received), "{}", received);
    }

    #[test]
    fn token_with_an_altered_character_is_refused(context in contexts(), position in any::<prop::sample::Index>(), shift in 1..64usize) {
        const LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        let mut altered = token_text(&Token::new(&Node::real(), context)).into_bytes();
        let position = position.index(altered.len());
        if let Some(index) = LETTERS.iter().position(|character| *character == altered[position]) {
            altered[position] = LETTERS[(index + shift) % 64];
            prop_assert!(Token::parse(&String::from_utf8(altered).unwrap().into()).is_err());
        }
    }
}

#[test]
fn key_matches_the_rfc_8032_test_vector() {
    // Section 7.1, test 1.
    let hex = |text: &str| -> Vec<u8> {
        (0..text.len())
            .step_by(2)
            .map(|position| u8::from_str_radix(&text[position..position + 2], 16).unwrap())
            .collect()
    };
    let seed = hex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60");
    let mut token = plain_token();
    token.seed.copy_from_slice(&seed);
    let public = hex("d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a");
    let blob = base64::decode(token.public_key().strip_prefix("ssh-ed25519 ").unwrap()).unwrap();
    assert_eq!(blob[blob.len() - 32..], public);
    // The lab tests compare the output of `ssh-keygen -y` for the private key.
    let private = token.private_key();
    let parsed = PrivateKey::from_openssh(private.expose_secret()).unwrap();
    assert_eq!(parsed.public_key().to_openssh().unwrap(), format!("{} {}", token.public_key(), token.id));
}
