//! A minimal controller without Ansible's start-up cost. Like the action plugin, it passes each module its arguments
//! over an SSH connection. It follows the steps of the `cluster` role for a brokered join, including the rescue block,
//! and it can be killed like a real controller.

use std::io::Write;
use std::process::{Child, Stdio};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::rows::Operation;
use crate::lab::{LINKS, Lab, Node};

/// The cluster name that every group uses.
pub const CLUSTER: &str = "faults";
/// The path of the `pve` binary on a node.
pub const PROGRAM: &str = "/root/pve";

/// A controller that runs modules on lab nodes.
pub struct Controller<'l> {
    lab: &'l Lab<'l>,
    /// Timeout for each module, in seconds.
    timeout: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    is_killed: bool,
    ssh_pid: Option<u32>,
}

/// The result of a module call.
enum Response {
    Replied(Value),
    Unreachable(String),
}

/// The result of an operation, as the user sees it.
#[derive(Clone, Debug, Default)]
pub struct Attempt {
    /// Whether all calls succeeded.
    pub is_success: bool,
    /// The messages and warnings, in order.
    pub messages: Vec<String>,
}

impl Attempt {
    /// Returns all messages and warnings on one line.
    pub fn text(&self) -> String {
        self.messages.join(" | ").replace('\n', " ")
    }
}

