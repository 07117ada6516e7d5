//! Runs the documentation as a reader would: every inventory and every `ansible-playbook` command in the README and
//! `docs/`. The commands use an installed package, a separate directory, and only the variables that the page
//! specifies. A unit test fails if a documented command is not run by any scenario.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::ha::{CREATE_CONTAINER, DEFINE_STORAGES, INSTALL_SENDMAIL_STUB};
use crate::acceptance::monitoring::{HOST_PACKAGES, RECEIVER_SCRIPT};
use crate::acceptance::preparation::recommended_commands::NODE_PACKAGES;
use crate::independent_check;
use crate::lab::{LINKS, Node};
use xtask::newcomer::{Newcomer, inventories, readme_commands};
use xtask::package;
use xtask::tree;

pub(crate) const TUTORIAL: &str = "docs/tutorial.md";

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "docs",
        description: "every documented inventory works, and the README's commands form a cluster without any additions",
        run: first_steps,
    },
    Scenario {
        name: "docs-daily",
        description: "the documented commands for a running cluster, for HA and for removing nodes work as written",
        run: daily_operations,
    },
];

/// A command as the documentation shows it, and a function that sets up the preconditions that its page assumes.
struct DocumentedCommand {
    command: &'static str,
    prepare: fn(&Reader<'_, '_>) -> Result<()>,
}

const fn documented_command(command: &'static str) -> DocumentedCommand {
    DocumentedCommand { command, prepare: |_| Ok(()) }
}

/// Commands for fresh nodes, with the inventory from `docs/install-on-bare-metal.md`.
const PROVISIONING: &[DocumentedCommand] = &[
    documented_command("ansible-playbook -i hosts.ini sddc.pve.provision -e pve_reinstall=node1 --check"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.provision"),
];

/// Commands that form a cluster, with the inventory that `sddc.pve.inventory` writes.
const FORMING: &[DocumentedCommand] = &[
    documented_command("ansible-playbook -i hosts.ini sddc.pve.site --check --diff"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.site"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.check"),
];

/// Commands for the running cluster, ordered so that the preconditions of each are met.
const DAILY: &[DocumentedCommand] = &[
    documented_command("ansible-playbook -i hosts.ini sddc.pve.check -e pve_check_stable_for=30"),
    documented_command(
        "ansible-playbook -i hosts.ini sddc.pve.report -e pve_report_probe=true -e pve_report_file=/srv/reports/today.html",
    ),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.recover"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.recover -e pve_recover=apply"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.trust"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.token"),
    documented_command(
        "ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=issue -e pve_token_node=node4 -e pve_token_ttl=3600",
    ),
    documented_command(
        "ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=rotate -e pve_token_id=k3x9mqp2ab",
    ),
    documented_command(
        "ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=revoke -e pve_token_id=k3x9mqp2ab",
    ),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.token -e pve_token=prune"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.site -e pve_join_method=ticket"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.cluster_admin"),
    documented_command(
        "ansible-playbook -i hosts.ini sddc.pve.site -e pve_join_method=ssh -e pve_join_ssh_user=clusteradmin",
    ),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.cluster_admin -e pve_admin_state=absent"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.audit"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.qdevice"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.qdevice -e pve_qdevice_state=absent"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.maintenance -e pve_maintenance=node3"),
    documented_command(
        "ansible-playbook -i hosts.ini sddc.pve.maintenance -e pve_maintenance=node3 -e pve_maintenance_state=absent",
    ),
    DocumentedCommand {
        command: "ansible-playbook -i hosts.ini sddc.pve.update --check",
        // Provide package sources that the nodes can reach.
        prepare: |reader| reader.ctx.lab.provide_packages(&reader.nodes, &NODE_PACKAGES),
    },
    documented_command("ansible-playbook -i hosts.ini sddc.pve.update"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.upgrade --check"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.upgrade"),
    DocumentedCommand {
        command: "ansible-playbook -i hosts.ini sddc.pve.monitoring -e pve_monitoring_mail=admin@example.org \
                -e pve_monitoring_smarthost=mail.example.org:25",
        prepare: |reader| reader.provide_mail_server(),
    },
];

