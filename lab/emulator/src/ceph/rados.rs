//! Sends commands to the Ceph monitors through librados, as PVE does: several commands over one connection, with a
//! timeout of five seconds.

use serde_json::{Value, json};

use crate::api::ApiError;
use crate::host::Host;

const SCRIPT: &str = include_str!("mon_commands.py");
/// The errno for a timeout (ETIMEDOUT).
const TIMED_OUT: u64 = 110;

/// The monitors' response to one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub status: u64,
    pub output: String,
    pub message: String,
}

impl Response {
    /// Parses the output as JSON, or returns null if it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.output).unwrap_or_default()
    }
}

/// A failure to reach the monitors, with what librados wrote to standard error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectError {
    errno: u64,
    pub stderr: String,
}

impl ConnectError {
    /// Returns the error with which `PVE::RADOS` dies in this case.
    pub fn to_api_error(&self) -> ApiError {
        if self.errno == TIMED_OUT {
            return ApiError::errno("got timeout\n", 4);
        }
        let reason = std::io::Error::from_raw_os_error(i32::try_from(self.errno).unwrap_or(5)).to_string();
        let reason = reason.split(" (os error").next().unwrap_or_default().to_owned();
        ApiError::die(format!("rados_connect failed - {reason}\n"))
    }
}

/// Sends all `commands`. Each is a JSON object with a `prefix` and the command's arguments.
pub fn send_all(host: &Host, commands: &[Value]) -> Result<Vec<Response>, ConnectError> {
    let requests: Vec<Value> = commands.iter().map(with_format).collect();
    let argv = ["python3", "-I", "-c", SCRIPT];
    let result = host.system.run(&argv, Some(Value::from(requests).to_string().as_bytes()));
    let connect_error = |errno| ConnectError { errno, stderr: result.stderr.clone() };
    match serde_json::from_str(result.stdout.trim()).unwrap_or_default() {
        Value::Array(list) => Ok(list
            .iter()
            .map(|response| Response {
                status: response[0].as_u64().unwrap_or(255),
                output: response[1].as_str().unwrap_or_default().to_owned(),
                message: response[2].as_str().unwrap_or_default().to_owned(),
            })
            .collect()),
        Value::Object(failure) => {
            Err(connect_error(failure.get("errno").and_then(Value::as_u64).unwrap_or(5)))
        }
        _ => Err(connect_error(5)),
    }
}

fn with_format(command: &Value) -> Value {
    let mut command = command.clone();
    if command.get("format").is_none() {
        command["format"] = json!("json");
    }
    command
}

/// Sends one command, and fails unless it succeeds.
pub fn send(host: &Host, command: &Value) -> Result<Response, ApiError> {
    let responses = send_all(host, std::slice::from_ref(command)).map_err(|error| {
        eprint!("{}", error.stderr);
        error.to_api_error()
    })?;
    let response =
        responses.into_iter().next().ok_or_else(|| ApiError::die("no response from the Ceph monitors\n"))?;
    require_success(command, response)
}

/// Returns the response, or an error if the monitors rejected the command.
pub fn require_success(command: &Value, response: Response) -> Result<Response, ApiError> {
    if response.status == 0 {
        return Ok(response);
    }
    let prefix = command["prefix"].as_str().unwrap_or_default();
    Err(ApiError::die(format!("error with '{prefix}': mon_command failed - {}\n", response.message)))
}

/// Sends a command without arguments and returns its JSON output.
pub fn query(host: &Host, prefix: &str) -> Result<Value, ApiError> {
    send(host, &json!({"prefix": prefix})).map(|response| response.json())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_errors_are_reported_as_on_pve() {
        let error = |errno| ConnectError { errno, stderr: String::new() }.to_api_error();
        assert_eq!(error(TIMED_OUT), ApiError::errno("got timeout\n", 4));
        assert_eq!(error(2), ApiError::die("rados_connect failed - No such file or directory\n"));
    }
}
