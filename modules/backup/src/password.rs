//! Rules for the archive password. A backup only accepts a password that can be typed at age's prompt exactly as it
//! appears. Release 1.1.0 accepted other passwords too, so a restore also tries the variants that YAML or an editor may
//! have produced from the password that the user wrote down.

use anyhow::ensure;
use host::{ExposeSecret, SecretString};
use unicode_normalization::{UnicodeNormalization, is_nfc};

const MIN_LENGTH: usize = 12;

/// Fails if the password is too short, or contains characters that are invisible or cannot be typed.
pub fn ensure_usable(password: &SecretString) -> anyhow::Result<()> {
    let text = password.expose_secret();
    ensure!(
        text.trim() == text,
        "the archive password begins or ends with white space or a line break, which is easily missed when opening \
         the archive: remove it. In YAML, write the password in quotes, not after \"|\" or \">\""
    );
    ensure!(
        !text.contains(is_invisible),
        "the archive password contains a line break, a tab, a special space or an invisible character: retype it on \
         one line"
    );
    ensure!(
        is_nfc(text),
        "the archive password contains an accent that is stored separately from its letter (Unicode NFD), which a \
         keyboard does not produce: type the password instead of pasting it"
    );
    ensure!(
        text.chars().count() >= MIN_LENGTH,
        "the archive password must have at least {MIN_LENGTH} characters"
    );
    Ok(())
}

fn is_invisible(character: char) -> bool {
    let is_format = matches!(character, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}');
    is_format || character.is_control() || character.is_whitespace() && character != ' '
}

/// Returns the variants of a password, each with a description of how it differs. Trying one variant takes about a
/// second.
pub fn variants(password: &SecretString) -> Vec<(SecretString, &'static str)> {
    let (given, trimmed) = (password.expose_secret(), password.expose_secret().trim());
    let digits = trimmed.replace('_', "");
    // YAML 1.1 reads an unquoted number with a leading zero as octal.
    let number = u128::from_str_radix(&digits, if digits.starts_with('0') { 8 } else { 10 }).ok();
    let candidates = [
        (trimmed.to_owned(), "without the surrounding white space"),
        (format!("{trimmed}\n"), "followed by a line break"),
        (format!("{trimmed}\r\n"), "followed by a line break"),
        (format!("{trimmed} "), "followed by a space"),
        (format!(" {trimmed}"), "preceded by a space"),
        (format!(" {trimmed} "), "surrounded by spaces"),
        (trimmed.nfc().collect(), "with composed accents (Unicode NFC)"),
        (trimmed.nfd().collect(), "with decomposed accents (Unicode NFD)"),
    ];
    let mut unique: Vec<(SecretString, &str)> = Vec::new();
    for (text, difference) in candidates
        .into_iter()
        .chain(number.map(|number| (number.to_string(), "as YAML reads it without quotes")))
    {
        if text != given && unique.iter().all(|(existing, _)| existing.expose_secret() != text) {
            unique.push((text.into(), difference));
        }
    }
    unique
}
