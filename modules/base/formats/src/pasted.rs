//! Texts that people paste or save: takes off again what terminals, mails, word processors and editors of other systems
//! put around and into them. Knows nothing of what a text means; who reads one says which characters it is made of.

use zeroize::Zeroizing;

/// The text of a file: UTF-8 or UTF-16, with or without a byte-order mark. What is neither is marked as such in it.
pub fn decode(bytes: &[u8]) -> Zeroizing<String> {
    let utf16 = |bytes: &[u8], read: fn([u8; 2]) -> u16| {
        let units = bytes.chunks_exact(2).map(|pair| read([pair[0], pair[1]]));
        // Reserved, so that no copy of a secret stays where the text grew out of.
        let mut text = Zeroizing::new(String::with_capacity(bytes.len() * 2));
        text.extend(char::decode_utf16(units).map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER)));
        text
    };
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => Zeroizing::new(String::from_utf8_lossy(rest).into_owned()),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        // All that is read here begins with a letter of ASCII.
        [first, 0, ..] if *first != 0 => utf16(bytes, u16::from_le_bytes),
        [0, second, ..] if *second != 0 => utf16(bytes, u16::from_be_bytes),
        _ => Zeroizing::new(String::from_utf8_lossy(bytes).into_owned()),
    }
}

/// What is left of a text that is made of ASCII letters, digits and these signs only: without line breaks, blanks, quotes
/// and whatever else came into it. Dashes are what they were before a word processor set them.
pub fn letters(text: &str, signs: &str) -> Zeroizing<String> {
    let mut kept = Zeroizing::new(String::with_capacity(text.len()));
    for letter in text.chars() {
        match letter {
            '\u{2010}' | '\u{2011}' | '\u{2212}' if signs.contains('-') => kept.push('-'),
            '\u{2013}' | '\u{2014}' if signs.contains('-') => kept.push_str("--"),
            _ if letter.is_ascii_alphanumeric() || signs.contains(letter) => kept.push(letter),
            _ => {}
        }
    }
    kept
}

/// A text of lines, without characters that nobody sees, and with the ends of lines that Linux has.
pub fn lines(text: &str) -> Zeroizing<String> {
    let mut kept = Zeroizing::new(String::with_capacity(text.len()));
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\r' if letters.peek() == Some(&'\n') => {}
            '\r' | '\u{85}' | '\u{2028}' | '\u{2029}' => kept.push('\n'),
            '\u{ad}'
            | '\u{200b}'..='\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{2069}'
            | '\u{feff}' => {}
            '\n' | '\t' => kept.push(letter),
            _ if letter.is_control() => {}
            _ if letter.is_whitespace() => kept.push(' '),
            _ => kept.push(letter),
        }
    }
    kept
}

/// The words of a text without the quotes, commas and brackets that YAML, JSON or a mail put around them.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    const AROUND: &[char] = &['"', '\'', '`', ',', '[', ']', '“', '”', '„', '‘', '’', '‚', '«', '»'];
    text.split_whitespace().map(|word| word.trim_matches(AROUND)).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_reads_the_same_in_each_encoding_that_editors_write() {
        let wide = |write: fn(u16) -> [u8; 2], mark: &str| -> Vec<u8> {
            format!("{mark}proxmox.ä").encode_utf16().flat_map(write).collect()
        };
        for bytes in [
            "proxmox.ä".as_bytes().to_vec(),
            "\u{feff}proxmox.ä".as_bytes().to_vec(),
            wide(u16::to_le_bytes, "\u{feff}"),
            wide(u16::to_be_bytes, "\u{feff}"),
            wide(u16::to_le_bytes, ""),
            wide(u16::to_be_bytes, ""),
        ] {
            assert_eq!(decode(&bytes).as_str(), "proxmox.ä", "{bytes:x?}");
        }
        assert_eq!(decode(b"caf\xe9").as_str(), "caf\u{fffd}");
        for bytes in [&b""[..], b"\0", b"a", b"\xff\xfe", b"\xff\xfea"] {
            decode(bytes);
        }
    }

    #[test]
    fn only_what_a_text_is_made_of_stays() {
        let text = "> “ab\u{ad}c.\r\n> d_e\u{2011}f\u{2013}g”\u{a0}\u{200b}\n";
        assert_eq!(letters(text, "._-").as_str(), "abc.d_e-f--g");
        assert_eq!(letters("AA:bb", "").as_str(), "AAbb");
    }

    #[test]
    fn lines_end_as_linux_ends_them() {
        assert_eq!(lines("\u{feff}a\u{a0}b\r\n\tc\rd\u{200b}\n").as_str(), "a b\n\tc\nd\n");
        assert_eq!(words("- \"a\", ['b'] “c”\n").collect::<Vec<_>>(), ["-", "a", "b", "c"]);
    }
}
