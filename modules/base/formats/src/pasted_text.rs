//! Cleans up text that a user has pasted or saved, removing what terminals, mail clients, word processors and editors
//! on other systems add to it. The text is not interpreted; the caller specifies which characters it may contain.

use zeroize::Zeroizing;

/// Decodes a file in UTF-8 or UTF-16, with or without a byte-order mark. Invalid sequences become the replacement
/// character.
pub fn decode(bytes: &[u8]) -> Zeroizing<String> {
    let utf16 = |bytes: &[u8], from_bytes: fn([u8; 2]) -> u16| {
        let units = bytes.as_chunks().0.iter().copied().map(from_bytes);
        // Reserve enough capacity up front, because a reallocation would leave a copy of the secret in memory.
        let mut text = Zeroizing::new(String::with_capacity(bytes.len() * 2));
        text.extend(char::decode_utf16(units).map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER)));
        text
    };
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => Zeroizing::new(String::from_utf8_lossy(rest).into_owned()),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        // Every supported input starts with an ASCII character, which reveals the byte order.
        [first, 0, ..] if *first != 0 => utf16(bytes, u16::from_le_bytes),
        [0, second, ..] if *second != 0 => utf16(bytes, u16::from_be_bytes),
        _ => Zeroizing::new(String::from_utf8_lossy(bytes).into_owned()),
    }
}

/// Keeps only ASCII letters, digits and the given `symbols`, dropping line breaks, spaces, quotes and anything else.
/// Typographic dashes are converted back to the hyphens that a word processor replaced.
pub fn keep_characters(text: &str, symbols: &str) -> Zeroizing<String> {
    let mut cleaned = Zeroizing::new(String::with_capacity(text.len()));
    for character in text.chars() {
        match character {
            '\u{2010}' | '\u{2011}' | '\u{2212}' if symbols.contains('-') => cleaned.push('-'),
            '\u{2013}' | '\u{2014}' if symbols.contains('-') => cleaned.push_str("--"),
            _ if character.is_ascii_alphanumeric() || symbols.contains(character) => cleaned.push(character),
            _ => {}
        }
    }
    cleaned
}

/// Removes invisible characters from multi-line text and converts its line endings to Unix style.
pub fn normalise_lines(text: &str) -> Zeroizing<String> {
    let mut cleaned = Zeroizing::new(String::with_capacity(text.len()));
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\r' if characters.peek() == Some(&'\n') => {}
            '\r' | '\u{85}' | '\u{2028}' | '\u{2029}' => cleaned.push('\n'),
            '\u{ad}'
            | '\u{200b}'..='\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{2069}'
            | '\u{feff}' => {}
            '\n' | '\t' => cleaned.push(character),
            _ if character.is_control() => {}
            _ if character.is_whitespace() => cleaned.push(' '),
            _ => cleaned.push(character),
        }
    }
    cleaned
}

/// Splits text into words and strips the quotes, commas and brackets that YAML, JSON or a mail client put around them.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    const DELIMITERS: &[char] = &['"', '\'', '`', ',', '[', ']', '“', '”', '„', '‘', '’', '‚', '«', '»'];
    text.split_whitespace().map(|word| word.trim_matches(DELIMITERS)).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_decoded_from_every_encoding_that_editors_write() {
        let utf16 = |to_bytes: fn(u16) -> [u8; 2], bom: &str| -> Vec<u8> {
            format!("{bom}proxmox.ä").encode_utf16().flat_map(to_bytes).collect()
        };
        for bytes in [
            "proxmox.ä".as_bytes().to_vec(),
            "\u{feff}proxmox.ä".as_bytes().to_vec(),
            utf16(u16::to_le_bytes, "\u{feff}"),
            utf16(u16::to_be_bytes, "\u{feff}"),
            utf16(u16::to_le_bytes, ""),
            utf16(u16::to_be_bytes, ""),
        ] {
            assert_eq!(decode(&bytes).as_str(), "proxmox.ä", "{bytes:x?}");
        }
        assert_eq!(decode(b"caf\xe9").as_str(), "caf\u{fffd}");
        for bytes in [&b""[..], b"\0", b"a", b"\xff\xfe", b"\xff\xfea"] {
            decode(bytes);
        }
    }

    #[test]
    fn only_allowed_characters_are_kept() {
        let text = "> “ab\u{ad}c.\r\n> d_e\u{2011}f\u{2013}g”\u{a0}\u{200b}\n";
        assert_eq!(keep_characters(text, "._-").as_str(), "abc.d_e-f--g");
        assert_eq!(keep_characters("AA:bb", "").as_str(), "AAbb");
    }

    #[test]
    fn line_endings_are_normalised_and_delimiters_are_stripped() {
        assert_eq!(normalise_lines("\u{feff}a\u{a0}b\r\n\tc\rd\u{200b}\n").as_str(), "a b\n\tc\nd\n");
        assert_eq!(words("- \"a\", ['b'] “c”\n").collect::<Vec<_>>(), ["-", "a", "b", "c"]);
    }
}
