//! A new corosync.conf on its way: it is written, and the corosync of every member must run with it.
//!
//! pmxcfs has them read it once, a second after the write, and only on the node that wrote it (pve-cluster
//! `src/pmxcfs/dcdb.c`). Where the file was not there yet, or the ring was about to change, nobody asks again: that
//! corosync keeps the older list, does not know a node that was admitted, and the two never form a ring.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{ConfNode, CorosyncConf, SHARED_CONF};
use formats::pmxcfs::certificate_path;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use observe::membership_state::MembershipState;
use tools::{cmapctl, quorumtool};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
const LOOK: Duration = Duration::from_millis(100);
/// What pmxcfs itself asks for comes a second after the write.
const ASK_AGAIN: Duration = Duration::from_secs(2);

/// Writes pmxcfs' corosync.conf with the next config version, unless it has a defect other than the `known` ones. The caller
/// holds PVE's lock on it.
pub(crate) fn write_next(node: &Node, mut conf: CorosyncConf, known: &[String]) -> anyhow::Result<()> {
    conf.increase_version();
    let new: Vec<String> = conf.problems().into_iter().filter(|found| !known.contains(found)).collect();
    ensure!(new.is_empty(), "corosync.conf would be wrong, and was not changed: {}", new.join("; "));
    node.write(SHARED_CONF, conf.render().as_bytes(), FileMode::Public).map(drop)
}

/// Has every corosync read the file again, and waits until all run with the config version of pmxcfs' file.
pub fn reload(node: &Node, deadline: Deadline) -> anyhow::Result<u64> {
    request_reload(node)?;
    wait_until_loaded(node, deadline)
}

/// Waits until every corosync runs with the config version of pmxcfs' file, and asks for it where one does not; returns it.
/// Without quorum that is not known of the others, but in a cluster of one whose first new nodes are listed and not up.
pub fn wait_until_loaded(node: &Node, deadline: Deadline) -> anyhow::Result<u64> {
    wait_until_loaded_for(node, &[], deadline)
}

/// The same, also without quorum where these listed nodes bring it by joining.
pub fn wait_until_loaded_for(node: &Node, joiners: &[String], deadline: Deadline) -> anyhow::Result<u64> {
    let asked = Cell::new(node.monotonic());
    deadline.wait(
        node,
        "corosync of every member to run with the new corosync.conf (see sddc.pve.recover)",
        LOOK,
        || {
            let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
            let version = conf.config_version().context("corosync.conf has no config_version")?;
            let quorum = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
            let is_member = |listed: &ConfNode| {
                quorum.members.contains(&listed.nodeid) || node.exists(&certificate_path(&listed.name))
            };
            let is_first_wave = quorum.members.len() == 1
                && (conf.nodes().len() == 2
                    || conf.nodes().iter().filter(|listed| is_member(listed)).count() == 1);
            let is_awaited = || {
                anyhow::Ok(!joiners.is_empty() && MembershipState::query(node, &conf)?.after_joining(joiners).is_quorate)
            };
            if !quorum.quorate && !is_first_wave && (quorum.members.is_empty() || !is_awaited()?) {
                return Ok(Progress::Pending("there is no quorum".to_owned()));
            }
            let versions = cmapctl::config_versions(node, TOOL_TIMEOUT)?;
            let name = |id: &u32| {
                let listed = conf.nodes().into_iter().find(|listed| listed.nodeid == *id);
                listed.map_or_else(|| format!("node id {id}"), |listed| listed.name)
            };
            let behind: Vec<String> = quorum
                .members
                .iter()
                .filter(|id| versions.get(*id) != Some(&version))
                .map(|id| match versions.get(id) {
                    Some(has) => format!("{} has config version {has}, not {version}", name(id)),
                    None => format!("{} shows no config version", name(id)),
                })
                .collect();
            if behind.is_empty() {
                return Ok(Progress::Done(version));
            }
            if node.monotonic().saturating_sub(asked.get()) >= ASK_AGAIN {
                asked.set(node.monotonic());
                // In a ring that changes nobody answers.
                if let Err(error) = request_reload(node) {
                    return Ok(Progress::Pending(format!("{}; {error:#}", behind.join(", "))));
                }
            }
            Ok(Progress::Pending(behind.join(", ")))
        },
    )
}

/// What comes of it is seen in the versions, not in its exit code.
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

    fn reloads(fake: &Fake) -> usize {
        fake.calls().iter().filter(|line| *line == "corosync-cfgtool -R").count()
    }

    #[test]
    fn who_has_it_is_not_asked_and_who_has_not_is_until_it_does() {
        let fake = member();
        assert_eq!((wait(&fake).unwrap(), reloads(&fake)), (3, 0));
        fake.machine().stale_config_versions.insert(2, 2);
        let asked = std::sync::atomic::AtomicU32::new(0);
        fake.on(move |_, cmd| {
            // The first is lost, as into a ring that changes.
            let is_first =
                cmd.args == ["-R"] && asked.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == 0;
            is_first.then(|| Ok(host::Output::default()))
        });
        assert_eq!((wait(&fake).unwrap(), reloads(&fake)), (3, 2));
    }

    #[test]
    fn a_ring_that_does_not_answer_is_asked_again() {
        let fake = member();
        fake.machine().stale_config_versions.insert(2, 2);
        let mut asked = 0;
        fake.on(move |_, cmd| {
            asked += u32::from(cmd.args == ["-R"]);
            let error =
                host::RunError::TimedOut { line: cmd.line(), timeout: TOOL_TIMEOUT, tail: String::new() };
            (cmd.args == ["-R"] && asked == 1).then_some(Err(error))
        });
        assert_eq!((wait(&fake).unwrap(), reloads(&fake)), (3, 2));
    }

    #[test]
    fn who_stays_behind_is_named() {
        let fake = member();
        fake.machine().stale_config_versions.insert(2, 2);
        fake.answer("corosync-cfgtool -R", 0, "Reloading corosync.conf...\nDone\n");
        let error = wait(&fake).unwrap_err().to_string();
        assert!(error.contains("pve2 has config version 2, not 3"), "{error}");
    }

    #[test]
    fn without_quorum_it_is_not_reported_but_of_one_that_admits_its_first_others() {
        let fake = member();
        fake.machine().online = Some(["pve1".to_owned()].into());
        // Nobody has been a member yet but this node.
        assert_eq!(wait(&fake).unwrap(), 3);
        fake.write("/etc/pve/nodes/pve2/pve-ssl.pem", "of a member");
        let error = wait(&fake).unwrap_err().to_string();
        assert!(error.contains("there is no quorum"), "{error}");
        let text = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let mut conf = formats::corosync_conf::CorosyncConf::parse(&text).unwrap();
        conf.remove_node("pve3");
        let second = Fake::member("pve1", "10.88.0.11", &conf.render());
        second.machine().online = Some(["pve1".to_owned()].into());
        assert_eq!(wait(&second).unwrap(), 3);
    }
}
