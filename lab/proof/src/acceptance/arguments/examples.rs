//! Runs the examples of every public module as `ansible-doc` shows them, and verifies their effect on the nodes. Only
//! the reader's own input is supplied: names, addresses, paths and passwords.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::backup::disaster_recovery;
use crate::acceptance::context::{PASSWORD, ScenarioContext};
use crate::acceptance::datacenter::initial_setup;
use crate::acceptance::network::interfaces;
use crate::acceptance::play::Play;
use crate::acceptance::preparation::recommended_commands::NODE_PACKAGES;
use crate::acceptance::{Scenario, ha};
use crate::lab::{LINKS, Node};
use xtask::venv;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "examples",
        description: "the examples of the modules that form and change a cluster run as written",
        run: |ctx| run(ctx, &[FORMATION, JOINS, DAILY, FAILOVER]),
    },
    Scenario {
        name: "examples-hosts",
        description: "the examples of the modules for Ceph, installation and the lab run as written",
        run: |ctx| run(ctx, &[LAB, DEBIAN, PROVISION, CEPH]),
    },
];

/// A starting state, and the modules whose examples run on it in turn. Each module has a shell command that must succeed
/// on the first node afterwards, unless it is empty.
struct Stage {
    prepare: fn(&Examples<'_>) -> Result<()>,
    modules: &'static [(&'static str, &'static str)],
}

const STAGES: [Stage; 8] = [FORMATION, JOINS, DAILY, FAILOVER, CEPH, DEBIAN, PROVISION, LAB];

const FORMATION: Stage = Stage {
    prepare: |examples| examples.ctx.fresh(4).map(drop),
    modules: &[
        ("pve_preflight", "test ! -e /etc/pve/corosync.conf"),
        ("pve_cluster_create", "test $(grep -c ring1_addr /etc/pve/corosync.conf) = 3"),
        ("pve_cluster_validate", ""),
        ("pve_cluster_info", ""),
        ("pve_cluster_inventory_info", ""),
        ("pve_join_credential", "grep -q revoke_token /var/log/pve-cluster-audit.jsonl"),
        ("pve_join_credential_info", ""),
        ("pve_cluster_member", "! grep -q pve4 /etc/pve/corosync.conf /etc/pve/priv/authorized_keys"),
        ("pve_audit_info", ""),
    ],
};

const JOINS: Stage = Stage {
    prepare: |examples| examples.ctx.fresh(5).map(drop),
    modules: &[("pve_cluster_join", "corosync-quorumtool -s | grep -q '^Total votes: *5'")],
};

const DAILY: Stage = Stage {
    prepare: |examples| {
        let (ctx, nodes) = (examples.ctx, examples.form(examples.ctx)?);
        ctx.lab.provide_packages(&nodes, &NODE_PACKAGES)?;
        for node in &nodes {
            ctx.sh(*node, &format!("{}; {}", ha::INSTALL_SENDMAIL_STUB, interfaces::BRING_UP))?;
            initial_setup::start_mail_server(ctx, *node)?;
        }
        let storages = "dir: local\\n\\tpath /var/lib/vz\\n\\ndir: nas\\n\\tpath /srv\\n\\tshared 1\\n\\tcontent backup,rootdir\\n";
        ctx.sh(nodes[0], &format!("printf '{storages}' >/etc/pve/storage.cfg"))?;
        nodes
            .iter()
            .zip(100..)
            .try_for_each(|(node, id)| disaster_recovery::start_guest(ctx, *node, id, "nas"))
    },
    modules: &[
        ("pve_cluster_links", "test $(grep -c ring1_addr /etc/pve/corosync.conf) = 3"),
        ("pve_network", "ip link show vmbr1"),
        ("pve_access", "grep -q opentofu /etc/pve/user.cfg"),
        ("pve_access_info", ""),
        ("pve_datacenter", "grep -q 'storage nas' /etc/pve/jobs.cfg"),
        ("pve_backup", ""),
        ("pve_backup_info", ""),
        ("pve_metrics", "systemctl is-active sddc-pve-metrics.timer"),
        ("pve_maintenance", "test -e /etc/pve/nodes/pve3/lxc/102.conf"),
        ("pve_update_info", ""),
        ("pve_update", ""),
        ("pve_upgrade_info", ""),
        ("pve_upgrade", ""),
        ("pve_ha", "grep -q 'ct: 101' /etc/pve/ha/resources.cfg"),
        ("pve_ha_disarm", ""),
        ("pve_shutdown", ""),
        ("pve_start", "pct status 100 | grep -q running"),
    ],
};

/// The modules whose examples need a virtual machine, and run in the scenario `zfs`.
const ON_VIRTUAL_MACHINE: [&str; 2] = ["pve_zfs", "pve_zfs_replace"];

const FAILOVER: Stage = Stage {
    prepare: |examples| {
        let (ctx, nodes) = (examples.ctx, examples.form(examples.ctx)?);
        crate::acceptance::zfs::failover::lose_replicated_guest(ctx, &nodes)
    },
    modules: &[("pve_failover", "pct status 101 | grep -q running")],
};

const CEPH: Stage = Stage {
    prepare: |examples| {
        examples.ctx.lab.down(false)?;
        examples.form(&examples.ctx.with_disks(1)?).map(drop)
    },
    modules: &[("pve_ceph_info", ""), ("pve_ceph", "ceph osd pool ls | grep -qx vm")],
};

const DEBIAN: Stage = Stage {
    prepare: |examples| {
        examples.ctx.lab.down(false)?;
        examples.ctx.with_debian()?.fresh(1).map(drop)
    },
    modules: &[("pve_debian", "dpkg --status proxmox-default-kernel")],
};

const PROVISION: Stage = Stage {
    prepare: |examples| {
        examples.ctx.lab.down(false)?;
        examples.ctx.fresh(4).map(drop)
    },
    modules: &[("pve_provision", ""), ("pve_provision_info", "")],
};

const LAB: Stage = Stage {
    prepare: |examples| examples.form(examples.ctx).map(drop),
    modules: &[
        ("pve_cluster_reset", "test ! -e /etc/pve/corosync.conf"),
        ("pve_lab_fault", ""),
        ("pve_lab", ""),
    ],
};

struct Examples<'a> {
    ctx: &'a ScenarioContext<'a>,
    by_module: BTreeMap<String, String>,
}

