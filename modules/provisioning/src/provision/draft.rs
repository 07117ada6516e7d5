//! An answer file under construction. It starts from the user's file, in any format that an installer version has
//! accepted, and the caller completes it. Error messages never quote values from the file, because they may be
//! passwords.

use secrecy::SecretString;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

use super::answer::Answer;

/// Tables whose keys are user data rather than part of the format, and are therefore not normalised.
const FREE_FORM_TABLES: [&str; 2] = ["filter", "mapping"];

/// An answer file that may still be incomplete.
#[derive(Default)]
pub struct Draft(Table);

impl Draft {
    /// Parses the user's answer file and normalises its keys.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let table = text.parse::<Table>().map_err(|error| {
            let preceding_text = error.span().and_then(|span| text.get(..span.start));
            let line = preceding_text.map_or(1, |preceding_text| preceding_text.matches('\n').count() + 1);
            format!("the answer file is not valid TOML: syntax error on line {line}")
        })?;
        let mut duplicates = Vec::new();
        let table = normalise_keys(table, &mut duplicates);
        match duplicates.first() {
            Some(key) => Err(format!(
                "the answer file has {key} twice, once spelt with an underscore: remove one of them"
            )),
            None => Ok(Self(table)),
        }
    }

    /// Returns the value of a key.
    pub fn get(&self, section: &str, key: &str) -> Option<&Value> {
        self.0.get(section)?.get(key)
    }

    /// Returns the value of a key if it is a string.
    pub fn get_str(&self, section: &str, key: &str) -> Option<&str> {
        self.get(section, key)?.as_str()
    }

    /// Sets a key, replacing any previous value.
    pub fn set(&mut self, section: &str, key: &str, value: impl Into<Value>) {
        if let Some(section) = self.section(section) {
            section.insert(key.to_owned(), value.into());
        }
    }

    /// Removes keys from a section.
    pub fn remove(&mut self, section: &str, keys: &[&str]) {
        if let Some(section) = self.section(section) {
            for key in keys {
                section.remove(*key);
            }
        }
    }

    /// Removes a whole section, and returns whether it existed.
    pub fn remove_section(&mut self, name: &str) -> bool {
        self.0.remove(name).is_some()
    }

    /// Returns a section, creating it if necessary. Returns `None` if a value that is not a table has that name.
    fn section(&mut self, name: &str) -> Option<&mut Table> {
        self.0.entry(name).or_insert_with(|| Table::new().into()).as_table_mut()
    }

    /// Parses the draft as the installer would, or returns everything that the installer would reject.
    pub fn to_answer(&self) -> Result<Answer, Vec<String>> {
        let known_sections = ["global", "network", "disk-setup", "post-installation-webhook", "first-boot"];
        let unknown = self.0.keys().filter(|name| !known_sections.contains(&name.as_str()));
        let mut problems: Vec<String> = unknown
            .map(|name| {
                format!("the installer does not support section {name:?} in an answer file: remove it")
            })
            .collect();
        let (global, network) =
            (self.parse_section("global", &mut problems), self.parse_section("network", &mut problems));
        let disks = self.parse_section("disk-setup", &mut problems);
        let webhook = self.parse_section("post-installation-webhook", &mut problems);
        let first_boot = self.parse_section("first-boot", &mut problems);
        match (global, network, disks) {
            (Some(global), Some(network), Some(disk_setup)) if problems.is_empty() => {
                Ok(Answer { global, network, disk_setup, post_installation_webhook: webhook, first_boot })
            }
            _ => Err(problems),
        }
    }

    /// Deserialises a section. A missing required section is treated as empty, so that its missing keys are reported.
    fn parse_section<T: DeserializeOwned>(&self, name: &str, problems: &mut Vec<String>) -> Option<T> {
        let is_required = ["global", "network", "disk-setup"].contains(&name);
        let section = self.0.get(name).cloned().or_else(|| is_required.then(|| Table::new().into()))?;
        T::deserialize(section).map_err(|error| problems.push(describe_error(name, &error))).ok()
    }

    /// Serialises the draft as TOML.
    pub fn to_toml(&self) -> SecretString {
        self.0.to_string().into()
    }
}