/// Commands that change the running cluster and finally reset it.
const CHANGES: &[DocumentedCommand] = &[
    documented_command("ansible-playbook -i hosts.ini sddc.pve.rejoin -e pve_rejoin=node4"),
    documented_command("ansible-playbook -i hosts.ini sddc.pve.remove -e pve_remove=node4"),
    DocumentedCommand {
        command: "ansible-playbook -i hosts.ini sddc.pve.ha --check --diff",
        prepare: |reader| {
            // The procedure for retiring a node instructs the reader to do this.
            reader.user.run(&format!("sed -i '/^{}$/d' hosts.ini", reader.nodes[3]))?;
            reader.ctx.sh(reader.nodes[0], DEFINE_STORAGES)?;
            reader.ctx.sh(reader.nodes[0], CREATE_CONTAINER)?;
            let create_vm = "printf 'memory: 64\\nscsi0: shared:100/a.qcow2\\n' >/etc/pve/nodes/pve2/qemu-server/100.conf";
            reader.ctx.sh(reader.nodes[0], create_vm)?;
            reader.nodes.iter().try_for_each(|node| reader.ctx.sh(*node, INSTALL_SENDMAIL_STUB).map(drop))
        },
    },
    documented_command("ansible-playbook -i hosts.ini sddc.pve.ha"),
    documented_command(
        r#"ansible-playbook -i hosts.ini sddc.pve.ha -e '{"pve_ha_resources": ["vm:100", "ct:101"]}'"#,
    ),
    DocumentedCommand {
        command: "ansible-playbook -i hosts.ini sddc.pve.reset -e pve_reset_confirm=sddc-cluster",
        prepare: |reader| {
            reader.write_file(
                "group_vars/proxmox_nodes.yml",
                "pve_ha_disarm: true\npve_reset_guests: [100, 101]\n",
            )
        },
    },
];

/// Commands that need more preparation, each with the scenario that runs it.
#[cfg(test)]
const RUN_BY_OTHER_SCENARIOS: &[(&str, &str)] = &[
    ("ansible-playbook -i hosts.ini sddc.pve.ceph --check", "ceph"),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph", "ceph"),
    (
        "ansible-playbook -i hosts.ini sddc.pve.reset --limit node2 -e pve_reset_confirm=prod",
        "separate-clusters",
    ),
    ("ansible-playbook -i hosts.ini sddc.pve.zfs --check", "zfs"),
    ("ansible-playbook -i hosts.ini sddc.pve.zfs", "zfs"),
    (
        "ansible-playbook -i hosts.ini sddc.pve.zfs --check -e pve_zfs_replace=node1:ata-Maker_Disk_S2",
        "zfs-replace",
    ),
    (
        "ansible-playbook -i hosts.ini sddc.pve.zfs -e pve_zfs_replace=node1:ata-Maker_Disk_S2 -e \
         pve_zfs_new_disk=/dev/disk/by-id/ata-Maker_Disk_S4",
        "zfs-replace",
    ),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_replace=3", "ceph-faults"),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_drain=osd.3", "ceph-killed"),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_drain=node4", "ceph-leaves"),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_destroy=ID", "ceph-killed"),
    ("ansible-playbook -i hosts.ini sddc.pve.upgrade -e pve_upgrade_ceph=tentacle --check", "ceph-next"),
    ("ansible-playbook -i hosts.ini sddc.pve.upgrade -e pve_upgrade_ceph=tentacle", "ceph-next"),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_keys=daemons", "ceph-next"),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_keys=clients", "ceph-next"),
    ("ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_keys=clients-refreshed", "ceph-next"),
    ("ansible-playbook sddc.pve.inventory", "packages"),
    ("ansible-playbook sddc.pve.inventory -e pve_from=10.10.1.21", "links"),
    ("ansible-playbook -i hosts.ini sddc.pve.links --check --diff", "links"),
    ("ansible-playbook -i hosts.ini sddc.pve.links", "links"),
    ("ansible-playbook -i hosts.ini sddc.pve.readdress --check --diff", "playbooks-pair"),
    ("ansible-playbook -i hosts.ini sddc.pve.readdress", "monitoring-follows"),
    ("ansible-playbook -i hosts.ini sddc.pve.rename --check --diff", "playbooks-pair"),
    ("ansible-playbook -i hosts.ini sddc.pve.rename", "monitoring-follows"),
    (
        "ansible-playbook -i hosts.ini sddc.pve.site -e pve_join_with_guests=node2,node3 --check --diff",
        "with-guests",
    ),
    ("ansible-playbook -i hosts.ini sddc.pve.site -e pve_join_with_guests=node2,node3", "with-guests"),
    ("ansible-playbook -i hosts.ini sddc.pve.backup", "restore"),
    ("ansible-playbook -i hosts.ini sddc.pve.restore -e pve_archive=FILE", "restore"),
    ("ansible-playbook -i hosts.ini sddc.pve.restore -e pve_archive=FILE --check", "restore"),
    ("ansible-playbook -i hosts.ini sddc.pve.restore -e pve_archive=FILE -e pve_restore_only=101", "restore"),
    ("ansible-playbook -i hosts.ini sddc.pve.reinstate -e pve_reinstate=node3", "reinstate"),
    (
        "ansible-playbook -i hosts.ini sddc.pve.recover -e pve_recover=apply -e pve_gone=node2,node3",
        "quorum-lost",
    ),
    ("ansible-playbook -i hosts.ini sddc.pve.shutdown", "cold-start"),
    ("ansible-playbook -i hosts.ini sddc.pve.shutdown -e pve_shutdown_prepare=true", "cold-start"),
    ("ansible-playbook -i hosts.ini sddc.pve.start", "cold-start"),
    ("ansible-playbook sddc.pve.lab", "own-lab"),
    ("ansible-playbook -i lab.ini sddc.pve.check", "own-lab"),
    ("ansible-playbook sddc.pve.lab -e pve_lab_state=absent", "own-lab"),
    ("ansible-playbook sddc.pve.scenario", "own-role"),
    (
        "ansible-playbook sddc.pve.library -e pve_modules=pve_preflight,pve_cluster_create,pve_cluster_join,pve_cluster_validate -e pve_library=roles/mine/library",
        "packages",
    ),
    ("ansible-playbook -i hosts.ini playbooks/site.yml", "every scenario"),
    ("ansible-playbook -i hosts.ini sddc.pve.deploy --check --diff", "debian"),
    ("ansible-playbook -i hosts.ini sddc.pve.deploy", "debian"),
    ("ansible-playbook -i hosts.ini sddc.pve.network --check --diff", "network"),
    ("ansible-playbook -i hosts.ini sddc.pve.network", "network"),
    ("ansible-playbook -i hosts.ini sddc.pve.access", "day-after"),
    ("ansible-playbook -i hosts.ini sddc.pve.access -e pve_access_rotate=ansible", "day-after"),
    ("ansible-playbook -i hosts.ini sddc.pve.access -e pve_access_revoke=ansible", "day-after"),
    ("ansible-playbook -i hosts.ini sddc.pve.datacenter", "day-after"),
    ("ansible-playbook -i hosts.ini sddc.pve.provision -e pve_reinstall=node1", "provision"),
    ("ansible-playbook -i hosts.ini sddc.pve.provision -e pve_reinstall=node1,node2,node3", "provision"),
];

