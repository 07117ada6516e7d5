//! Writes a new corosync.conf and ensures that corosync loads it on every member.
//!
//! pmxcfs requests the reload only once, a second after the write, and only from the node that wrote the file
//! (pve-cluster `src/pmxcfs/dcdb.c`). If the file had not reached a member yet, or the ring was about to change, the
//! request is not repeated. That member then keeps the old node list and does not recognise a newly admitted node, so
//! the two never form a ring.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{ConfNode, CorosyncConf, SHARED_CONF};
use formats::facts::Quorum;
use formats::pmxcfs::certificate_path;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use observe::membership_state::MembershipState;
use tools::{cmapctl, quorumtool};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between reload requests. It leaves time for the request that pmxcfs sends a second after the write.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// Writes /etc/pve/corosync.conf with the next config version. Fails if the file would have a problem that is not in
/// `existing_problems`. The caller must hold the Proxmox VE lock on the file.
pub fn write_next_version(
    node: &Node,
    mut conf: CorosyncConf,
    existing_problems: &[String],
) -> anyhow::Result<()> {
    conf.increment_version();
    let new_problems: Vec<String> =
        conf.problems().into_iter().filter(|problem| !existing_problems.contains(problem)).collect();
    ensure!(
        new_problems.is_empty(),
        "corosync.conf was not changed, because the result would be invalid: {}",
        new_problems.join("; ")
    );
    node.write(SHARED_CONF, conf.render().as_bytes(), FileMode::Public)?;
    // pmxcfs does not sync its database (pve-cluster `src/pmxcfs/database.c`). After a power failure, the node would have
    // the new local corosync.conf but the previous one in /etc/pve, and perhaps no quorum to correct that.
    for path in &host::pmxcfs::DATABASE[..2] {
        node.sync(path)?;
    }
    Ok(())
}

/// Requests a reload on every member and waits until all of them run the config version in /etc/pve.
pub fn reload(node: &Node, deadline: Deadline) -> anyhow::Result<u64> {
    request_reload(node)?;
    wait_until_loaded(node, deadline)
}

/// Waits until every member runs the config version in /etc/pve, and returns that version. Requests a reload while a
/// member is behind.
///
/// Quorum is required, because the versions of the other members are unknown without it. The exception is a single-node
/// cluster whose first joining nodes are in the node list but not online yet.
pub fn wait_until_loaded(node: &Node, deadline: Deadline) -> anyhow::Result<u64> {
    wait_until_loaded_for(node, &[], deadline)
}

/// Like [`wait_until_loaded`], but also succeeds without quorum if `joining_nodes`, which are in the node list, will
/// restore quorum by joining.
pub fn wait_until_loaded_for(
    node: &Node,
    joining_nodes: &[String],
    deadline: Deadline,
) -> anyhow::Result<u64> {
    wait_for_members(node, deadline, |conf, quorum| {
        let is_member = |conf_node: &&ConfNode| {
            quorum.members.contains(&conf_node.nodeid) || node.exists(&certificate_path(&conf_node.name))
        };
        let nodes = conf.nodes();
        let is_first_batch =
            quorum.members.len() == 1 && (nodes.len() == 2 || nodes.iter().filter(is_member).count() == 1);
        Ok(is_first_batch
            || (!joining_nodes.is_empty()
                && MembershipState::query(node, conf)?.after_joining(joining_nodes).is_quorate))
    })
}

/// Like [`wait_until_loaded`], but for the members of this node's partition, whether or not it has quorum.
pub(super) fn wait_until_loaded_in_partition(node: &Node, deadline: Deadline) -> anyhow::Result<u64> {
    wait_for_members(node, deadline, |_, _| Ok(true))
}

