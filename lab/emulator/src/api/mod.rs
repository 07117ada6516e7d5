//! The API tree: one function answers for pvesh, pvecm and the HTTP server. Knows no HTTP and no command line.

mod access;
mod backups;
mod cluster;
mod cluster_config;
mod create;
mod groups;
pub mod high_availability;
mod interfaces;
mod join;
mod join_ssh;
mod lock;
mod machines;
mod membership;
mod network;
mod nodes;
mod notifications;
pub mod passwords;
mod pools;
pub mod resources;
mod rights;
mod roles;
pub mod schema;
pub mod sections;
mod settings;
mod storage;
pub mod tokens;
mod tree;
pub mod updatecerts;
pub mod user_cfg;
mod users;
mod worker;

use std::collections::BTreeMap;

use serde_json::Value;

use crate::host::Host;
use crate::modelled;

pub use join::{Terminal, join};
pub use join_ssh::join_over_ssh;
pub use lock::{with_cluster_lock, with_local_lock};
pub use tree::{call, children, other_node, start_task};
pub use worker::run_from_stdin as run_worker;

pub type Params = BTreeMap<String, String>;

pub const ROOT_USER: &str = "root@pam";

/// Who asks, and from where.
#[derive(Clone, Debug)]
pub struct Caller {
    pub user: String,
    /// A token is never root@pam itself, whatever its rights.
    pub is_token: bool,
    /// At a shell tasks run in the foreground and print.
    pub is_interactive: bool,
}

impl Caller {
    pub fn shell() -> Caller {
        Caller { user: ROOT_USER.to_owned(), is_token: false, is_interactive: true }
    }

    /// The right `privilege` on `path`: root has all, others what the rights in user.cfg give them.
    pub fn require(&self, host: &Host, path: &str, privilege: &str) -> Result<(), ApiError> {
        self.require_any(host, path, &[privilege])
    }

    fn require_any(&self, host: &Host, path: &str, privileges: &[&str]) -> Result<(), ApiError> {
        if self.user == ROOT_USER {
            return Ok(());
        }
        let has = user_cfg::UserCfg::load(host).privileges(&self.user, path);
        if privileges.iter().any(|privilege| has.contains_key(*privilege)) {
            return Ok(());
        }
        Err(ApiError::status(403, format!("Permission check failed ({path}, {})\n", privileges.join("|"))))
    }

    fn require_self_or(&self, host: &Host, user: &str, privilege: &str) -> Result<(), ApiError> {
        if self.user == user && !self.is_token {
            return Ok(());
        }
        self.require(host, "/access/groups", privilege)
    }

    fn require_root(&self) -> Result<(), ApiError> {
        if self.user == ROOT_USER && !self.is_token {
            return Ok(());
        }
        Err(ApiError::status(403, "Permission check failed (user != root@pam)\n"))
    }
}

/// An error as PVE raises it. A message that ends in a newline is a plain `die`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApiError {
    /// HTTP status; None for a plain `die`, which HTTP shows as 500.
    pub status: Option<u16>,
    pub message: String,
    pub errors: BTreeMap<String, String>,
    /// What a shell command exits with: Perl's `die` leaves the last errno there.
    pub exit: u8,
}

impl ApiError {
    pub fn die(message: impl Into<String>) -> ApiError {
        ApiError { message: message.into(), exit: 255, ..ApiError::default() }
    }

    /// A `die` after a system call had failed.
    pub fn errno(message: impl Into<String>, exit: u8) -> ApiError {
        ApiError { exit, ..ApiError::die(message) }
    }

    pub fn status(status: u16, message: impl Into<String>) -> ApiError {
        ApiError { status: Some(status), ..ApiError::die(message) }
    }

    /// One parameter is wrong.
    pub fn parameter(name: &str, fault: &str) -> ApiError {
        ApiError::parameters([(name.to_owned(), fault.to_owned())].into())
    }

    /// As it leaves a lock: a plain `die` gets a beginning.
    fn prefixed(self, prefix: &str) -> ApiError {
        match self.status {
            None => ApiError { message: format!("{prefix}: {}", self.message), ..self },
            Some(_) => self,
        }
    }

    pub fn parameters(errors: BTreeMap<String, String>) -> ApiError {
        ApiError { errors, ..ApiError::status(400, "Parameter verification failed.\n") }
    }
}

impl From<std::io::Error> for ApiError {
    fn from(error: std::io::Error) -> ApiError {
        let exit = error.raw_os_error().and_then(|errno| u8::try_from(errno).ok()).unwrap_or(255);
        ApiError::errno(format!("{error}\n"), exit)
    }
}

/// One request.
pub struct Request<'a> {
    pub host: &'a Host,
    pub method: &'a str,
    pub path: &'a str,
    pub params: Params,
    pub caller: Caller,
}

impl Request<'_> {
    /// Its parameters, with one that its path may have.
    fn with(&self, name: &str, in_path: Option<&str>) -> Params {
        self.params
            .clone()
            .into_iter()
            .chain(in_path.map(|value| (name.to_owned(), value.to_owned())))
            .collect()
    }

    /// What PVE's refusals call a change by this method.
    fn verb(&self) -> &'static str {
        match self.method {
            "POST" => "create",
            "PUT" => "update",
            _ => "delete",
        }
    }
}

/// An object with its comment, if it has one.
fn commented(mut object: Value, comment: String) -> Value {
    if !comment.is_empty() {
        object["comment"] = comment.into();
    }
    object
}

/// What PVE distinguishes versions of a file by.
fn digest(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes());
    hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

pub type Answer = Result<Reply, ApiError>;

/// A result, with what stands beside it in the JSON.
#[derive(Clone, Debug, Default)]
pub struct Reply {
    pub data: Value,
    pub total: Option<usize>,
    /// What the call prints at a shell before its result.
    pub printed: String,
}

impl From<Value> for Reply {
    fn from(data: Value) -> Reply {
        Reply { data, ..Reply::default() }
    }
}

/// The refusal of a call that has no answer here.
pub fn not_modelled(request: &Request<'_>) -> ApiError {
    modelled::refusal(request.host, &format!("{} /{}", request.method, request.path.trim_matches('/')))
}