/// The first table of `docs/troubleshooting.md`: each symptom, its command, and the scenarios that cause exactly this problem
/// and run the command.
#[cfg(test)]
const TROUBLESHOOTING_ROWS: &[(&str, &str, &[&str])] = &[
    (
        "A node is missing, permanently lost or reinstalled",
        "ansible-playbook -i hosts.ini sddc.pve.check",
        &["health"],
    ),
    (
        "There is no quorum, and `/etc/pve` is read-only on every node",
        "ansible-playbook -i hosts.ini sddc.pve.recover",
        &["recover", "stuck-members"],
    ),
    (
        "A node is running but has dropped out of the cluster, and its `/etc/pve` is read-only",
        "ansible-playbook -i hosts.ini sddc.pve.recover -e pve_recover=apply",
        &["recover", "member-absent"],
    ),
    ("Somebody ran `pvecm expected`", "ansible-playbook -i hosts.ini sddc.pve.check", &["report"]),
    (
        "Nodes that should be in one cluster each show a cluster of their own",
        "ansible-playbook -i hosts.ini sddc.pve.recover",
        &["separate-clusters"],
    ),
    (
        "A guest does not start on one node, or a scheduled job does not run",
        "ansible-playbook -i hosts.ini sddc.pve.check",
        &["report"],
    ),
    (
        "The HA guests of a failed node stay in the `freeze` state",
        "ansible-playbook -i hosts.ini sddc.pve.check",
        &["ha-frozen"],
    ),
    (
        "A join failed or was interrupted",
        "ansible-playbook -i hosts.ini sddc.pve.site",
        &["full-disk", "join-killed", "join-power-lost"],
    ),
    (
        "The cluster lists a node that never joined",
        "ansible-playbook -i hosts.ini sddc.pve.recover -e pve_recover=apply",
        &["recover"],
    ),
    ("Any other run was interrupted", "Run the same command again", &["remove", "ceph-killed"]),
    (
        "Your SSH key is rejected by a node that was joined manually",
        "ansible-playbook -i hosts.ini sddc.pve.recover",
        &["stuck-members"],
    ),
    ("You are locked out after `site` changed the firewall", "None: wait two minutes", &["firewall-undone"]),
    ("Ceph is not healthy", "ansible-playbook -i hosts.ini sddc.pve.check", &["ceph-faults"]),
    (
        "Ceph shows `HEALTH_ERR` with `AUTH_INSECURE_…`",
        "ansible-playbook -i hosts.ini sddc.pve.ceph -e pve_ceph_keys=daemons",
        &["ceph-next"],
    ),
    ("A disk has failed", "ansible-playbook -i hosts.ini sddc.pve.check", &["ceph-faults", "zfs-replace"]),
    ("Replication fails", "ansible-playbook -i hosts.ini sddc.pve.check", &["guests"]),
    ("An update stopped partway through", "ansible-playbook -i hosts.ini sddc.pve.update", &["update"]),
    ("An upgrade stopped partway through", "ansible-playbook -i hosts.ini sddc.pve.upgrade", &["major"]),
    (
        "A node is still in maintenance mode",
        "ansible-playbook -i hosts.ini sddc.pve.maintenance -e pve_maintenance=node3 -e pve_maintenance_state=absent",
        &["maintenance"],
    ),
    (
        "A certificate has expired, or nodes reject each other's host keys",
        "ansible-playbook -i hosts.ini sddc.pve.trust",
        &["trust"],
    ),
    (
        "So many nodes are permanently lost that the others have no quorum",
        "ansible-playbook -i hosts.ini sddc.pve.recover -e pve_recover=apply -e pve_gone=node2,node3",
        &["quorum-lost"],
    ),
    (
        "All nodes are lost",
        "ansible-playbook -i hosts.ini sddc.pve.restore -e pve_archive=FILE",
        &["restore"],
    ),
    (
        "A guest configuration, a storage definition or a file was deleted",
        "ansible-playbook -i hosts.ini sddc.pve.restore -e pve_archive=FILE -e pve_restore_only=101",
        &["restore"],
    ),
    (
        "Guests do not start after a shutdown or a restore",
        "ansible-playbook -i hosts.ini sddc.pve.start",
        &["cold-start", "restore"],
    ),
    ("The quorum device does not vote", "ansible-playbook -i hosts.ini sddc.pve.qdevice", &["qdevice"]),
];

