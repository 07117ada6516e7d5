//! Checks that the installer would accept an answer file and that the resulting node would work. This is stricter than
//! `proxmox-auto-install-assistant validate-answer`, which accepts files that fail on the machine, in some cases after
//! its disks have been wiped.

mod disks;
mod network;

use host::https::Fingerprint;
use secrecy::ExposeSecret;
use tools::ssh_keys;

use super::answer::{Answer, FirstBoot, Global, Webhook};
use super::locales::Locales;
pub use disks::selection_warning;

/// Minimum password length that the installer accepts.
const MIN_PASSWORD_LENGTH: usize = 8;
/// Keyboard layouts that the installer supports (pve-installer 9.2, `country.pl`).
const KEYBOARDS: [&str; 25] = [
    "de", "de-ch", "dk", "en-gb", "en-us", "es", "fi", "fr", "fr-be", "fr-ca", "fr-ch", "hu", "is", "it",
    "jp", "lt", "mk", "nl", "no", "pl", "pt", "pt-br", "se", "si", "tr",
];
/// The crypt(5) prefixes that Debian 13 accepts for logins, each with the length of its hash.
const HASH_FORMATS: [(&str, usize); 8] =
    [("y", 43), ("gy", 43), ("7", 43), ("6", 86), ("5", 43), ("2b", 53), ("2y", 53), ("2a", 53)];

/// Returns every problem with an answer file, each with a remedy. The list is empty if the file would work.
/// `disk_count` is the number of selected disks, if known.
pub fn validate(answer: &Answer, disk_count: Option<usize>, locales: &Locales) -> Vec<String> {
    let mut problems = Vec::new();
    check_global(&answer.global, locales, &mut problems);
    network::validate(&answer.network, &mut problems);
    disks::validate(&answer.disk_setup, disk_count, &mut problems);
    if let Some(webhook) = &answer.post_installation_webhook {
        check_webhook(webhook, &mut problems);
    }
    if let Some(script) = &answer.first_boot {
        check_first_boot(script, &mut problems);
    }
    problems
}

fn check_global(global: &Global, locales: &Locales, problems: &mut Vec<String>) {
    let Global { keyboard, country, fqdn, mailto, timezone, .. } = global;
    if !KEYBOARDS.contains(&keyboard.as_str()) {
        problems.push(format!(
            "the installer does not support keyboard layout {keyboard:?}: use one of {}",
            KEYBOARDS.join(", ")
        ));
    }
    if !locales.countries.contains(country) {
        problems.push(format!(
            "country {country:?} is not valid: use a two-letter lower-case code, such as \"at\""
        ));
    }
    if !locales.zones.contains(timezone) {
        problems.push(format!(
            "the installer does not support time zone {timezone:?}: use \"UTC\" or a location from `timedatectl \
             list-timezones`, such as \"Europe/Vienna\""
        ));
    }
    problems.extend(fqdn_problem(fqdn));
    match mailto {
        None => problems.push("no email address is set for root: set pve_install_mail".to_owned()),
        Some(mailto) if !is_mail_address(mailto) => {
            problems
                .push(format!("email address {mailto:?} is not valid: use the form \"admin@example.com\""));
        }
        Some(_) => {}
    }
    check_password(global, problems);
    if let Some(mode) =
        global.reboot_mode.as_ref().filter(|mode| !["reboot", "power-off"].contains(&mode.as_str()))
    {
        problems.push(format!("reboot-mode is {mode:?}: use \"reboot\" or \"power-off\""));
    }
    if global.subscription_key.as_ref().is_some_and(|key| !is_subscription_key(key.expose_secret())) {
        problems.push(
            "the subscription key is not a Proxmox VE key: use the form \"pve2c-1234567890\"".to_owned(),
        );
    }
    for key in &global.root_ssh_keys {
        let is_single_line = !key.trim().contains(['\n', '\r']);
        if !is_single_line
            || !ssh_keys::parse_pins(std::slice::from_ref(key)).is_ok_and(|keys| keys.len() == 1)
        {
            let prefix: String = key.chars().take(40).collect();
            problems.push(format!(
                "SSH key \"{prefix}…\" is not a single, complete public key: use the line from a .pub file"
            ));
        }
    }
}

