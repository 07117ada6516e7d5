//! Runs the responder as a transient systemd unit, so that it outlives the task that started it and exits
//! automatically. The key is passed in a file that only root can read, which is removed before the first reply is sent.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::corosync_conf::LinkAddress;
use host::paths::RUNTIME_DIR;
use host::{Cmd, Deadline, FileMode, Lock, Node, Progress};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::datagram::Key;
use super::{Listener, responder};

/// Name of the responder's systemd unit.
pub const NAME: &str = "sddc-pve-link-probe.service";
/// The subcommand of the `pve` binary that runs the responder.
pub const COMMAND: &str = "__link-responder";
/// The file that passes the settings to the responder.
const SETTINGS_FILE: &str = "/run/sddc-pve/link-probe.order";
/// The file in which the responder reports its state. It remains after the responder exits.
const STATE_FILE: &str = "/run/sddc-pve/link-probe.json";
/// The transient unit file, which exists as long as the unit is loaded.
const TRANSIENT_UNIT_FILE: &str = "/run/systemd/transient/sddc-pve-link-probe.service";
/// Poll interval for the state file, which appears within a few milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The responder's settings. The file has one line each for the key, the node name and the lifetime in seconds,
/// followed by one line per link with its number and address.
struct Settings {
    key: Key,
    node: String,
    lifetime: u64,
    links: Vec<LinkAddress>,
}

impl Settings {
    fn render(key: &Key, node: &str, lifetime: u64, links: &[LinkAddress]) -> Zeroizing<String> {
        let links = links.iter().map(|link| format!("{} {}\n", link.number, link.address));
        Zeroizing::new(format!("{}\n{node}\n{lifetime}\n{}", key.expose(), links.collect::<String>()))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let (key, node, lifetime) = (lines.next()?, lines.next()?, lines.next()?);
        let link = |line: &str| {
            let (number, address) = line.split_once(' ')?;
            Some(LinkAddress { number: number.parse().ok()?, address: address.to_owned(), priority: None })
        };
        Some(Self {
            key: Key::new(key.into()).ok()?,
            node: node.to_owned(),
            lifetime: lifetime.parse().ok()?,
            links: lines.map(link).collect::<Option<_>>()?,
        })
    }
}

/// Whether a responder is running.
pub fn is_running(node: &Node) -> bool {
    node.exists(TRANSIENT_UNIT_FILE)
}

/// Whether there is a responder or a leftover file for `stop` to remove.
pub fn is_present(node: &Node) -> bool {
    is_running(node) || node.exists(STATE_FILE) || node.exists(SETTINGS_FILE)
}

/// Keeps concurrent runs from both finding that no responder is running.
pub fn lock(node: &Node, deadline: Deadline) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock(&format!("{RUNTIME_DIR}/link-probe.lock"), deadline)
}

/// Starts a responder, replacing any that is running, and returns its endpoints.
pub fn start(
    node: &Node,
    own_name: &str,
    links: Vec<LinkAddress>,
    key: &Key,
    lifetime: u64,
    deadline: Deadline,
) -> anyhow::Result<Listener> {
    stop(node, deadline)?;
    let program = operation::install(node)?;
    let settings = Settings::render(key, own_name, lifetime, &links);
    node.create_private_dir(RUNTIME_DIR)?;
    node.write(SETTINGS_FILE, settings.as_bytes(), FileMode::Private)?;
    let args = [
        &format!("--unit={NAME}"),
        "--description=sddc.pve: answers the probe of corosync's links",
        "--collect",
        "--quiet",
        "--service-type=exec",
        // This is only a safety net: the responder enforces its own lifetime.
        &format!("--property=RuntimeMaxSec={}", lifetime + 10),
        "--property=UMask=0077",
        "--property=LimitCORE=0",
        "--",
        &program,
        COMMAND,
    ];
    let start_result = node.run_ok(&Cmd::new("systemd-run", args, deadline.remaining(node))).map(drop);
    let wait_result = start_result.and_then(|()| {
        deadline.wait(node, "the responder to start listening", POLL_INTERVAL, || match read_state(node)? {
            Some(report) => Ok(Progress::Done(report)),
            None => Ok(Progress::Pending(format!(
                "the responder has not reported its state yet: see \"journalctl -u {NAME}\""
            ))),
        })
    });
    let report = wait_result.context("cannot start the responder as a transient systemd unit");
    let start_error = match report.map(|report| (Listener::from_json(&report), report)) {
        Ok((Some(listener), _)) => return Ok(listener),
        Ok((None, report)) => {
            anyhow::anyhow!(
                "{}",
                report["error"].as_str().unwrap_or("the responder failed without reporting a reason")
            )
        }
        Err(error) => error,
    };
    // Remove the key first, so that it is not left behind if another step fails.
    let remove_result = node.remove(SETTINGS_FILE);
    stop(node, Deadline::after(node, Duration::from_secs(10)))?;
    remove_result?;
    Err(start_error)
}

