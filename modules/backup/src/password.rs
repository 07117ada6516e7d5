//! The archive's password. A backup only accepts one that can be typed at age's prompt exactly as it looks. Release 1.1.0 accepted
//! others, so a restore also tries what YAML or an editor may have made of the password that the user wrote down.

use anyhow::ensure;
use host::{ExposeSecret, SecretString};
use unicode_normalization::{UnicodeNormalization, is_nfc};

const SHORTEST: usize = 12;

/// Refuses a password that is too short, or differs from what its owner would type.
pub fn ensure_usable(password: &SecretString) -> anyhow::Result<()> {
    let text = password.expose_secret();
    ensure!(
        text.trim() == text,
        "the archive's password begins or ends with white space or a line break, which nobody would type when opening the archive: \
         remove it. In YAML, write the password in quotes, not after \"|\" or \">\""
    );
    ensure!(
        !text.contains(is_invisible),
        "the archive's password contains a line break, a tab, a special space or an invisible character: retype it on one line"
    );
    ensure!(
        is_nfc(text),
        "the archive's password stores an accent apart from its letter (Unicode NFD), unlike a keyboard: retype it instead of pasting it"
    );
    ensure!(text.chars().count() >= SHORTEST, "the archive's password needs at least {SHORTEST} characters");
    Ok(())
}

fn is_invisible(letter: char) -> bool {
    let is_format = matches!(letter, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}');
    is_format || letter.is_control() || letter.is_whitespace() && letter != ' '
}

/// Other forms of a password, each with how it differs. Trying one takes a second.
pub fn variants(password: &SecretString) -> Vec<(SecretString, &'static str)> {
    let (given, trimmed) = (password.expose_secret(), password.expose_secret().trim());
    let digits = trimmed.replace('_', "");
    // YAML 1.1 reads an unquoted number with a leading zero as octal.
    let number = u128::from_str_radix(&digits, if digits.starts_with('0') { 8 } else { 10 }).ok();
    let all = [
        (trimmed.to_owned(), "without the white space around it"),
        (format!("{trimmed}\n"), "followed by a line break"),
        (format!("{trimmed}\r\n"), "followed by a line break"),
        (format!("{trimmed} "), "followed by a space"),
        (format!(" {trimmed}"), "after a space"),
        (format!(" {trimmed} "), "between spaces"),
        (trimmed.nfc().collect(), "with composed accents (Unicode NFC)"),
        (trimmed.nfd().collect(), "with decomposed accents (Unicode NFD)"),
    ];
    let mut found: Vec<(SecretString, &str)> = Vec::new();
    for (text, how) in
        all.into_iter().chain(number.map(|number| (number.to_string(), "as YAML reads it without quotes")))
    {
        if text != given && found.iter().all(|(known, _)| known.expose_secret() != text) {
            found.push((text.into(), how));
        }
    }
    found
}