fn check_password(global: &Global, problems: &mut Vec<String>) {
    let plaintext = global.root_password.as_ref().map(ExposeSecret::expose_secret);
    let hash = global.root_password_hashed.as_ref().map(ExposeSecret::expose_secret);
    let is_placeholder = |text: &str| text.contains("{{") || text.contains("${");
    match (plaintext, hash) {
        (None, None) => problems.push(
            "no root password is set: set pve_install_password, or set pve_install_password_hash to its hash".to_owned(),
        ),
        (Some(_), Some(_)) => {
            problems.push("the answer file has both root-password and root-password-hashed: remove one of them".to_owned());
        }
        (Some(plaintext), None) if is_placeholder(plaintext) => problems.push(
            "the root password is a template placeholder: render the template first, or set pve_install_password".to_owned(),
        ),
        (Some(plaintext), None) if plaintext.len() < MIN_PASSWORD_LENGTH || plaintext.contains(['\n', '\r']) => {
            problems.push(format!(
                "the root password is too short or has a line break: set pve_install_password to a single line of at \
                 least {MIN_PASSWORD_LENGTH} characters"
            ));
        }
        (None, Some(hash)) if !is_password_hash(hash) => problems.push(
            "the password hash is truncated or is not a crypt(5) hash: create one with `openssl passwd -6`, or set \
             pve_install_password".to_owned(),
        ),
        _ => {}
    }
}

/// Returns whether the text has the form of a subscription key: `pve`, the number of sockets, the level, a hyphen and
/// ten hexadecimal digits.
fn is_subscription_key(text: &str) -> bool {
    let Some((product, number)) = text.strip_prefix("pve").and_then(|rest| rest.split_once('-')) else {
        return false;
    };
    let sockets = product.trim_end_matches(['c', 'b', 's', 'p']);
    let consists_of = |text: &str, alphabet: &str| {
        !text.is_empty() && text.chars().all(|character| alphabet.contains(character))
    };
    product.len() == sockets.len() + 1
        && consists_of(sockets, "0123456789")
        && number.len() == 10
        && consists_of(number, "0123456789abcdef")
}

/// Returns the problem with a node's FQDN, if any.
fn fqdn_problem(fqdn: &str) -> Option<String> {
    let (host, domain) = fqdn.split_once('.').unwrap_or((fqdn, ""));
    if domain.is_empty() {
        return Some(format!(
            "host name {fqdn:?} has no domain, but the installer requires one, as in \"{host}.example.com\": set \
             pve_install_domain"
        ));
    }
    if host.bytes().all(|character| character.is_ascii_digit()) {
        return Some(format!(
            "the first label of host name {fqdn:?} is purely numeric, which the installer rejects"
        ));
    }
    let is_valid = fqdn.len() <= 253 && fqdn.split('.').all(is_label);
    (!is_valid).then(|| {
        format!(
            "host name {fqdn:?} is not valid: each label must consist of 1 to 63 letters, digits and hyphens"
        )
    })
}

