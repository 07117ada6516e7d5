//! An answer file that is being written: begins with what somebody has, in any of the forms that installers have taken, and is
//! completed by who knows more. Never quotes what stands in it, since that may be a password.

use secrecy::SecretString;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

use super::answer::Answer;

/// Tables whose keys are names of others, and not the format's.
const FOREIGN: [&str; 2] = ["filter", "mapping"];

/// The text as far as it is.
#[derive(Default)]
pub struct Draft(Table);

impl Draft {
    /// Reads a file as it was found.
    pub fn read(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let table = text.parse::<Table>().map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start));
            let line = before.map_or(1, |before| before.matches('\n').count() + 1);
            format!("the answer file can't be read in line {line}: it is not valid TOML there")
        })?;
        let mut former = Vec::new();
        let table = renewed(table, &mut former);
        match former.first() {
            Some(key) => Err(format!("the answer file has {key} twice, once with an underscore: remove one")),
            None => Ok(Self(table)),
        }
    }

    /// What stands at this place.
    pub fn get(&self, section: &str, key: &str) -> Option<&Value> {
        self.0.get(section)?.get(key)
    }

    /// A text that stands at this place.
    pub fn text(&self, section: &str, key: &str) -> Option<&str> {
        self.get(section, key)?.as_str()
    }

    /// Puts it there, whatever was there before.
    pub fn set(&mut self, section: &str, key: &str, value: impl Into<Value>) {
        if let Some(section) = self.section(section) {
            section.insert(key.to_owned(), value.into());
        }
    }

    /// Takes these away.
    pub fn remove(&mut self, section: &str, keys: &[&str]) {
        if let Some(section) = self.section(section) {
            for key in keys {
                section.remove(*key);
            }
        }
    }

    /// Takes a whole section away; returns whether it was there.
    pub fn drop_section(&mut self, name: &str) -> bool {
        self.0.remove(name).is_some()
    }

    /// A section, which is made if need be; `None` where something else has its name.
    fn section(&mut self, name: &str) -> Option<&mut Table> {
        self.0.entry(name).or_insert_with(|| Table::new().into()).as_table_mut()
    }

    /// The file as the installer understands it, or all that it would not.
    pub fn answer(&self) -> Result<Answer, Vec<String>> {
        let known = ["global", "network", "disk-setup", "post-installation-webhook", "first-boot"];
        let foreign = self.0.keys().filter(|name| !known.contains(&name.as_str()));
        let mut faults: Vec<String> = foreign
            .map(|name| format!("the installer does not know section {name:?} of an answer file: remove it"))
            .collect();
        let (global, network) = (self.part("global", &mut faults), self.part("network", &mut faults));
        let disks = self.part("disk-setup", &mut faults);
        let webhook = self.part("post-installation-webhook", &mut faults);
        let first_boot = self.part("first-boot", &mut faults);
        match (global, network, disks) {
            (Some(global), Some(network), Some(disk_setup)) if faults.is_empty() => {
                Ok(Answer { global, network, disk_setup, post_installation_webhook: webhook, first_boot })
            }
            _ => Err(faults),
        }
    }

    /// A section with its types. One that is needed and is not there reads as an empty one, and lacks what it needs.
    fn part<T: DeserializeOwned>(&self, name: &str, faults: &mut Vec<String>) -> Option<T> {
        let is_needed = ["global", "network", "disk-setup"].contains(&name);
        let found = self.0.get(name).cloned().or_else(|| is_needed.then(|| Table::new().into()))?;
        T::deserialize(found).map_err(|error| faults.push(fault(name, &error))).ok()
    }

    /// The file's text.
    pub fn to_toml(&self) -> SecretString {
        self.0.to_string().into()
    }
}

/// What is wrong with a section. The parser's own words may have the value in them.
fn fault(section: &str, error: &toml::de::Error) -> String {
    let message = error.message();
    let named = |start: &str| message.strip_prefix(start)?.split('`').next();
    if let Some(key) = named("unknown field `") {
        return format!(
            "the installer does not know {key:?} in [{section}] of an answer file: remove it, or correct its name"
        );
    }
    if let Some(key) = named("missing field `") {
        return format!("[{section}] of the answer file has no {key:?}");
    }
    let whole = error.to_string();
    let key = whole.rsplit_once("in `").and_then(|(_, key)| key.split('`').next()).unwrap_or("a key");
    let wanted = message.rsplit_once("expected ").map_or("another value", |(_, wanted)| wanted);
    format!("{key} in [{section}] of the answer file is not what the installer expects there: {wanted}")
}

/// With the names of today: until 8.4 they had underscores. What is there in both forms is noted.
fn renewed(table: Table, doubles: &mut Vec<String>) -> Table {
    let mut new = Table::new();
    for (key, value) in table {
        let key = key.replace('_', "-");
        let value = match value {
            Value::Table(inner) if !FOREIGN.contains(&key.as_str()) => renewed(inner, doubles).into(),
            other => other,
        };
        if new.insert(key.clone(), value).is_some() {
            doubles.push(key);
        }
    }
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_people_save_it() {
        for text in [
            "\u{feff}[global]\r\nroot_ssh_keys = []\r\nreboot-mode = 'power-off'\r\n[disk-setup]\r\nfilter.ID_SERIAL_SHORT = \"S1\"\r\n",
            "global.root-ssh-keys = []\nglobal.reboot_mode = \"power-off\"\n[disk_setup.filter]\nID_SERIAL_SHORT = \"S1\"",
        ] {
            let draft = Draft::read(text).unwrap();
            assert_eq!(draft.text("global", "reboot-mode"), Some("power-off"));
            assert!(draft.get("global", "root-ssh-keys").is_some());
            let filter = draft.get("disk-setup", "filter").unwrap();
            assert_eq!(filter["ID_SERIAL_SHORT"].as_str(), Some("S1"));
        }
    }

    #[test]
    fn what_is_wrong_is_reported_without_what_stands_there() {
        let fault = |text: &str| match Draft::read(text) {
            Ok(draft) => draft.answer().unwrap_err().join("\n"),
            Err(fault) => fault,
        };
        assert!(fault("[global]\nroot-password = Secret1\n").contains("in line 2"));
        assert!(
            fault("[global]\nroot-password = \"a\"\nroot_password = \"b\"\n").contains("root-password twice")
        );
        let wrong = fault(
            "[global]\nroot-password = 12345678\n[cluster]\n[first-boot]\nsource = \"from-iso\"\nexecutable = \"x\"\n",
        );
        assert!(
            wrong.contains("\"executable\" in [first-boot]") && wrong.contains("section \"cluster\""),
            "{wrong}"
        );
        assert!(wrong.contains("root-password in [global]") && !wrong.contains("12345678"), "{wrong}");
    }

    #[test]
    fn what_is_written_reads_back_whatever_stands_in_it() {
        let mut draft = Draft::default();
        let wild = "a\"b\\c\n[global]\tü#'\u{7f}\u{1}";
        draft.set("global", "mailto", wild);
        let text = draft.to_toml();
        assert_eq!(
            Draft::read(secrecy::ExposeSecret::expose_secret(&text)).unwrap().text("global", "mailto"),
            Some(wild)
        );
    }
}
