//! An inventory in the INI format. Ansible evaluates templates in it, and these words come from a node: so only plain ones are written.

use serde_json::Value;

/// The text so far.
#[derive(Default)]
pub(super) struct Text {
    pub written: String,
    /// What is missing in it, and why.
    pub left_out: Vec<String>,
}

impl Text {
    pub fn comment(&mut self, line: &str) {
        self.written += &format!("; {line}\n");
    }

    pub fn group(&mut self, name: &str) {
        self.written += &format!("\n[{name}]\n");
    }

    pub fn host(&mut self, name: &str, variables: &[(String, String)]) {
        if !is_plain(name) || variables.iter().any(|(_, value)| !is_plain(value)) {
            return self.leave_out(&format!("the host {name:?}"));
        }
        let variables = variables.iter().map(|(key, value)| format!(" {key}={value}"));
        self.written += &format!("{name}{}\n", variables.collect::<String>());
    }

    /// Nothing where there is no value.
    pub fn variable(&mut self, name: &str, value: Value) {
        if value.is_null() || value == "" {
            return;
        }
        match literal(&value) {
            Some(literal) => self.written += &format!("{name}={literal}\n"),
            None => self.leave_out(name),
        }
    }

    fn leave_out(&mut self, what: &str) {
        self.left_out.push(format!("{what} is left out, since it has unusual characters: add it by hand"));
    }
}

fn is_plain(word: &str) -> bool {
    word.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-:/,=+@ ".contains(letter))
}

/// As Python writes it, which is how Ansible reads a value.
fn literal(value: &Value) -> Option<String> {
    let quoted = |text: &str| is_plain(text).then(|| format!("\"{text}\""));
    Some(match value {
        Value::Null => "None".to_owned(),
        Value::Bool(is_so) => if *is_so { "True" } else { "False" }.to_owned(),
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