fn run(ctx: &ScenarioContext<'_>, stages: &[Stage]) -> Result<()> {
    let examples = Examples { ctx, by_module: public_examples(ctx)? };
    for module in examples.by_module.keys() {
        let is_staged = STAGES.iter().flat_map(|stage| stage.modules).any(|(name, _)| name == module);
        ensure!(
            is_staged || ON_VIRTUAL_MACHINE.contains(&module.as_str()),
            "the examples of {module} are not in any stage"
        );
    }
    for stage in stages {
        (stage.prepare)(&examples).with_context(|| format!("cannot prepare for {}", stage.modules[0].0))?;
        for (module, verification) in stage.modules {
            examples.run(module, verification).with_context(|| format!("examples of {module}"))?;
            println!("  {module}");
        }
    }
    ctx.lab.down(false)
}

/// Returns the examples of each public module.
pub(crate) fn public_examples(ctx: &ScenarioContext<'_>) -> Result<BTreeMap<String, String>> {
    let doc = |args: &[&str]| -> Result<BTreeMap<String, Value>> {
        let command = venv::program(ctx.project, "ansible-doc").args(["--json"]).args(args);
        let output = command.env("ANSIBLE_COLLECTIONS_PATH", ctx.project.collections()).read()?;
        serde_json::from_str(&output).context("ansible-doc --json")
    };
    let mut listing = doc(&["--list", "sddc.pve"])?;
    listing.retain(|_, summary| !summary.as_str().is_some_and(|text| text.starts_with("Internal: ")));
    let docs = doc(&listing.keys().map(String::as_str).collect::<Vec<_>>())?;
    let text = |doc: &Value| doc["examples"].as_str().unwrap_or_default().to_owned();
    Ok(docs.iter().map(|(name, doc)| (name.replace("sddc.pve.", ""), text(doc))).collect())
}

