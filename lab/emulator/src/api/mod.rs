//! The API tree. A single entry point serves pvesh, pvecm and the HTTP server, so this module is independent of HTTP
//! and of command lines.

mod access;
mod acl;
mod backups;
pub mod cluster;
mod cluster_config;
mod create;
mod groups;
pub mod high_availability;
mod interfaces;
mod join;
mod join_ssh;
mod lock;
mod membership;
mod network;
mod nodes;
mod notifications;
pub mod passwords;
mod pools;
mod qemu;
pub mod resources;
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
pub mod zfs;

use std::collections::BTreeMap;

use serde_json::Value;

use crate::host::Host;
use crate::modelled;

pub use join::{Terminal, join};
pub use join_ssh::join_over_ssh;
pub use lock::{with_cluster_lock, with_local_lock};
pub use tree::{call, children, remote_node, start_task};
pub use worker::run_from_stdin as run_worker;

pub type Params = BTreeMap<String, String>;

pub const ROOT_USER: &str = "root@pam";

/// The user or token that makes a request, and how it is connected.
#[derive(Clone, Debug)]
pub struct Caller {
    pub user: String,
    /// Whether the caller uses an API token. A token never counts as root@pam itself, whatever its privileges.
    pub is_token: bool,
    /// Whether the caller is a shell command. If so, tasks run in the foreground and print their output.
    pub is_interactive: bool,
}

impl Caller {
    pub fn shell() -> Caller {
        Caller { user: ROOT_USER.to_owned(), is_token: false, is_interactive: true }
    }

    /// Fails unless the caller has `privilege` on `path`. Root has every privilege; other users have those that the
    /// ACLs in user.cfg grant.
    pub fn require(&self, host: &Host, path: &str, privilege: &str) -> Result<(), ApiError> {
        self.require_any(host, path, &[privilege])
    }

    fn require_any(&self, host: &Host, path: &str, privileges: &[&str]) -> Result<(), ApiError> {
        if self.user == ROOT_USER {
            return Ok(());
        }
        let granted = user_cfg::UserCfg::load(host).privileges(&self.user, path);
        if privileges.iter().any(|privilege| granted.contains_key(*privilege)) {
            return Ok(());
        }
        Err(ApiError::status(403, format!("Permission check failed ({path}, {})\n", privileges.join("|"))))
    }

    fn require_same_user_or_privilege(
        &self,
        host: &Host,
        user: &str,
        privilege: &str,
    ) -> Result<(), ApiError> {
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

/// An error as PVE raises it. A message that ends in a newline corresponds to a plain Perl `die`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApiError {
    /// The HTTP status, or `None` for a plain `die`, which is reported over HTTP as 500.
    pub status: Option<u16>,
    pub message: String,
    pub errors: BTreeMap<String, String>,
    /// The exit code of a shell command that fails with this error. Perl's `die` exits with the last errno.
    pub exit_code: u8,
}

impl ApiError {
    pub fn die(message: impl Into<String>) -> ApiError {
        ApiError { message: message.into(), exit_code: 255, ..ApiError::default() }
    }

    /// Creates the error for a `die` that follows a failed system call.
    pub fn errno(message: impl Into<String>, exit_code: u8) -> ApiError {
        ApiError { exit_code, ..ApiError::die(message) }
    }

    pub fn status(status: u16, message: impl Into<String>) -> ApiError {
        ApiError { status: Some(status), ..ApiError::die(message) }
    }

    /// Creates the error for a single invalid parameter.
    pub fn parameter(name: &str, problem: &str) -> ApiError {
        ApiError::parameters([(name.to_owned(), problem.to_owned())].into())
    }

    /// Prepends `prefix` to the message of a plain `die`, as PVE does when the error propagates out of a locked
    /// section.
    fn with_prefix(self, prefix: &str) -> ApiError {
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
        let exit_code = error.raw_os_error().and_then(|errno| u8::try_from(errno).ok()).unwrap_or(255);
        ApiError::errno(format!("{error}\n"), exit_code)
    }
}

/// A single API request.
pub struct Request<'a> {
    pub host: &'a Host,
    pub method: &'a str,
    pub path: &'a str,
    pub params: Params,
    pub caller: Caller,
}

impl Request<'_> {
    /// Returns the request's parameters, plus the parameter `name` if the path supplies a value for it.
    fn params_with(&self, name: &str, path_value: Option<&str>) -> Params {
        self.params
            .clone()
            .into_iter()
            .chain(path_value.map(|value| (name.to_owned(), value.to_owned())))
            .collect()
    }

    /// Returns the verb that PVE's error messages use for a change made with this HTTP method.
    fn verb(&self) -> &'static str {
        match self.method {
            "POST" => "create",
            "PUT" => "update",
            _ => "delete",
        }
    }
}

/// Adds `comment` to `object` unless the comment is empty.
fn with_comment(mut object: Value, comment: String) -> Value {
    if !comment.is_empty() {
        object["comment"] = comment.into();
    }
    object
}

/// Returns the digest that PVE uses to tell versions of a file apart.
fn digest(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes());
    hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

pub type ApiResult = Result<Reply, ApiError>;

/// The result of an API call, with the fields that accompany it in the JSON response.
#[derive(Clone, Debug, Default)]
pub struct Reply {
    pub data: Value,
    pub total: Option<usize>,
    /// The text that the call prints before its result when it is run from a shell.
    pub stdout: String,
}

impl From<Value> for Reply {
    fn from(data: Value) -> Reply {
        Reply { data, ..Reply::default() }
    }
}

/// Returns the error for a call that the emulator does not implement.
pub fn not_modelled(request: &Request<'_>) -> ApiError {
    modelled::not_modelled_error(
        request.host,
        &format!("{} /{}", request.method, request.path.trim_matches('/')),
    )
}