/// A simulated user who follows the documentation.
pub(crate) struct Reader<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    pub user: Newcomer,
    pub nodes: Vec<Node>,
    /// An additional host outside the cluster.
    pub host: Node,
}

impl<'s, 'a> Reader<'s, 'a> {
    /// Sets up a reader with `count` fresh nodes and one additional host.
    pub fn new(ctx: &'s ScenarioContext<'a>, count: u8) -> Result<Reader<'s, 'a>> {
        let mut nodes = ctx.fresh(count + 1)?;
        let packages = package::package(ctx.project, &ctx.dir().join("packages"))?;
        let mut user = Newcomer::new("reader", false)?;
        let wheel = packages.wheel.file_name().context("the path of the wheel has no file name")?;
        fs::copy(&packages.wheel, user.home().join(wheel))?;
        for line in readme_commands(ctx.project, "pip install ./")? {
            user.run(&line)?;
        }
        let config = ctx.ssh_config(user.home())?;
        user.set_env("ANSIBLE_SSH_COMMON_ARGS", format!("-F {}", config.display()));
        let host = nodes.pop().context("the lab has no nodes")?;
        Ok(Reader { ctx, user, nodes, host })
    }

    /// Replaces the example names and addresses of a page with those of the lab, as a reader would.
    fn adapt(&self, text: &str) -> Result<String> {
        let mut text = text.to_owned();
        for (number, node) in self.nodes.iter().enumerate().map(|(index, node)| (index + 1, node)) {
            text = text.replace(&format!("node{number}"), &node.name());
            for link in LINKS {
                text = text.replace(&format!("10.10.{}.2{number}", link.0 + 1), &node.address(link));
            }
        }
        for address in ["10.10.1.10", "10.10.1.30", "10.10.1.31"] {
            text = text.replace(address, &self.host.address(LINKS[0]));
        }
        let key = self.ctx.lab.public_key()?;
        Ok(text
            .replace("10.10.1.0/24", &LINKS[0].subnet())
            .replace("10.10.1.1", &LINKS[0].gateway())
            .replace("ssh-ed25519 AAAA… me", &format!("ssh-ed25519 {}", key.trim()))
            .replace("mail.example.org:25", "127.0.0.1:25")
            .replace("/srv/reports", &self.user.home().display().to_string()))
    }

