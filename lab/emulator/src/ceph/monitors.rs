//! Questions to Ceph's monitors through librados, as PVE asks them: one connection, several commands, five seconds.

use serde_json::{Value, json};

use crate::api::ApiError;
use crate::host::Host;

const ASK: &str = include_str!("mon_commands.py");
/// What errno a time-out has.
const TIMED_OUT: u64 = 110;

/// An answer of the monitors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    pub status: u64,
    pub output: String,
    pub message: String,
}

impl Answer {
    /// The output as JSON; null when it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.output).unwrap_or_default()
    }
}

/// Why nobody answered, with what librados said of it on standard error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    errno: u64,
    pub noise: String,
}

impl Silence {
    /// As `PVE::RADOS` dies of it.
    pub fn error(&self) -> ApiError {
        if self.errno == TIMED_OUT {
            return ApiError::errno("got timeout\n", 4);
        }
        let reason = std::io::Error::from_raw_os_error(i32::try_from(self.errno).unwrap_or(5)).to_string();
        let reason = reason.split(" (os error").next().unwrap_or_default().to_owned();
        ApiError::die(format!("rados_connect failed - {reason}\n"))
    }
}

/// Asks all `commands`: objects with `prefix` and arguments.
pub fn send_all(host: &Host, commands: &[Value]) -> Result<Vec<Answer>, Silence> {
    let asked: Vec<Value> = commands.iter().map(with_format).collect();
    let argv = ["python3", "-I", "-c", ASK];
    let printed = host.system.run(&argv, Some(Value::from(asked).to_string().as_bytes()));
    let silent = |errno| Silence { errno, noise: printed.stderr.clone() };
    match serde_json::from_str(printed.stdout.trim()).unwrap_or_default() {
        Value::Array(list) => Ok(list
            .iter()
            .map(|answer| Answer {
                status: answer[0].as_u64().unwrap_or(255),
                output: answer[1].as_str().unwrap_or_default().to_owned(),
                message: answer[2].as_str().unwrap_or_default().to_owned(),
            })
            .collect()),
        Value::Object(why) => Err(silent(why.get("errno").and_then(Value::as_u64).unwrap_or(5))),
        _ => Err(silent(5)),
    }
}

fn with_format(command: &Value) -> Value {
    let mut command = command.clone();
    if command.get("format").is_none() {
        command["format"] = json!("json");
    }
    command
}

/// Sends one command, which must succeed.
pub fn send(host: &Host, command: &Value) -> Result<Answer, ApiError> {
    let answers = send_all(host, std::slice::from_ref(command)).map_err(|silence| {
        eprint!("{}", silence.noise);
        silence.error()
    })?;
    let answer = answers.into_iter().next().ok_or_else(|| ApiError::die("got no answer\n"))?;
    succeeded(command, answer)
}

/// The answer, unless the monitors refused.
pub fn succeeded(command: &Value, answer: Answer) -> Result<Answer, ApiError> {
    if answer.status == 0 {
        return Ok(answer);
    }
    let prefix = command["prefix"].as_str().unwrap_or_default();
    Err(ApiError::die(format!("error with '{prefix}': mon_command failed - {}\n", answer.message)))
}

/// Sends one command for its JSON.
pub fn json_of(host: &Host, prefix: &str) -> Result<Value, ApiError> {
    send(host, &json!({"prefix": prefix})).map(|answer| answer.json())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_reported_as_pve_reports_it() {
        let error = |errno| Silence { errno, noise: String::new() }.error();
        assert_eq!(error(TIMED_OUT), ApiError::errno("got timeout\n", 4));
        assert_eq!(error(2), ApiError::die("rados_connect failed - No such file or directory\n"));
    }
}
