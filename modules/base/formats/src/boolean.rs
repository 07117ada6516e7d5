//! The booleans of guest configurations, option files and property strings (PVE/JSONSchema.pm, `parse_boolean`). Section
//! files accept fewer spellings: see [`Section::flag`](crate::section_file::Section::flag).

/// Returns the value of a boolean, or `None` if the text is not one.
pub fn parse(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "on" | "yes" | "true" => Some(true),
        "0" | "off" | "no" | "false" => Some(false),
        _ => None,
    }
}