fn wait_for_members(
    node: &Node,
    deadline: Deadline,
    may_lack_quorum: impl Fn(&CorosyncConf, &Quorum) -> anyhow::Result<bool>,
) -> anyhow::Result<u64> {
    let last_request = Cell::new(node.monotonic());
    deadline.wait(
        node,
        "corosync to load the new corosync.conf on every member (see sddc.pve.recover)",
        POLL_INTERVAL,
        || {
            let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
            let version = conf.config_version().context("corosync.conf has no config_version")?;
            let quorum = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
            if !quorum.quorate && (quorum.members.is_empty() || !may_lack_quorum(&conf, &quorum)?) {
                return Ok(Progress::Pending("there is no quorum".to_owned()));
            }
            let versions = cmapctl::loaded(node, TOOL_TIMEOUT)?.config_versions;
            let name_of = |id: &u32| {
                let conf_node = conf.nodes().into_iter().find(|conf_node| conf_node.nodeid == *id);
                conf_node.map_or_else(|| format!("node ID {id}"), |conf_node| conf_node.name)
            };
            let outdated: Vec<String> = quorum
                .members
                .iter()
                .filter(|id| versions.get(*id) != Some(&version))
                .map(|id| match versions.get(id) {
                    Some(loaded_version) => {
                        format!("{} has config version {loaded_version}, not {version}", name_of(id))
                    }
                    None => format!("{} reports no config version", name_of(id)),
                })
                .collect();
            if outdated.is_empty() {
                return Ok(Progress::Done(version));
            }
            if node.monotonic().saturating_sub(last_request.get()) >= RELOAD_INTERVAL {
                last_request.set(node.monotonic());
                // The request gets no response while the ring is changing.
                if let Err(error) = request_reload(node) {
                    return Ok(Progress::Pending(format!("{}; {error:#}", outdated.join(", "))));
                }
            }
            Ok(Progress::Pending(outdated.join(", ")))
        },
    )
}

/// Asks corosync on all members to reload. The exit code is ignored, because only the config versions show the result.
fn request_reload(node: &Node) -> anyhow::Result<()> {
    node.run(&Cmd::new("corosync-cfgtool", ["-R"], TOOL_TIMEOUT))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};

    use super::*;

    fn member() -> Fake {
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"))
    }

    fn wait(fake: &Fake) -> anyhow::Result<u64> {
        let node = fake.node();
        wait_until_loaded(&node, Deadline::after(&node, Duration::from_secs(9)))
    }

    fn reload_count(fake: &Fake) -> usize {
        fake.calls().iter().filter(|line| *line == "corosync-cfgtool -R").count()
    }

    #[test]
    fn reload_is_requested_only_while_a_member_is_behind() {
        let fake = member();
        assert_eq!((wait(&fake).unwrap(), reload_count(&fake)), (3, 0));
        fake.machine().stale_config_versions.insert(2, 2);
        let requests = std::sync::atomic::AtomicU32::new(0);
        fake.on(move |_, cmd| {
            // The first request is lost, as happens while the ring is changing.
            let is_first =
                cmd.args == ["-R"] && requests.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == 0;
            is_first.then(|| Ok(host::Output::default()))
        });
        assert_eq!((wait(&fake).unwrap(), reload_count(&fake)), (3, 2));
    }

    #[test]
    fn reload_request_is_repeated_after_a_timeout() {
        let fake = member();
        fake.machine().stale_config_versions.insert(2, 2);
        let mut requests = 0;
        fake.on(move |_, cmd| {
            requests += u32::from(cmd.args == ["-R"]);
            let error =
                host::RunError::TimedOut { line: cmd.line(), timeout: TOOL_TIMEOUT, tail: String::new() };
            (cmd.args == ["-R"] && requests == 1).then_some(Err(error))
        });
        assert_eq!((wait(&fake).unwrap(), reload_count(&fake)), (3, 2));
    }

    #[test]
    fn error_names_the_member_that_stays_behind() {
        let fake = member();
        fake.machine().stale_config_versions.insert(2, 2);
        fake.answer("corosync-cfgtool -R", 0, "Reloading corosync.conf...\nDone\n");
        let error = wait(&fake).unwrap_err().to_string();
        assert!(error.contains("pve2 has config version 2, not 3"), "{error}");
    }

    #[test]
    fn quorum_is_required_unless_a_single_node_admits_its_first_joiners() {
        let fake = member();
        fake.machine().online = Some(["pve1".to_owned()].into());
        // No other node has ever been a member.
        assert_eq!(wait(&fake).unwrap(), 3);
        fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "of a member");
        let error = wait(&fake).unwrap_err().to_string();
        assert!(error.contains("there is no quorum"), "{error}");
        let text = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let mut conf = formats::corosync_conf::CorosyncConf::parse(&text).unwrap();
        conf.remove_node("pve3");
        let two_node_member = Fake::member("pve1", "10.88.0.11", &conf.render());
        two_node_member.machine().online = Some(["pve1".to_owned()].into());
        assert_eq!(wait(&two_node_member).unwrap(), 3);
    }
}
