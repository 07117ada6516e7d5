//! Converts between the bytes of a file and text without loss. Proxmox VE writes some comments in Latin-1, so its files
//! are not always valid UTF-8.

/// The private-use characters that stand for the bytes 0x80 to 0xFF.
const ESCAPES: std::ops::RangeInclusive<char> = '\u{10fe80}'..='\u{10feff}';
const ESCAPE_OFFSET: u32 = 0x10_fe00;

/// Decodes UTF-8. Any other byte becomes a character from which [`encode`] restores it.
pub fn decode(bytes: &[u8]) -> String {
    let escape = |byte: &u8| char::from_u32(ESCAPE_OFFSET + u32::from(*byte));
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if ESCAPES.contains(&character) {
                text.extend(character.to_string().as_bytes().iter().filter_map(escape))
            } else {
                text.push(character)
            }
        }
        text.extend(chunk.invalid().iter().filter_map(escape));
    }
    text
}

/// Converts text from [`decode`] back to bytes.
pub fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for character in text.chars() {
        if ESCAPES.contains(&character) {
            bytes.push(u32::from(character).to_le_bytes()[0])
        } else {
            bytes.extend(character.encode_utf8(&mut [0; 4]).as_bytes())
        }
    }
    bytes
}
