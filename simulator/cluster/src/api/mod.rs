//! The part of the Proxmox VE API that a joining node uses. A request that is not modelled is a violation.

pub mod access;
mod cluster;

use std::collections::BTreeMap;
use std::io;

use host::ExposeSecret;
use host::https::Request;
use serde_json::{Value, json};

use crate::process::Process;
use crate::programs::pvecm;

/// The name of the processes that handle requests.
pub const WORKER_PROCESS: &str = "api-worker";

/// The parameters of a request.
type Form = BTreeMap<String, String>;

/// A request as the server receives it.
pub struct Call {
    method: &'static str,
    path: String,
    ticket: String,
    csrf_token: String,
    form: Form,
}

/// The status code, the reason phrase and the body of a response.
pub type Response = (u16, String, String);

impl Call {
    pub fn new(request: &Request) -> Self {
        let [ticket, csrf_token, form] = [&request.ticket, &request.csrf, &request.form]
            .map(|secret| secret.as_ref().map_or("", ExposeSecret::expose_secret));
        let pairs = form.split('&').filter_map(|pair| pair.split_once('='));
        Self {
            method: request.method,
            path: request.path.trim_start_matches("/api2/json").to_owned(),
            ticket: percent_decode(ticket),
            csrf_token: csrf_token.to_owned(),
            form: pairs.map(|(name, value)| (name.to_owned(), percent_decode(value))).collect(),
        }
    }

    pub fn respond(&self, worker: &Process) -> Response {
        let result = self.authenticate(worker).and_then(|()| self.dispatch(worker));
        let (code, reason, data) = match result {
            Ok(data) => (200, "OK".to_owned(), data),
            Err(error) if error.get_ref().is_some_and(|inner| inner.is::<access::Rejected>()) => {
                (401, error.to_string(), Value::Null)
            }
            Err(error) => (500, error.to_string(), Value::Null),
        };
        let line = format!("API {} {}: {code} {reason}", self.method, self.path);
        worker.simulation.world().log(worker.node, &line);
        (code, reason, json!({"data": data}).to_string())
    }

    fn authenticate(&self, worker: &Process) -> io::Result<()> {
        if worker.enter()?.pmxcfs(worker.node).is_none() {
            return Err(io::Error::other("Connection refused"));
        }
        match (self.method, self.path.as_str()) {
            ("POST", "/access/ticket") => Ok(()),
            ("GET", _) => access::check_session(worker, &self.ticket, None),
            _ => access::check_session(worker, &self.ticket, Some(&self.csrf_token)),
        }
    }

    fn dispatch(&self, worker: &Process) -> io::Result<Value> {
        let field = |name: &str| self.form.get(name).map_or("", String::as_str);
        let null = |()| Value::Null;
        match (self.method, self.path.split('/').skip(1).collect::<Vec<_>>().as_slice()) {
            ("POST", ["access", "ticket"]) => access::log_in(worker, field("username"), field("password")),
            ("GET", ["access", "groups"]) => Ok(access::groups(worker)),
            ("POST", ["access", "groups"]) => {
                access::create_group(worker, field("groupid"), field("comment")).map(null)
            }
            ("DELETE", ["access", "groups", name]) => access::delete_group(worker, name).map(null),
            ("GET", ["cluster", "status"]) => cluster::status(worker),
            ("GET", ["cluster", "config", "apiversion"]) => Ok(json!(1)),
            ("GET", ["cluster", "config", "join"]) => cluster::join_information(worker),
            ("GET", ["cluster", "config", "nodes"]) => cluster::nodes(worker),
            ("POST", ["cluster", "config", "nodes", name]) => cluster::add_node(worker, name, &self.form),
            ("DELETE", ["cluster", "config", "nodes", name]) => {
                pvecm::delete_node(worker, name).map(drop).map(null)
            }
            // The clusters that nodes join through the API have neither a quorum device nor HA.
            ("GET", ["cluster", "config", "qdevice"]) => Ok(json!({})),
            ("GET", ["cluster", "ha", "status", "current"]) => Ok(json!([])),
            (method, _) => {
                let text = format!("the simulator does not model the API request {method} {}", self.path);
                worker.enter()?.violate(text.clone());
                Err(io::Error::other(text))
            }
        }
    }
}

/// Decodes a value of a form or of a cookie. Only ASCII is supported.
fn percent_decode(text: &str) -> String {
    let mut parts = text.split('%');
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |decoded, part| match part.get(..2).map(|digits| u8::from_str_radix(digits, 16)) {
        Some(Ok(byte)) => format!("{decoded}{}{}", char::from(byte), &part[2..]),
        _ => format!("{decoded}%{part}"),
    })
}