/// Stops the responder and returns its last state, or `None` if no responder has run since the previous call.
pub fn stop(node: &Node, deadline: Deadline) -> anyhow::Result<Option<Listener>> {
    if is_running(node) {
        // The exit status is ignored, because the responder may be exiting on its own at this moment.
        node.run(&Cmd::new("systemctl", ["stop", NAME], deadline.remaining(node)))?;
        operation::wait_until_unloaded(node, NAME, deadline)?;
    }
    let report = read_state(node);
    node.remove(SETTINGS_FILE)?;
    node.remove(STATE_FILE)?;
    Ok(report?.as_ref().and_then(Listener::from_json))
}

/// Stops a running responder, because corosync needs its ports.
pub fn release_ports(node: &Node) -> anyhow::Result<()> {
    if is_running(node) {
        stop(node, Deadline::after(node, Duration::from_secs(20))).map(drop)
    } else {
        Ok(())
    }
}

/// The entry point of the unit. Replies to probes until the lifetime expires.
pub fn run(node: &Node) -> anyhow::Result<()> {
    let text = node.read_bytes(SETTINGS_FILE)?.map(Zeroizing::new);
    node.remove(SETTINGS_FILE)?;
    let text = text.with_context(|| format!("the settings file {SETTINGS_FILE:?} does not exist"))?;
    let Some(settings) = std::str::from_utf8(&text).ok().and_then(Settings::parse) else {
        bail!("the settings file {SETTINGS_FILE:?} has an unknown format");
    };
    let deadline = Deadline::after(node, Duration::from_secs(settings.lifetime));
    match responder::listen(node, &settings.links) {
        Ok(bound_sockets) => {
            responder::serve(node, &settings.node, settings.key, bound_sockets, deadline, |listener| {
                write_state(node, &serde_json::json!(listener))
            })
        }
        Err(error) => write_state(node, &json!({"error": format!("{error:#}")})),
    }
}

fn read_state(node: &Node) -> anyhow::Result<Option<Value>> {
    let text = node.read(STATE_FILE)?;
    text.map(|text| {
        serde_json::from_str(&text).with_context(|| format!("{STATE_FILE:?} is corrupt: remove it"))
    })
    .transpose()
}

fn write_state(node: &Node, report: &Value) -> anyhow::Result<()> {
    node.write(STATE_FILE, report.to_string().as_bytes(), FileMode::Private).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_parsed_as_they_were_written() {
        let key = Key::new("k".repeat(40).into()).unwrap();
        let links = [(0, "10.88.0.11"), (7, "fd00::1")].map(|(number, address)| LinkAddress {
            number,
            address: address.into(),
            priority: None,
        });
        let text = Settings::render(&key, "pve1", 300, &links);
        let settings = Settings::parse(&text).unwrap();
        assert_eq!(
            (settings.key.expose(), settings.node.as_str(), settings.lifetime),
            (key.expose(), "pve1", 300)
        );
        assert_eq!(settings.links, links);
        for text in ["", "short\npve1\n300\n", &text.replace("300", "long"), &format!("{}odd\n", *text)] {
            assert!(Settings::parse(text).is_none(), "{text:?}");
        }
    }
}
