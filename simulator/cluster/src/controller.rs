//! The controller's connections: runs each module call of a playbook as a process on a simulated node.

use std::sync::mpsc;
use std::time::Duration;

use host::pmxcfs_group;
use interpreter::{Call, Hosts, Interrupted, Reply};
use serde_json::{Map, Value};

use crate::node::install::CONTROLLER_KEY;
use crate::process::Process;
use crate::scheduler::Simulation;

/// The time that Ansible itself needs for a task.
const TASK_OVERHEAD: Duration = Duration::from_millis(50);
/// A module that runs for longer than this is considered to hang.
const MAX_TASK_DURATION: Duration = Duration::from_hours(1);
const CONTROLLER_ADDRESS: &str = "192.0.2.1";
const FIRST_PORT: u32 = 32_768;
/// The modules and steps that validate a cluster.
const VALIDATIONS: [&str; 2] = ["pve_cluster_validate", "maintain_member"];

pub struct Controller(pub Simulation);

/// A module that has been started.
struct Session {
    node: usize,
    pid: u32,
    result: mpsc::Receiver<Map<String, Value>>,
}

fn failure(message: &str) -> Map<String, Value> {
    Map::from_iter([("failed".to_owned(), true.into()), ("msg".to_owned(), message.into())])
}

impl Controller {
    fn start(&self, call: Call) -> Result<Session, String> {
        let mut world = self.0.world();
        let address = call.address.and_then(|text| text.parse().ok()).ok_or("unknown host")?;
        let node = world.node_at(address).ok_or("No route to host")?;
        let module =
            call.args["_ansible_module_name"].as_str().unwrap_or_default().trim_start_matches("sddc.pve.");
        let name = call.args.get("step").and_then(Value::as_str).unwrap_or(module).to_owned();
        world.log(node, &format!("TASK {} ({name})", call.task));
        if VALIDATIONS.contains(&name.as_str()) {
            world.last_validation_task = world.task_count;
        }
        let connection = world.nodes[node]
            .controller_connection
            .filter(|(connected_to, _)| *connected_to == address && !call.is_new_connection);
        if !world.nodes[node].has_booted {
            return Err("No route to host".to_owned());
        } else if connection.is_none() && !world.accepts_key(node, CONTROLLER_KEY) {
            return Err("Permission denied (publickey,password)".to_owned());
        }
        let (_, port) = connection.unwrap_or((address, FIRST_PORT + world.last_pid % FIRST_PORT));
        world.nodes[node].controller_connection = Some((address, port));
        drop(world);
        let (sender, result) = mpsc::channel();
        let pid = Process::spawn(&self.0, node, &name, move |process| {
            let node = process.as_node();
            let result = if pmxcfs_group::has_stopped(&node) {
                failure(pmxcfs_group::PROBLEM)
            } else {
                ansible_module::call(&::programs::modules(), &node, call.args)
            };
            // The receiver is gone if the controller has died.
            let _ = sender.send(result);
        });
        if let Some(process) = self.0.world().processes.get_mut(&pid) {
            process.environment.insert("SSH_CONNECTION", format!("{CONTROLLER_ADDRESS} {port} {address} 22"));
        }
        Ok(Session { node, pid, result })
    }

    fn finish(&self, session: &Session) -> Reply {
        let mut world = self.0.world();
        let mut result = match session.result.try_recv() {
            _ if !world.nodes[session.node].is_on => {
                return Reply::Unreachable("Connection timed out".to_owned());
            }
            Ok(result) => result,
            Err(_) => failure("MODULE FAILURE: killed"),
        };
        let status =
            ["failed", "changed"].into_iter().find(|flag| result.get(*flag) == Some(&Value::Bool(true)));
        if let Some(lines) = result.get("shown").and_then(Value::as_str).filter(|lines| !lines.is_empty()) {
            world.last_shown = lines.to_owned();
        }
        // On the screen, a failure comes with the lines that explain it.
        if let (Some("failed"), Some(Value::String(lines))) = (status, result.get("shown")) {
            let text = format!("{lines}\n{}", result.get("msg").and_then(Value::as_str).unwrap_or_default());
            result.insert("msg".to_owned(), text.into());
        }
        let message = result.get("msg").and_then(Value::as_str).unwrap_or_default();
        world.log(session.node, &format!("{}: {message}", status.unwrap_or("ok")));
        for warning in result.get("warnings").and_then(Value::as_array).into_iter().flatten() {
            world.log(session.node, &format!("warning: {}", warning.as_str().unwrap_or_default()));
        }
        world.check_summary(session.node, message);
        Reply::Result(result)
    }
}

impl Hosts for Controller {
    fn run(&mut self, calls: Vec<Call>) -> Result<Vec<Reply>, Interrupted> {
        self.sleep(TASK_OVERHEAD)?;
        self.0.world().task_count += 1;
        let sessions: Vec<_> = calls.into_iter().map(|call| self.start(call)).collect();
        let pids: Vec<_> = sessions.iter().flatten().map(|session| session.pid).collect();
        let has_ended = self.0.wait_for(MAX_TASK_DURATION, move |world| {
            world.is_controller_lost || pids.iter().all(|pid| !world.processes.contains_key(pid))
        });
        if !has_ended {
            self.0.world().violate("a task hangs".to_owned());
        }
        if !has_ended || self.0.world().is_controller_lost {
            return Err(Interrupted);
        }
        Ok(sessions
            .into_iter()
            .map(|session| session.map_or_else(Reply::Unreachable, |session| self.finish(&session)))
            .collect())
    }

    fn sleep(&mut self, duration: Duration) -> Result<(), Interrupted> {
        if self.0.wait_for(duration, |world| world.is_controller_lost) { Err(Interrupted) } else { Ok(()) }
    }

    fn random_text(&mut self, length: usize) -> String {
        self.0.world().random.text(length)
    }
}
