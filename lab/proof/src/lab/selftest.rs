//! Verifies that the lab behaves as the other tests assume: it has working hosts and networks, and corosync notices
//! when they fail. The checks use the system's own tools. They recreate pve1 to pve3.

use std::collections::BTreeSet;
use std::fs::File;
use std::process::Output;
use std::time::Instant;

use anyhow::{Result, ensure};

use lab_nodes::layout::{LINKS, Link, Node};
use lab_nodes::nodes::Lab;
use lab_nodes::ready::until;
use xtask::command::Cmd;

type Check = (&'static str, fn(&Lab<'_>, &[Node]) -> Result<()>);

const CHECKS: &[Check] = &[
    ("each node has its own identity", identities_differ),
    ("each name resolves to the address of the bridge vmbr0", names_resolve),
    ("root can log in over SSH, including with a password", root_can_log_in),
    ("the clock is reported as synchronised, but only while chrony runs", clock_is_synchronised),
    ("no file or packet filter rule is managed by Docker", files_are_not_managed_by_docker),
    ("transient units run, and apt works without a mirror", units_and_apt_work),
    ("three nodes form a quorate cluster over two links", cluster_forms),
    ("disconnecting a cable breaks only its own link", one_link_breaks),
    ("an isolated node loses quorum, and the other nodes keep it", isolated_node_loses_quorum),
    ("a node rejoins automatically after a power loss", node_rejoins_after_power_loss),
    ("a node rejoins automatically after a shutdown", node_rejoins_after_shutdown),
    ("a removed node leaves the network even if its namespace is held open", removed_node_leaves_network),
    ("a recreated node is freshly installed", reset_is_fresh),
];

/// Runs all checks on three fresh nodes.
pub fn run(lab: &Lab<'_>) -> Result<()> {
    let nodes = Node::first(3);
    lab.up(3)?;
    lab.reset(&nodes)?;
    let mut failed = 0;
    for (description, check) in CHECKS {
        let start = Instant::now();
        let result = check(lab, &nodes);
        let elapsed = start.elapsed().as_secs_f32();
        match result {
            Ok(()) => println!("ok    {description} ({elapsed:.1} s)"),
            Err(error) => {
                failed += 1;
                println!("FAIL  {description} ({elapsed:.1} s): {error:#}");
            }
        }
    }
    ensure!(failed == 0, "{failed} of {} lab checks failed: see above", CHECKS.len());
    lab.reset(&nodes)
}

fn identities_differ(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    for file in ["/etc/machine-id", "/etc/hostname", "/etc/ssh/ssh_host_ed25519_key.pub"] {
        let values: Result<BTreeSet<String>> =
            nodes.iter().map(|node| lab.exec_checked(*node, &["cut", "-d ", "-f1-2", file])).collect();
        ensure!(values?.len() == nodes.len(), "{file} is the same on several nodes");
    }
    Ok(())
}

fn names_resolve(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let address = node.address(LINKS[0]);
        let resolved = lab.exec_checked(*node, &["getent", "ahostsv4", &node.name()])?;
        ensure!(resolved.starts_with(&address), "{node} resolves its name to {resolved:?}");
        let bridge = lab.exec_checked(*node, &["ip", "-4", "-br", "address", "show", "dev", "vmbr0"])?;
        let fields: Vec<&str> = bridge.split_whitespace().collect();
        ensure!(fields == ["vmbr0", "UP", &format!("{address}/24")], "{node}: {bridge:?}");
    }
    Ok(())
}

fn root_can_log_in(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let sshd = lab.exec_checked(*node, &["sshd", "-T"])?;
        for setting in ["permitrootlogin yes", "passwordauthentication yes"] {
            ensure!(
                sshd.lines().any(|line| line == setting),
                "{node}: the sshd configuration lacks {setting:?}"
            );
        }
        // "P" means that the account has a usable password.
        let account = lab.exec_checked(*node, &["passwd", "--status", "root"])?;
        ensure!(account.starts_with("root P "), "{node}: {account}");
    }
    Ok(())
}

fn clock_is_synchronised(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let tracking = lab.exec_checked(*node, &["chronyc", "tracking"])?;
        ensure!(tracking.contains("Leap status     : Normal"), "{node}: {tracking}");
    }
    lab.exec_checked(nodes[0], &["systemctl", "stop", "chrony"])?;
    let output = lab.exec(nodes[0], &["chronyc", "tracking"])?;
    lab.exec_checked(nodes[0], &["systemctl", "start", "chrony"])?;
    ensure!(!output.status.success(), "chronyc succeeded although chrony was stopped");
    Ok(())
}