impl Examples<'_> {
    /// Forms a cluster of three fresh nodes with the README's play. It has one link, so that an example can add another.
    fn form(&self, ctx: &ScenarioContext<'_>) -> Result<Vec<Node>> {
        let nodes = ctx.fresh(3)?;
        Play::new(ctx.project, "molecule/modules/converge.yml", ctx.dir().join("form.log"))
            .inventory(crate::acceptance::formation::link_networks::without_links(ctx)?)
            .succeed()?;
        Ok(nodes)
    }

    fn run(&self, module: &str, verification: &str) -> Result<()> {
        let (ctx, first_node) = (self.ctx, Node::first(1)[0]);
        let text = self.with_lab_input(self.by_module.get(module).context("there is no such public module")?);
        let (mut header, mut variables) = (String::new(), json!({}));
        match module {
            "pve_backup_info" => variables["pve_archive"] = json!(disaster_recovery::latest_archive(ctx)?),
            "pve_start" => {
                disaster_recovery::await_off(&Node::first(3))?;
                Node::first(3).into_iter().try_for_each(|node| ctx.lab.start(node))?;
            }
            // The lab's hosts are containers, with a mirror in /srv that has its own signing key.
            "pve_debian" => {
                let checksum = ctx.sh(first_node, "sha256sum /srv/proxmox/*.gpg | cut -c-64")?;
                let defaults =
                    json!({"key_checksum": checksum.trim(), "ignore": ["debian-machine", "debian-unused"]});
                header = format!("  module_defaults:\n    sddc.pve.pve_debian: {defaults}\n");
            }
            "pve_lab_fault" => {
                let defaults = json!({"directory": ctx.project.lab()});
                header = format!("  module_defaults:\n    sddc.pve.pve_lab_fault: {defaults}\n");
            }
            "pve_lab" => ctx.lab.down(false)?,
            _ => {}
        }
        let is_playbook = text.contains("\n  tasks:\n");
        let tasks: String =
            text.lines().filter(|line| *line != "---").map(|line| format!("    {line}\n")).collect();
        let play = format!("- hosts: proxmox_nodes\n  gather_facts: false\n{header}  tasks:\n{tasks}");
        let playbook = ctx.dir().join(format!("{module}.yml"));
        fs::write(&playbook, if is_playbook { text } else { play })?;
        variables["root_password"] = json!(PASSWORD);
        variables["pve_archive_password"] = json!("correct-horse-battery");
        variables["pve_install_password_hash"] = json!(format!("$6$salt${}", "a".repeat(86)));
        let play =
            Play::new(ctx.project, &playbook, playbook.with_extension("log")).inventory(self.inventory()?);
        let run = play.args(["-e", &variables.to_string()]).succeed()?;
        ensure!(run.output.contains("\nok: ") || !run.changed.is_empty(), "no task has run");
        if !verification.is_empty() {
            ctx.sh(first_node, verification)?;
        }
        Ok(())
    }

    /// Replaces the names, addresses and paths of the documentation with those of the lab.
    fn with_lab_input(&self, text: &str) -> String {
        let nodes = Node::first(5);
        let mut inputs = vec![
            ("deploy1".to_owned(), nodes[3].name()),
            ("10.10.1.10".to_owned(), nodes[3].address(LINKS[0])),
            ("/srv/archives".to_owned(), self.ctx.dir().display().to_string()),
            ("http://mirror.example.com/proxmox/debian".to_owned(), "file:/srv/proxmox".to_owned()),
            ("ata-Maker_Disk_S1".to_owned(), "virtio-{{ inventory_hostname }}-disk1".to_owned()),
        ];
        for (node, number) in nodes.iter().zip(1..) {
            inputs.push((format!("node{number}"), node.name()));
            inputs.extend(LINKS.map(|link| (format!("10.10.{}.2{number}", link.0 + 1), node.address(link))));
        }
        for link in LINKS {
            inputs.push((format!("10.10.{}.0/24", link.0 + 1), link.subnet()));
            inputs.push((format!("10.10.{}.1", link.0 + 1), link.gateway()));
        }
        inputs.iter().fold(text.to_owned(), |text, (documented, actual)| text.replace(documented, actual))
    }

    /// Returns an inventory in which only the first three nodes are in the group `proxmox_nodes`.
    fn inventory(&self) -> Result<PathBuf> {
        let (text, path) = (
            fs::read_to_string(self.ctx.lab.inventory()).unwrap_or_default(),
            self.ctx.dir().join("hosts.ini"),
        );
        fs::write(
            &path,
            text.replace("\npve4 ", "\n[others]\npve4 ").replace("[proxmox_nodes:vars]", "[all:vars]"),
        )?;
        Ok(path)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn manual_removes_a_node_as_the_tested_example_does() {
        let page = include_str!("../../../../../docs/modules.md");
        let play = page.split("## Remove a node").nth(1).unwrap().split("```").nth(1).unwrap();
        let examples = include_str!("../../../../../docs/modules/pve_cluster_member.md");
        assert!(examples.contains(play.strip_prefix("yaml\n").unwrap()));
    }
}
