//! Logs each invocation to the system log, as Ansible's own modules do.
//!
//! The line is sent to the log socket, on which journald and every syslog daemon listen. Logging never fails, so
//! modules also work on a host without a log daemon. The values of secret options are never logged.

use std::os::unix::net::UnixDatagram;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value};

use crate::invocation::Invocation;
use crate::python::text;
use crate::redact;
use crate::spec::Opt;

const SOCKET: &str = "/dev/log";
/// Maximum length of a log line. Most syslog daemons truncate longer lines.
const MAX_LINE: usize = 8000;

/// Logs the invocation, unless the task has `no_log` set. Returns a warning for each option whose name looks like a
/// password but that is not marked as either secret or not secret.
pub fn log_invocation(invocation: &Invocation, options: &[Opt], params: &Map<String, Value>) -> Vec<String> {
    if invocation.no_log {
        return Vec::new();
    }
    let (message, warnings) = message(options, params);
    let line = line(invocation, &redact::scrub_text(&message));
    if let Ok(socket) = UnixDatagram::unbound() {
        // A full log buffer must not block the module.
        let _ = socket.set_nonblocking(true);
        let _ = socket.send_to(line.as_bytes(), SOCKET);
    }
    warnings
}

/// Formats the syslog line. The timestamp is left to the log daemon, because this program has no time zone information.
fn line(invocation: &Invocation, message: &str) -> String {
    let mut line = format!(
        "<{}>ansible-{}: {}{message}",
        facility(&invocation.syslog_facility) * 8 + 6,
        invocation.module_name,
        invocation.target_log_info.as_ref().map_or_else(String::new, |info| format!("{info} ")),
    );
    let end = line.floor_char_boundary(MAX_LINE);
    line.truncate(end);
    line
}

fn message(options: &[Opt], params: &Map<String, Value>) -> (String, Vec<String>) {
    let mut warnings = Vec::new();
    let mut pairs = Vec::new();
    for (name, value) in params {
        let option = options.iter().find(|option| option.name == name.as_str());
        let logged_value = match option.and_then(|option| option.no_log) {
            Some(true) => "NOT_LOGGING_PARAMETER".to_owned(),
            None if looks_secret(name) => {
                warnings.push(format!("Module did not set no_log for {name}"));
                "NOT_LOGGING_PASSWORD".to_owned()
            }
            _ => mask_credentials(&text(value)),
        };
        pairs.push(format!("{name}={logged_value}"));
    }
    let message =
        if pairs.is_empty() { "Invoked".to_owned() } else { format!("Invoked with {}", pairs.join(" ")) };
    (message, warnings)
}

/// Returns whether ansible-core treats this name as that of a secret (`PASSWORD_MATCH` in module_utils/basic.py).
pub(crate) fn looks_secret(name: &str) -> bool {
    static PASSWORD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i)^(?:.+[-_\s])?pass(?:[-_\s]?(?:word|phrase|wrd|wd)?)(?:[-_\s].+)?$")
            .expect("the pattern should be valid")
    });
    PASSWORD.is_match(name)
}

/// Masks the secret in each `user:secret@host`, from the colon after the user name up to the `@`.
fn mask_credentials(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at_sign) = rest.find('@') {
        let (before, after) = rest.split_at(at_sign);
        let start = before.rfind("://").map_or(0, |scheme| scheme + 3);
        match before[start..].find(':') {
            Some(colon) => {
                out.push_str(&before[..=start + colon]);
                out.push_str(redact::STARS);
            }
            None => out.push_str(before),
        }
        out.push('@');
        rest = &after[1..];
    }
    out.push_str(rest);
    out
}

/// Returns the number of a syslog facility. Unknown names map to `LOG_USER`.
fn facility(name: &str) -> u8 {
    const NAMES: [&str; 12] = [
        "KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON", "AUTHPRIV", "FTP",
    ];
    let name = name.trim_prefix("LOG_");
    let local = name.strip_prefix("LOCAL").and_then(|digit| digit.parse::<u8>().ok()).filter(|n| *n < 8);
    let standard =
        NAMES.iter().zip(0..).find_map(|(candidate, number)| (*candidate == name).then_some(number));
    local.map(|number| number + 16).or(standard).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::spec::Kind;

    #[test]
    fn names_that_look_like_passwords_are_detected() {
        for name in
            ["password", "db_pass", "pass", "PassWord", "login-passwd", "pass_phrase", "pass-word_file"]
        {
            assert!(looks_secret(name), "{name}");
        }
        for name in ["passive", "compass", "bypass", "passenger", "token", "_pass"] {
            assert!(!looks_secret(name), "{name}");
        }
    }

    #[test]
    fn credentials_in_urls_are_masked() {
        assert_eq!(mask_credentials("https://me:s3cret@host/x"), "https://me:********@host/x");
        assert_eq!(mask_credentials("me@host and root@host"), "me@host and root@host");
    }

    #[test]
    fn log_line_contains_the_module_and_its_options_but_no_secrets() {
        const OPTIONS: &[Opt] = &[
            Opt::new("name", Kind::Str, &[]),
            Opt::new("token", Kind::Str, &[]).no_log(),
            Opt::new("password", Kind::Str, &[]),
        ];
        let params = json!({"name": "a", "token": "t0p", "password": "hush", "list": [1, null]});
        let (message, warnings) = message(OPTIONS, params.as_object().expect("an object"));
        assert_eq!(
            message,
            "Invoked with name=a token=NOT_LOGGING_PARAMETER password=NOT_LOGGING_PASSWORD list=[1, None]"
        );
        assert_eq!(warnings, ["Module did not set no_log for password"]);
        let call = Invocation {
            module_name: "a.b.c".to_owned(),
            syslog_facility: "LOG_DAEMON".to_owned(),
            ..Invocation::default()
        };
        assert_eq!(line(&call, "Invoked"), "<30>ansible-a.b.c: Invoked");
    }

    #[test]
    fn facility_names_map_to_their_numbers() {
        assert_eq!(facility("LOG_USER"), 1);
        assert_eq!(facility("LOG_AUTHPRIV"), 10);
        assert_eq!(facility("LOG_LOCAL7"), 23);
        assert_eq!(facility("nonsense"), 1);
    }
}