fn is_label(text: &str) -> bool {
    let is_allowed = |character: u8| character.is_ascii_alphanumeric() || character == b'-';
    (1..=63).contains(&text.len())
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// Applies the installer's rule for email addresses, which is the one that browsers use in forms. The installer also
/// rejects its own example address.
fn is_mail_address(text: &str) -> bool {
    let is_allowed =
        |character: u8| character.is_ascii_alphanumeric() || b".!#$%&'*+/=?^_`{|}~-".contains(&character);
    let Some((name, domain)) = text.split_once('@') else { return false };
    let is_address = !name.is_empty() && name.bytes().all(is_allowed) && domain.split('.').all(is_label);
    is_address && text != "mail@example.invalid"
}

fn is_password_hash(text: &str) -> bool {
    let parts: Vec<&str> = text.split('$').collect();
    let ["", id, _, .., hash] = parts.as_slice() else { return false };
    let length = HASH_FORMATS.iter().find(|(known_id, _)| known_id == id).map(|(_, length)| *length);
    let is_allowed = |character: u8| character.is_ascii_alphanumeric() || b"./".contains(&character);
    let is_setting_character = |character: u8| is_allowed(character) || b"$=,-_".contains(&character);
    length.is_some_and(|length| hash.len() >= length)
        && hash.bytes().all(is_allowed)
        && text.bytes().all(is_setting_character)
}

/// Checks the name of a udev property and the pattern for its value.
fn check_property(name: &str, pattern: &str, problems: &mut Vec<String>) {
    let is_allowed =
        |character: u8| character.is_ascii_uppercase() || character.is_ascii_digit() || character == b'_';
    if name.is_empty() || !name.bytes().all(is_allowed) {
        problems.push(format!("{name:?} is not a udev property: use a name such as \"ID_SERIAL_SHORT\""));
    }
    // The installer cannot parse these patterns.
    if pattern.is_empty() || pattern.contains("**") || !are_brackets_closed(pattern) {
        problems.push(format!(
            "{name}={pattern} is not a valid pattern: the supported wildcards are *, ? and [abc]"
        ));
    }
}

fn are_brackets_closed(pattern: &str) -> bool {
    let mut rest = pattern;
    while let Some((_, after_bracket)) = rest.split_once('[') {
        // A `]` in the first position is an ordinary character.
        let class = after_bracket.trim_prefix('!');
        let Some((index, _)) = class.char_indices().skip(1).find(|(_, character)| *character == ']') else {
            return false;
        };
        rest = &class[index + 1..];
    }
    true
}

/// Checks the post-installation webhook. The installation report can only be trusted if it is sent over HTTPS with a
/// pinned certificate.
fn check_webhook(webhook: &Webhook, problems: &mut Vec<String>) {
    problems.extend(fingerprint_problem(webhook.cert_fingerprint.as_deref().unwrap_or_default()));
    if !webhook.url.expose_secret().starts_with("https://") {
        problems.push(
            "the installation report would not be sent over HTTPS, so anyone could forge it".to_owned(),
        );
    }
}

fn fingerprint_problem(fingerprint: &str) -> Option<String> {
    let is_canonical = |parsed: Fingerprint| parsed.to_string().eq_ignore_ascii_case(fingerprint);
    let is_valid = fingerprint.parse().is_ok_and(is_canonical);
    (!is_valid).then(|| {
        format!(
            "fingerprint {fingerprint:?} is not a SHA-256 certificate fingerprint of the form \"AB:CD:…\""
        )
    })
}

fn check_first_boot(script: &FirstBoot, problems: &mut Vec<String>) {
    let is_url = |url: &String| url.starts_with("http://") || url.starts_with("https://");
    match script.source.as_str() {
        "from-iso" => {}
        "from-url" if script.url.as_ref().is_some_and(is_url) => {}
        "from-url" => problems.push(
            "first-boot.source is \"from-url\", but there is no HTTP or HTTPS URL: set first-boot.url"
                .to_owned(),
        ),
        other => {
            problems.push(format!("first-boot.source is {other:?}: use \"from-iso\" or \"from-url\""));
        }
    }
    let orderings = ["before-network", "network-online", "fully-up"];
    if let Some(ordering) =
        script.ordering.as_ref().filter(|ordering| !orderings.contains(&ordering.as_str()))
    {
        problems.push(format!("first-boot.ordering is {ordering:?}: use one of {}", orderings.join(", ")));
    }
    problems.extend(script.cert_fingerprint.as_deref().and_then(fingerprint_problem));
}

#[cfg(test)]
mod tests;