    pub fn write_file(&self, name: &str, text: &str) -> Result<()> {
        let path = self.user.home().join(name);
        fs::create_dir_all(path.parent().unwrap_or(&path))?;
        fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))
    }

    /// Provides the additional host with a mail server, a chat receiver and the Prometheus packages.
    pub fn provide_mail_server(&self) -> Result<()> {
        self.ctx.lab.provide_packages(&[self.host], &HOST_PACKAGES)?;
        self.ctx.lab.write(self.host, "/root/receiver.py", RECEIVER_SCRIPT)?;
        self.ctx.sh(self.host, "systemd-run --quiet --unit receiver python3 /root/receiver.py").map(drop)
    }

    /// Generates the inventory with the collection, and uncomments the groups for hosts outside the cluster.
    fn generate_inventory(&self) -> Result<()> {
        for line in readme_commands(self.ctx.project, "ansible-playbook sddc.pve.inventory")? {
            self.user.run(&line)?;
        }
        let generated = fs::read_to_string(self.user.home().join("hosts.ini")).context("hosts.ini")?;
        let mut text = String::new();
        for line in generated.lines() {
            let prefixes = ["; [qnetd]", "; qnetd1 ", "; [monitoring]", "; monitor1 "];
            let should_uncomment = prefixes.iter().any(|prefix| line.starts_with(prefix));
            text += &format!("{}\n", if should_uncomment { &line[2..] } else { line });
            if line == "node3" {
                let extra_numbers = 4..=self.nodes.len();
                text.extend(extra_numbers.map(|number| format!("node{number}\n")));
            }
        }
        self.write_file("hosts.ini", &self.adapt(&text)?)
    }

    /// Runs the commands. The example token ID is replaced with the real one, which is looked up as the page describes.
    fn run_commands(&self, entries: &[DocumentedCommand]) -> Result<()> {
        for entry in entries {
            (entry.prepare)(self).with_context(|| format!("cannot prepare for {}", entry.command))?;
            let mut command = self.adapt(entry.command)?;
            if command.contains("k3x9mqp2ab") {
                let print_token_ids = "sed -n 's/.* sddc-pve-token-//p' /etc/pve/priv/authorized_keys";
                command = command.replace("k3x9mqp2ab", self.ctx.sh(self.nodes[0], print_token_ids)?.trim());
            }
            let start = std::time::Instant::now();
            let output = self.user.run(&command)?;
            fs::write(self.ctx.dir().join("last.log"), output)?;
            println!("  {:5.1} s  {}", start.elapsed().as_secs_f64(), entry.command);
        }
        Ok(())
    }
}

/// Follows a reader's first steps.
fn first_steps(ctx: &ScenarioContext<'_>) -> Result<()> {
    let reader = Reader::new(ctx, 3)?;
    let page = fs::read_to_string(ctx.project.path("docs/install-on-bare-metal.md"))?;
    let documented =
        inventories(&page).pop().context("docs/install-on-bare-metal.md does not contain an inventory")?;
    reader.write_file("hosts.ini", &reader.adapt(&documented)?)?;
    reader.write_file("group_vars/all.yml", "vault_root_password: From the vault\n")?;
    reader.run_commands(PROVISIONING)?;
    fs::remove_file(reader.user.home().join("hosts.ini"))?;
    fs::remove_dir_all(reader.user.home().join("group_vars"))?;
    reader.generate_inventory()?;
    reader.run_commands(FORMING)?;
    independent_check::await_healthy(&ctx.lab, &reader.nodes, 1)?;
    // All other documented inventories of three nodes must describe the same cluster.
    for page in pages(ctx.project.root())? {
        for documented in
            inventories(&page).iter().filter(|text| text.contains("node3") && !text.contains("pve_install_"))
        {
            reader.write_file("hosts.ini", &reader.adapt(documented)?)?;
            let output = reader.user.run("ansible-playbook -i hosts.ini sddc.pve.site --check")?;
            ensure!(!output.contains("\nchanged: ["), "{documented} describes a different cluster: {output}");
        }
    }
    Ok(())
}

