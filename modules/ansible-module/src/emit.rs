//! Prints the single JSON result to standard output and exits the process.
//!
//! The module's result, a panic and a signal can race. The first thread to get here prints, and the others block until
//! the process exits. This file does not depend on specs.

use std::io::Write;

use serde_json::{Map, Value};

use crate::{outcome, redact, shorten};

/// Redacts and prints the result, then exits with status 1 if `failed` is set and 0 otherwise.
///
/// As in Ansible, top-level booleans and nulls are left unchanged. Secrets are removed from everything else.
pub fn finish(result: Map<String, Value>) -> ! {
    let code = i32::from(result.get("failed") == Some(&Value::Bool(true)));
    let mut result = Value::Object(result);
    redact::scrub(&mut result);
    shorten::result(&mut result);
    let mut line = serde_json::to_vec(&result).unwrap_or_else(|_| {
        br#"{"failed":true,"msg":"internal error: the result cannot be written as JSON: please report it"}"#.to_vec()
    });
    line.push(b'\n');
    print_once(&line, code)
}

/// Prints a failed result that has only a message, and exits.
pub fn fail(msg: String) -> ! {
    finish(outcome::failed(msg, Map::new()))
}

fn print_once(line: &[u8], code: i32) -> ! {
    // The lock is never released, so any later caller blocks here until the process exits.
    let mut stdout = std::io::stdout().lock();
    // Errors are ignored, because there is nowhere to report them once standard output is closed.
    let _ = stdout.write_all(line).and_then(|()| stdout.flush());
    std::process::exit(code)
}