/// Describes a deserialisation error in a section. The parser's own message is not used, because it may contain the
/// value.
fn describe_error(section: &str, error: &toml::de::Error) -> String {
    let message = error.message();
    let key_after = |prefix: &str| message.strip_prefix(prefix)?.split('`').next();
    if let Some(key) = key_after("unknown field `") {
        return format!(
            "the installer does not support {key:?} in [{section}] of an answer file: remove the key or correct its \
             name"
        );
    }
    if let Some(key) = key_after("missing field `") {
        return format!("[{section}] in the answer file is missing {key:?}");
    }
    let full_message = error.to_string();
    let key = full_message.rsplit_once("in `").and_then(|(_, key)| key.split('`').next()).unwrap_or("a key");
    let expected = message.rsplit_once("expected ").map_or("a different value", |(_, expected)| expected);
    format!("{key} in [{section}] of the answer file is not valid: expected {expected}")
}

/// Converts keys to their current spelling, with hyphens in place of the underscores that the installer used until
/// version 8.4. Keys that appear in both spellings are added to `duplicates`.
fn normalise_keys(table: Table, duplicates: &mut Vec<String>) -> Table {
    let mut normalised = Table::new();
    for (key, value) in table {
        let key = key.replace('_', "-");
        let value = match value {
            Value::Table(inner) if !FREE_FORM_TABLES.contains(&key.as_str()) => {
                normalise_keys(inner, duplicates).into()
            }
            other => other,
        };
        if normalised.insert(key.clone(), value).is_some() {
            duplicates.push(key);
        }
    }
    normalised
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_parsed_regardless_of_bom_line_endings_and_key_spelling() {
        for text in [
            "\u{feff}[global]\r\nroot_ssh_keys = []\r\nreboot-mode = 'power-off'\r\n[disk-setup]\r\nfilter.ID_SERIAL_SHORT = \"S1\"\r\n",
            "global.root-ssh-keys = []\nglobal.reboot_mode = \"power-off\"\n[disk_setup.filter]\nID_SERIAL_SHORT = \"S1\"",
        ] {
            let draft = Draft::parse(text).unwrap();
            assert_eq!(draft.get_str("global", "reboot-mode"), Some("power-off"));
            assert!(draft.get("global", "root-ssh-keys").is_some());
            let filter = draft.get("disk-setup", "filter").unwrap();
            assert_eq!(filter["ID_SERIAL_SHORT"].as_str(), Some("S1"));
        }
    }

    #[test]
    fn errors_do_not_quote_values_from_the_file() {
        let problem = |text: &str| match Draft::parse(text) {
            Ok(draft) => draft.to_answer().unwrap_err().join("\n"),
            Err(problem) => problem,
        };
        assert!(problem("[global]\nroot-password = Secret1\n").contains("on line 2"));
        assert!(
            problem("[global]\nroot-password = \"a\"\nroot_password = \"b\"\n")
                .contains("root-password twice")
        );
        let message = problem(
            "[global]\nroot-password = 12345678\n[cluster]\n[first-boot]\nsource = \"from-iso\"\nexecutable = \"x\"\n",
        );
        assert!(
            message.contains("\"executable\" in [first-boot]") && message.contains("section \"cluster\""),
            "{message}"
        );
        assert!(message.contains("root-password in [global]") && !message.contains("12345678"), "{message}");
    }

    #[test]
    fn values_with_special_characters_survive_a_round_trip() {
        let mut draft = Draft::default();
        let special = "a\"b\\c\n[global]\tü#'\u{7f}\u{1}";
        draft.set("global", "mailto", special);
        let text = draft.to_toml();
        assert_eq!(
            Draft::parse(secrecy::ExposeSecret::expose_secret(&text)).unwrap().get_str("global", "mailto"),
            Some(special)
        );
    }
}
