//! Normalises the identifiers of a machine: MAC addresses, serial numbers and UUIDs.

/// Converts a MAC address in any common notation to the one that Linux uses.
pub fn normalise_mac(text: &str) -> Option<String> {
    let text = text.trim().to_lowercase().replace("%3a", ":");
    let digits: Vec<char> = text.chars().filter(|character| !":-.".contains(*character)).collect();
    let is_valid = digits.len() == 12 && digits.iter().all(char::is_ascii_hexdigit);
    let pairs: Vec<String> = digits.chunks(2).map(|pair| pair.iter().collect()).collect();
    is_valid.then(|| pairs.join(":"))
}

/// Normalises a serial number or UUID for comparison. Returns `None` for a placeholder that manufacturers leave on many
/// boards.
pub fn normalise_serial(text: &str) -> Option<String> {
    const PLACEHOLDERS: [&str; 12] = [
        "none",
        "n/a",
        "default string",
        "not specified",
        "not applicable",
        "not available",
        "to be filled by o.e.m.",
        "0123456789",
        "123456789",
        "1234567890",
        "invalid",
        "unknown",
    ];
    let text = text.trim().to_lowercase();
    let characters: Vec<char> = text.chars().filter(|character| character.is_alphanumeric()).collect();
    let is_repeated = characters.iter().all(|character| Some(character) == characters.first());
    let is_placeholder = PLACEHOLDERS.contains(&text.as_str()) || text.ends_with("serial number");
    (!is_repeated && !is_placeholder && !is_placeholder_uuid(&text)).then_some(text)
}

/// Returns whether the text has the form of a UUID.
pub fn is_uuid(text: &str) -> bool {
    let digits = text.chars().filter(char::is_ascii_hexdigit).count();
    digits == 32 && text.len() == 36 && text.matches('-').count() == 4
}

/// Returns whether a UUID is a placeholder. Boards without a real UUID have one whose digits repeat or count up, such
/// as 03000200-0400-0500-0006-000700080009. A UUID that consists of zeros followed by the MAC address is unique.
fn is_placeholder_uuid(text: &str) -> bool {
    // The UUID of a Dell machine without a service tag.
    const DELL_PLACEHOLDER: &str = "4c4c4544-0000-2010-8020-80c04f202020";
    if !is_uuid(text) {
        return false;
    }
    let digits: Vec<u32> = text.chars().filter_map(|character| character.to_digit(16)).collect();
    let digits: Vec<u32> = digits.into_iter().skip_while(|digit| *digit == 0).collect();
    let is_sequential = |pair: &&[u32]| pair[1] == pair[0] || pair[1] == pair[0] + 1;
    let sequential_pairs = digits.windows(2).filter(is_sequential).count();
    text == DELL_PLACEHOLDER || sequential_pairs * 2 >= digits.len().saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_are_normalised_from_any_notation() {
        for text in
            ["52:54:00:12:00:AB", "52-54-00-12-00-ab", "5254.0012.00ab", "52%3A54%3a00%3a12%3a00%3aab"]
        {
            assert_eq!(normalise_mac(text).as_deref(), Some("52:54:00:12:00:ab"), "{text}");
        }
        for text in ["", "52:54:00:12:00", "52:54:00:12:00:ag", "52:54:00:12:00:ab:cd", "../x"] {
            assert_eq!(normalise_mac(text), None, "{text}");
        }
        assert_eq!(normalise_serial(" ABC123 ").as_deref(), Some("abc123"));
        assert!(
            ["", "To Be Filled By O.E.M.", "0000-0000", "None"]
                .iter()
                .all(|text| normalise_serial(text).is_none())
        );
    }

    #[test]
    fn placeholder_serial_numbers_and_uuids_are_rejected() {
        for text in [
            "03000200-0400-0500-0006-000700080009",
            "00020003-0004-0005-0006-000700080009",
            "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF",
            "12345678-1234-5678-90AB-CDDEEFAABBCC",
            "4c4c4544-0000-2010-8020-80c04f202020",
            "System Product Serial Number",
            "1234567890",
            "XXXXXXXXXX",
            "N/A",
        ] {
            assert_eq!(normalise_serial(text), None, "{text}");
        }
        for text in [
            "4c4c4544-0042-3010-8054-b7c04f4e4d32",
            "00000000-0000-0000-0000-ac1f6b123456",
            "00000000-0000-0000-0000-002590a1b2c3",
            "CZJ1112223",
            "7GHHHH2",
        ] {
            assert!(normalise_serial(text).is_some(), "{text}");
        }
    }
}