impl<'l> Controller<'l> {
    /// Creates a controller that gives each module `timeout` seconds.
    pub fn new(lab: &'l Lab<'l>, timeout: u64) -> Controller<'l> {
        Controller { lab, timeout, state: Mutex::default() }
    }

    /// Simulates `kill -9` of the controller, which also kills its connection.
    pub fn kill(&self) -> Result<()> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.is_killed = true;
        if let Some(pid) = state.ssh_pid.take() {
            xtask::command::Cmd::new("kill").args(["-KILL", &pid.to_string()]).read()?;
        }
        Ok(())
    }

    /// Performs an operation on a group of nodes.
    pub fn perform(&self, operation: Operation, nodes: &[Node]) -> Result<Attempt> {
        let mut attempt = Attempt::default();
        attempt.is_success = match operation {
            Operation::Create => {
                let args = json!({ "cluster_name": CLUSTER, "links": links(nodes[0]) });
                self.call_checked(&mut attempt, nodes[0], "pve_cluster_create", args)?.is_some()
            }
            Operation::AdmitSecond | Operation::JoinSecond => self.join(&mut attempt, nodes[0], nodes[1])?,
            Operation::AdmitThird | Operation::JoinThird | Operation::JoinGuests => {
                self.join(&mut attempt, nodes[0], nodes[2])?
            }
            Operation::Links => self.renumber_second_link(&mut attempt, nodes, 1)?,
            Operation::Reset => self.reset_node(&mut attempt, nodes[2], "leaving")?,
            Operation::Remove => self.remove(&mut attempt, &nodes[..2], nodes[2], false)?,
        };
        Ok(attempt)
    }

    /// Assigns `number` to the link in the lab's second network.
    pub fn renumber_second_link(&self, attempt: &mut Attempt, nodes: &[Node], number: u8) -> Result<bool> {
        let host = |node: &Node| json!({ "host": node.name(), "links": [{ "number": number, "address": node.address(LINKS[1]) }] });
        let args = json!({ "cluster_name": CLUSTER, "hosts": Vec::from_iter(nodes.iter().map(host)) });
        Ok(self.call_checked(attempt, nodes[0], "pve_cluster_links", args)?.is_some())
    }

    /// Resets a node, which separates it from the cluster.
    pub fn reset_node(&self, attempt: &mut Attempt, node: Node, scope: &str) -> Result<bool> {
        let args = json!({ "confirm": CLUSTER, "scope": scope });
        Ok(self.call_checked(attempt, node, "pve_cluster_reset", args)?.is_some())
    }

    /// Removes a node from the cluster and its leftovers from each member. For a node that is still powered on,
    /// `is_proven_stopped` states that the node's reset has confirmed that its cluster services are stopped.
    pub fn remove(
        &self,
        attempt: &mut Attempt,
        members: &[Node],
        node: Node,
        is_proven_stopped: bool,
    ) -> Result<bool> {
        for member in members {
            let nodes =
                json!([{ "name": node.name(), "links": links(node), "proven_stopped": is_proven_stopped }]);
            let args = json!({ "cluster_name": CLUSTER, "state": "absent", "nodes": nodes });
            if self.call_checked(attempt, *member, "pve_cluster_member", args)?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Does what `playbooks/recover.yml -e pve_recover=apply` does for these members.
    pub fn recover(&self, members: &[Node]) -> Result<Attempt> {
        let mut attempt = Attempt::default();
        let mut nodes = Vec::new();
        for member in members {
            let Some(result) = self.call_checked(&mut attempt, *member, "pve_cluster_info", json!({}))?
            else {
                return Ok(attempt);
            };
            let address = member.address(LINKS[0]);
            nodes.push(json!({ "name": member.name(), "address": address, "links": links(*member), "info": result["info"] }));
        }
        for member in members {
            let args = json!({ "cluster_name": CLUSTER, "apply": true, "nodes": nodes });
            if self.call_checked(&mut attempt, *member, "pve_cluster_recover", args)?.is_none() {
                return Ok(attempt);
            }
        }
        attempt.is_success = true;
        Ok(attempt)
    }

    /// Follows the steps of `join_brokered.yml` in the `cluster` role.
    fn join(&self, attempt: &mut Attempt, member: Node, joiner: Node) -> Result<bool> {
        let request = json!({ "cluster_name": CLUSTER, "state": "requested" });
        let Some(request) = self.call_checked(attempt, joiner, "pve_cluster_join", request)? else {
            return Ok(false);
        };
        let joining = json!({ "name": joiner.name(), "links": links(joiner),
            "public_key": request["join_request"]["public_key"] });
        let admission = json!({ "cluster_name": CLUSTER, "nodes": [joining] });
        let join_data = match self.call(member, "pve_cluster_member", admission)? {
            Response::Replied(result) => {
                attempt.record(&result);
                result["join_material"][joiner.name()].clone()
            }
            Response::Unreachable(reason) => return attempt.fail(reason),
        };
        let mut args = json!({ "cluster_name": CLUSTER, "method": "brokered", "links": links(joiner), "with_guests": true });
        if !join_data.is_null() {
            args["material"] = join_data;
        }
        let stopped = match self.call(joiner, "pve_cluster_join", args)? {
            Response::Replied(result) if result["failed"] != true => {
                attempt.record(&result);
                return self.validate(attempt, &[member, joiner]);
            }
            Response::Replied(result) => {
                attempt.record(&result);
                result["stopped"] == true
            }
            // Ansible runs a rescue block for a failed host, but not for an unreachable one.
            Response::Unreachable(reason) => return attempt.fail(reason),
        };
        let nodes = json!([{ "name": joiner.name(), "proven_stopped": stopped }]);
        let args =
            json!({ "cluster_name": CLUSTER, "state": "absent", "only_pending": true, "nodes": nodes });
        match self.call(member, "pve_cluster_member", args)? {
            Response::Replied(result) => attempt.record(&result),
            Response::Unreachable(reason) => attempt.messages.push(reason),
        }
        Ok(false)
    }

    /// Follows the steps of `validate.yml` in the `cluster` role on the nodes that took part.
    fn validate(&self, attempt: &mut Attempt, nodes: &[Node]) -> Result<bool> {
        for node in nodes {
            let args = json!({ "cluster_name": CLUSTER, "timeout": 30 });
            if self.call_checked(attempt, *node, "pve_cluster_validate", args)?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Calls a module and records its messages. Returns `None` if the call failed, in which case the caller should
    /// stop.
    fn call_checked(
        &self,
        attempt: &mut Attempt,
        node: Node,
        module: &str,
        args: Value,
    ) -> Result<Option<Value>> {
        match self.call(node, module, args)? {
            Response::Replied(result) => {
                attempt.record(&result);
                Ok((result["failed"] != true).then_some(result))
            }
            Response::Unreachable(reason) => attempt.fail(reason).map(|_| None),
        }
    }

    fn call(&self, node: Node, module: &str, mut args: Value) -> Result<Response> {
        args["_ansible_module_name"] = json!(module);
        let has_no_timeout = args["state"] == "requested" || module == "pve_cluster_info";
        if !has_no_timeout && args["timeout"].is_null() {
            args["timeout"] = json!(self.timeout);
        }
        let Some(mut child) = self.connect(node)? else {
            return Ok(Response::Unreachable("the controller was killed".to_owned()));
        };
        // Writing fails if the connection breaks immediately, which is reported as unreachable below.
        let _ = child.stdin.take().map(|mut input| input.write_all(args.to_string().as_bytes()));
        let output = child.wait_with_output()?;
        self.state.lock().unwrap_or_else(PoisonError::into_inner).ssh_pid = None;
        let text = String::from_utf8_lossy(&output.stdout);
        match serde_json::from_str(text.trim()) {
            Ok(result) => Ok(Response::Replied(result)),
            Err(_) => Ok(Response::Unreachable(format!(
                "{node} is unreachable: {} {}",
                output.status,
                String::from_utf8_lossy(&output.stderr).trim()
            ))),
        }
    }

    fn connect(&self, node: Node) -> Result<Option<Child>> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.is_killed {
            return Ok(None);
        }
        let mut command = self.lab.ssh(node);
        command.arg(format!("{PROGRAM} -")).stdin(Stdio::piped()).stdout(Stdio::piped());
        let child = command.stderr(Stdio::piped()).spawn().context("cannot start ssh")?;
        state.ssh_pid = Some(child.id());
        Ok(Some(child))
    }
}

impl Attempt {
    fn record(&mut self, result: &Value) {
        let warnings = result["warnings"].as_array().into_iter().flatten();
        let lines = warnings.chain(std::iter::once(&result["msg"])).filter_map(Value::as_str);
        self.messages.extend(lines.filter(|line| !line.is_empty()).map(str::to_owned));
    }

    fn fail(&mut self, reason: String) -> Result<bool> {
        self.messages.push(reason);
        Ok(false)
    }
}

/// Returns a node's links in the format that the modules expect.
fn links(node: Node) -> Value {
    json!(LINKS.map(|link| json!({ "number": link.0, "address": node.address(link) })))
}
