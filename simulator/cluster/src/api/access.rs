//! `/access`: root's password, tickets and user groups (pve-access-control).

use std::time::{Duration, UNIX_EPOCH};
use std::{error, fmt, io};

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use host::Host;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::percent_decode;
use crate::process::Process;
use crate::programs::pvecm;

pub const SHADOW: &str = "/etc/shadow";
pub const TICKET_PREFIX: &str = "PVE:root@pam:";
const USER_CONFIG: &str = "/etc/pve/user.cfg";
const TICKET_LIFETIME_SECS: u64 = 7200;
/// How long pveproxy delays the response to a rejected login.
const REJECTION_DELAY: Duration = Duration::from_secs(3);

/// The error that the API reports with status 401.
#[derive(Debug)]
pub struct Rejected;

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("authentication failure")
    }
}

impl error::Error for Rejected {}

fn digest(text: &str) -> String {
    STANDARD_NO_PAD.encode(Sha256::digest(text))
}

/// Returns a password's hash for /etc/shadow. It only has the form of a SHA-512 crypt hash.
pub fn password_hash(password: &str) -> String {
    format!("$6$salt${}", digest(password))
}

/// Signs a text with the key of the CA. It stands for the ticket key, which the members share in the same way.
fn signature(process: &Process, text: &str) -> String {
    digest(&(process.text("/etc/pve/priv/pve-root-ca.key").unwrap_or_default() + text))
}

fn unix_time(process: &Process) -> u64 {
    process.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn ticket_issued_at(process: &Process, time: u64) -> String {
    let payload = format!("{TICKET_PREFIX}{time:08X}");
    format!("{payload}::{}", signature(process, &payload))
}

/// `PVE::AccessControl::assemble_ticket`
pub fn new_ticket(process: &Process) -> String {
    ticket_issued_at(process, unix_time(process))
}

fn is_valid_ticket(process: &Process, ticket: &str) -> bool {
    ticket.split(':').nth(2).and_then(|time| u64::from_str_radix(time, 16).ok()).is_some_and(|time| {
        ticket == ticket_issued_at(process, time) && unix_time(process) < time + TICKET_LIFETIME_SECS
    })
}

fn reject<T>(process: &Process) -> io::Result<T> {
    process.pause(REJECTION_DELAY).and(Err(io::Error::other(Rejected)))
}

/// Logs root in. A valid ticket is accepted in place of the password.
pub fn log_in(process: &Process, user: &str, password: &str) -> io::Result<Value> {
    let entry = format!("root:{}:", password_hash(password));
    let is_password =
        process.text(SHADOW).is_some_and(|text| text.lines().any(|line| line.starts_with(&entry)));
    if user != "root@pam" || !(is_password || is_valid_ticket(process, password)) {
        return reject(process);
    }
    let ticket = new_ticket(process);
    Ok(json!({"username": user, "CSRFPreventionToken": signature(process, &ticket), "ticket": ticket}))
}

/// Checks the ticket of a request, and the token that a changing request needs as well.
pub fn check_session(process: &Process, ticket: &str, csrf_token: Option<&str>) -> io::Result<()> {
    let has_token = csrf_token.is_none_or(|token| token == signature(process, ticket));
    if has_token && is_valid_ticket(process, ticket) { Ok(()) } else { reject(process) }
}

pub fn groups(process: &Process) -> Value {
    let group = |line: &str| match line.split(':').collect::<Vec<_>>().as_slice() {
        ["group", name, users, comment, ..] => {
            Some(json!({"groupid": name, "users": users, "comment": percent_decode(comment)}))
        }
        _ => None,
    };
    process.text(USER_CONFIG).unwrap_or_default().lines().filter_map(group).collect()
}

pub fn create_group(process: &Process, name: &str, comment: &str) -> io::Result<()> {
    let comment = comment.replace('%', "%25").replace(':', "%3A");
    replace_group(process, name, Some(format!("group:{name}::{comment}:\n")))
}

pub fn delete_group(process: &Process, name: &str) -> io::Result<()> {
    replace_group(process, name, None)
}

/// Adds the line of a group that does not exist, or removes the line of one that does.
fn replace_group(process: &Process, name: &str, new_line: Option<String>) -> io::Result<()> {
    pvecm::with_cluster_lock(process, "file-user_cfg", || {
        let (text, prefix) = (process.text(USER_CONFIG).unwrap_or_default(), format!("group:{name}:"));
        let (own, others): (Vec<&str>, Vec<&str>) =
            text.split_inclusive('\n').partition(|line| line.starts_with(&prefix));
        match (own.is_empty(), new_line) {
            (false, Some(_)) => Err(io::Error::other(format!("group '{name}' already exists"))),
            (true, None) => Err(io::Error::other(format!("group '{name}' does not exist"))),
            (_, line) => process.write_like_pve(USER_CONFIG, others.concat() + &line.unwrap_or_default()),
        }
    })
}