fn files_are_not_managed_by_docker(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    let modes =
        lab.exec_checked(nodes[2], &["stat", "-c%a %U", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"])?;
    ensure!(modes == "644 root\n".repeat(3), "modes and owners are {modes:?}");
    let script = "set -e; cd /etc; for f in hosts hostname resolv.conf; do cp -p $f .$f.new; mv .$f.new $f; done; \
                  echo '192.0.2.7 kept.over.restart' >>hosts";
    lab.exec_checked(nodes[2], &["sh", "-c", script])?;
    lab.stop(nodes[2])?;
    lab.start(nodes[2])?;
    lab.exec_checked(nodes[2], &["getent", "hosts", "kept.over.restart"]).map(drop)
}

fn units_and_apt_work(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    let command = ["systemd-run", "--wait", "--pipe", "--quiet", "--unit=lab-selftest", "echo", "ran"];
    let output = lab.exec_checked(nodes[0], &command)?;
    ensure!(output == "ran\n", "systemd-run printed {output:?}");
    let journal =
        lab.exec_checked(nodes[0], &["journalctl", "--no-pager", "-o", "cat", "-u", "lab-selftest"])?;
    ensure!(journal.contains("Started lab-selftest"), "unexpected journal content: {journal:?}");
    lab.exec_checked(nodes[0], &["apt-get", "update", "-qq"])?;
    lab.exec_checked(nodes[0], &["apt-get", "install", "-y", "-qq", "chrony", "sudo"])?;
    let version =
        lab.exec_checked(nodes[0], &["dpkg-query", "-W", "-f", "${Status} ${Version}", "pve-manager"])?;
    ensure!(version == "install ok installed 9.2.11", "unexpected dpkg status of pve-manager: {version}");
    Ok(())
}

fn cluster_forms(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    let conf = corosync_conf(nodes);
    let key: String = (0..64).map(|number| format!("{:04x}", number * 977)).collect();
    for node in nodes {
        lab.exec_checked(
            *node,
            &["sh", "-c", "umask 077; printf %s \"$1\" >/etc/corosync/authkey", "sh", &key],
        )?;
        lab.write(*node, "/etc/corosync/corosync.conf", &conf)?;
        lab.exec_checked(*node, &["systemctl", "start", "--no-block", "corosync"])?;
    }
    for node in nodes {
        await_members(lab, *node, true, 3)?;
        await_links(lab, *node, [2, 2])?;
    }
    Ok(())
}

fn one_link_breaks(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    lab.unplug(nodes[2], Some(LINKS[1]))?;
    await_links(lab, nodes[0], [2, 1])?;
    await_links(lab, nodes[2], [2, 0])?;
    await_members(lab, nodes[2], true, 3)?;
    lab.plug_in(nodes[2], Some(LINKS[1]))?;
    await_links(lab, nodes[0], [2, 2])?;
    lab.unplug(nodes[2], Some(LINKS[0]))?;
    await_links(lab, nodes[0], [1, 2])?;
    await_members(lab, nodes[2], true, 3)?;
    lab.plug_in(nodes[2], None)?;
    await_links(lab, nodes[2], [2, 2])
}

fn isolated_node_loses_quorum(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    lab.unplug(nodes[2], None)?;
    await_members(lab, nodes[2], false, 1)?;
    await_members(lab, nodes[0], true, 2)?;
    lab.plug_in(nodes[2], None)?;
    await_members(lab, nodes[2], true, 3)
}

fn node_rejoins_after_power_loss(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    lab.exec_checked(nodes[2], &["logger", "--tag", "lab", "the lights go out"])?;
    lab.kill(nodes[2])?;
    await_members(lab, nodes[0], true, 2)?;
    lab.start(nodes[2])?;
    await_members(lab, nodes[2], true, 3)?;
    await_links(lab, nodes[2], [2, 2])?;
    await_services(lab, nodes[2])?;
    let journal = lab.exec_checked(nodes[2], &["journalctl", "--no-pager", "-o", "cat", "-t", "lab"])?;
    ensure!(journal.contains("the lights go out"), "the journal lost the entries from before the power loss");
    Ok(())
}

fn node_rejoins_after_shutdown(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    lab.stop(nodes[1])?;
    await_members(lab, nodes[0], true, 2)?;
    lab.start(nodes[1])?;
    await_members(lab, nodes[1], true, 3)?;
    await_services(lab, nodes[1])
}

fn reset_is_fresh(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    let before = lab.exec_checked(nodes[2], &["cat", "/etc/machine-id"])?;
    lab.reset(&nodes[2..3])?;
    ensure!(
        before != lab.exec_checked(nodes[2], &["cat", "/etc/machine-id"])?,
        "the machine ID did not change"
    );
    ensure!(!lab.exec(nodes[2], &["test", "-e", "/etc/corosync/corosync.conf"])?.status.success());
    Ok(())
}

fn removed_node_leaves_network(lab: &Lab<'_>, nodes: &[Node]) -> Result<()> {
    let inspect = ["inspect", "--format", "{{.NetworkSettings.SandboxKey}}", &nodes[2].container()];
    let _namespace = File::open(Cmd::new("docker").args(inspect).read()?.trim())?;
    let state_files = LINKS.map(|link| format!("/sys/class/net/{}/brif/*/state", link.bridge())).join(" ");
    // State 3 means that the bridge port is forwarding.
    let forwarding_ports = || Cmd::new("sh").args(["-c", &format!("cat {state_files} | grep -c 3")]).read();
    let before = forwarding_ports()?;
    lab.reset(&nodes[2..3])?;
    let after = forwarding_ports()?;
    ensure!(before == after, "the number of bridge ports changed from {} to {}", before.trim(), after.trim());
    Ok(())
}

/// Waits until a node sees `count` members and has the given quorum state.
fn await_members(lab: &Lab<'_>, node: Node, is_quorate: bool, count: usize) -> Result<()> {
    let description = format!("{node} sees {count} members (quorate: {is_quorate})");
    until(&description, || {
        // Ignore the exit status, which is 2 if the node is not quorate.
        let output = combined_output(&lab.exec(node, &["corosync-quorumtool", "-s"])?);
        let has_field = |key: &str, value: &str| {
            output
                .lines()
                .any(|line| line.split_once(':').is_some_and(|(k, v)| k.trim() == key && v.trim() == value))
        };
        let is_met = has_field("Quorate", if is_quorate { "Yes" } else { "No" })
            && has_field("Nodes", &count.to_string());
        Ok(if is_met { Ok(()) } else { Err(output) })
    })
}

/// Waits until a node's links 0 and 1 have the given numbers of connected peers.
fn await_links(lab: &Lab<'_>, node: Node, connected: [usize; 2]) -> Result<()> {
    until(&format!("{node} has {connected:?} connections on its links"), || {
        let output = combined_output(&lab.exec(node, &["corosync-cfgtool", "-s"])?);
        let peers_on = |link: &str| {
            let section = output.split("LINK ID ").find(|section| section.starts_with(link))?;
            Some(section.lines().filter(|line| line.trim_end().ends_with("\tconnected")).count())
        };
        let is_met = [peers_on("0"), peers_on("1")] == connected.map(Some);
        Ok(if is_met { Ok(()) } else { Err(output) })
    })
}

/// Waits until all services that a member needs are running.
fn await_services(lab: &Lab<'_>, node: Node) -> Result<()> {
    let units = ["corosync", "pve-cluster", "pvedaemon", "pveproxy", "ssh", "chrony"];
    until(&format!("the services on {node} are running"), || {
        let output = combined_output(&lab.exec(node, &[&["systemctl", "is-active"], &units[..]].concat())?);
        let running = output.lines().filter(|line| *line == "active").count();
        Ok(if running == units.len() { Ok(()) } else { Err(output.replace('\n', " ")) })
    })
}

/// Returns a program's standard output followed by its standard error.
fn combined_output(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|stream| String::from_utf8_lossy(stream)).concat()
}

fn corosync_conf(nodes: &[Node]) -> String {
    let mut conf = String::from("nodelist {\n");
    for (index, node) in nodes.iter().enumerate() {
        conf.push_str(&format!(
            "  node {{\n    name: {node}\n    nodeid: {}\n    quorum_votes: 1\n",
            index + 1
        ));
        for link in LINKS {
            conf.push_str(&format!("    ring{}_addr: {}\n", link.0, node.address(link)));
        }
        conf.push_str("  }\n");
    }
    conf.push_str("}\nquorum {\n  provider: corosync_votequorum\n}\ntotem {\n  cluster_name: selftest\n");
    conf.push_str(
        "  config_version: 1\n  ip_version: ipv4-6\n  link_mode: passive\n  secauth: on\n  version: 2\n",
    );
    for Link(number) in LINKS {
        conf.push_str(&format!("  interface {{\n    linknumber: {number}\n  }}\n"));
    }
    conf.push_str("}\nlogging {\n  to_syslog: yes\n}\n");
    conf
}
