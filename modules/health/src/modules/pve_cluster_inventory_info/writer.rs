//! Writes an inventory in INI format. Ansible evaluates templates in an inventory, and the values come from a node, so
//! only values made of safe characters are written.

use serde_json::Value;

/// The inventory while it is being built.
#[derive(Default)]
pub(super) struct InventoryWriter {
    pub content: String,
    /// A warning for each item that was omitted, with the reason.
    pub omissions: Vec<String>,
}

impl InventoryWriter {
    pub fn comment(&mut self, line: &str) {
        self.content += &format!("; {line}\n");
    }

    pub fn group(&mut self, name: &str) {
        self.content += &format!("\n[{name}]\n");
    }

    pub fn host(&mut self, name: &str, variables: &[(String, String)]) {
        if !is_safe(name) || variables.iter().any(|(_, value)| !is_safe(value)) {
            return self.omit(&format!("host {name:?}"));
        }
        let variables = variables.iter().map(|(key, value)| format!(" {key}={value}"));
        self.content += &format!("{name}{}\n", variables.collect::<String>());
    }

    /// Writes a variable, unless its value is null or an empty string.
    pub fn variable(&mut self, name: &str, value: Value) {
        if value.is_null() || value == "" {
            return;
        }
        match literal(&value) {
            Some(literal) => self.content += &format!("{name}={literal}\n"),
            None => self.omit(name),
        }
    }

    fn omit(&mut self, item: &str) {
        self.omissions
            .push(format!("{item} was omitted because it contains unusual characters: add it manually"));
    }
}

fn is_safe(value: &str) -> bool {
    value.chars().all(|character| character.is_ascii_alphanumeric() || "._-:/,=+@ ".contains(character))
}

/// Formats a value as a Python literal, which is how Ansible parses it. Returns `None` if it contains unsafe
/// characters.
fn literal(value: &Value) -> Option<String> {
    let quoted = |text: &str| is_safe(text).then(|| format!("\"{text}\""));
    Some(match value {
        Value::Null => "None".to_owned(),
        Value::Bool(flag) => if *flag { "True" } else { "False" }.to_owned(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => quoted(text)?,
        Value::Array(values) => {
            format!("[{}]", values.iter().map(literal).collect::<Option<Vec<_>>>()?.join(", "))
        }
        Value::Object(pairs) => {
            let pairs =
                pairs.iter().map(|(key, value)| Some(format!("{}: {}", quoted(key)?, literal(value)?)));
            format!("{{{}}}", pairs.collect::<Option<Vec<_>>>()?.join(", "))
        }
    })
}