/// A reader forms a four-node cluster, operates it, and resets it.
fn daily_operations(ctx: &ScenarioContext<'_>) -> Result<()> {
    let reader = Reader::new(ctx, 4)?;
    reader.generate_inventory()?;
    reader.run_commands(&FORMING[1..])?;
    reader.run_commands(DAILY)?;
    reader.run_commands(CHANGES)?;
    let leftovers = ctx.sh(reader.nodes[0], "ls /etc/corosync/corosync.conf 2>/dev/null; true")?;
    ensure_eq("corosync.conf after the reset", &String::new(), &leftovers)
}

/// Returns the text of the user documentation, except for the tutorial, which has its own scenario.
fn pages(root: &Path) -> Result<Vec<String>> {
    let mut paths = vec![root.join("README.md")];
    paths.extend(tree::list(&root.join("docs"))?);
    paths.retain(|path| {
        path.extension().is_some_and(|extension| extension == "md") && !path.ends_with(TUTORIAL)
    });
    paths.iter().map(|path| fs::read_to_string(path).with_context(|| path.display().to_string())).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::PathBuf;

    use xtask::newcomer::commands;

    use super::*;
    use crate::acceptance::docs::procedure;

    fn root() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
    }

    #[test]
    fn every_documented_command_is_run_by_a_scenario() {
        let pages = pages(&root()).unwrap();
        let in_blocks = pages.iter().flat_map(|page| commands(page, "ansible-playbook "));
        let in_troubleshooting = TROUBLESHOOTING_ROWS.iter().map(|(_, command, _)| (*command).to_owned());
        let in_troubleshooting =
            in_troubleshooting.filter(|command| command.starts_with("ansible-playbook "));
        let documented: BTreeSet<String> = in_blocks.chain(in_troubleshooting).collect();
        let covered = [PROVISIONING, FORMING, DAILY, CHANGES]
            .into_iter()
            .flatten()
            .map(|entry| entry.command.to_owned());
        let covered = covered.chain(RUN_BY_OTHER_SCENARIOS.iter().map(|(command, _)| (*command).to_owned()));
        let followed = procedure::PAGES.map(|page| procedure::read(&root(), page).unwrap());
        let followed = followed.into_iter().flatten().map(|step| step.command);
        let covered: BTreeSet<String> = covered.chain(followed).collect();
        let missing: Vec<_> = documented.difference(&covered).collect();
        assert!(missing.is_empty(), "no scenario runs these documented commands: {missing:#?}");
        let undocumented: Vec<_> = covered.difference(&documented).collect();
        assert!(undocumented.is_empty(), "these commands are not in the documentation: {undocumented:#?}");
    }

    #[test]
    fn every_troubleshooting_row_is_covered_by_a_scenario() {
        let page = fs::read_to_string(root().join("docs/troubleshooting.md")).unwrap();
        let table = page.split("\n\n").find(|block| block.starts_with("| Symptom |")).unwrap();
        let rows = table.lines().skip(2).map(|row| {
            let mut cells = row.trim_start_matches("| ").split(" | ");
            (cells.next().unwrap(), cells.next().unwrap().trim_matches('`'))
        });
        let covered: Vec<_> =
            TROUBLESHOOTING_ROWS.iter().map(|(symptom, command, _)| (*symptom, *command)).collect();
        assert_eq!(rows.collect::<Vec<_>>(), covered);
        for name in TROUBLESHOOTING_ROWS.iter().flat_map(|(.., names)| *names) {
            assert!(
                crate::acceptance::scenarios().any(|scenario| scenario.name == *name),
                "there is no scenario {name:?}"
            );
        }
    }

    #[test]
    fn table_of_tests_has_one_row_for_each_playbook() {
        let page = fs::read_to_string(root().join("docs/tested.md")).unwrap();
        let table = page.split("\n\n").find(|block| block.starts_with("| Playbook |")).unwrap();
        let first_cells = table.lines().map(|row| row.split('|').nth(1).unwrap());
        let mut listed: Vec<_> = first_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
        listed.sort_unstable();
        let files = fs::read_dir(root().join("playbooks")).unwrap().map(|entry| entry.unwrap().file_name());
        let playbooks: BTreeSet<String> =
            files.filter_map(|name| Some(name.to_str()?.strip_suffix(".yml")?.to_owned())).collect();
        // The other playbooks import `nodes`.
        assert_eq!(listed, playbooks.iter().filter(|name| *name != "nodes").collect::<Vec<_>>());
    }

    #[test]
    fn second_link_in_the_readme_is_the_troubleshooting_page() {
        let readme = fs::read_to_string(root().join("README.md")).unwrap();
        assert!(readme.split("](").nth(2).unwrap().starts_with("docs/troubleshooting.md)"));
    }
}
