//! Collects the check tables from all areas for the documentation: by module for `ansible-doc`, and by playbook for
//! `docs/checks.md`. The binaries do not use it.

use formation::conf_change::conf_guard;
use formation::preflight;
use formats::check::{Check, describe};
use health::{causes, validate};
use membership::leave::removal;
use membership::modules::pve_cluster_reset;
use preparation::link_probe::compare;
use repair::{qdevice, recovery};
use servicing::{maintenance, upgrade};

/// A table of `docs/checks.md`.
pub struct Table {
    /// The playbooks that can report these IDs. The table appears in the section of the first one.
    pub playbooks: &'static [&'static str],
    /// The heading. It is unique on the page, and consists of letters and spaces.
    pub title: &'static str,
    /// Markdown that explains when the checks run and how to ignore them.
    pub text: String,
    /// The rows.
    pub checks: Vec<Check>,
}

/// Returns each module that runs checks, with all of its checks.
pub fn by_module() -> [(&'static str, Vec<Check>); 10] {
    [
        ("pve_debian", describe(machines::debian::checks::CHECKS)),
        ("pve_preflight", preflight::checks()),
        ("pve_link_findings_info", compare::checks()),
        ("pve_cluster_validate", validate::checks()),
        ("pve_cluster_findings_info", causes::CHECKS.to_vec()),
        ("pve_ceph_plan_info", ceph::plan::checks()),
        ("pve_ha", ha_checks()),
        ("pve_upgrade_info", upgrade::checks::all()),
        ("pve_datacenter", describe(datacenter::checks::CHECKS)),
        ("pve_api_address", describe(datacenter::address::checks::CHECKS)),
    ]
}

/// Returns the tables in the order of the page. Tables in the same section are adjacent.
pub fn by_playbook() -> Vec<Table> {
    vec![
        Table {
            playbooks: &["site", "report"],
            title: "Preflight checks",
            text: "These checks run on each node before it creates or joins a cluster, and on the members. \
                   To ignore one, add its ID to `pve_ignore_checks`. To skip it, use \
                   `pve_preflight_skip`."
                .into(),
            checks: preflight::checks(),
        },
        Table {
            playbooks: &["site", "links", "report"],
            title: "Link measurements",
            text: "These checks evaluate the measured corosync links. To ignore one, add its ID to \
                   `pve_ignore_checks`."
                .into(),
            checks: compare::checks(),
        },
        Table {
            playbooks: &["site", "links", "remove", "rejoin", "qdevice"],
            title: "Changing the corosync configuration",
            text: "These conditions must hold before a playbook changes the `corosync.conf` of a running cluster."
                .into(),
            checks: conf_guard::REFUSALS.to_vec(),
        },
        Table {
            playbooks: &["check", "report"],
            title: "Node availability",
            text:
                "To ignore one of these findings and its consequences, add its ID to `pve_ignore_checks`."
                    .into(),
            checks: causes::CHECKS.to_vec(),
        },
        Table {
            playbooks: &[
                "check",
                "report",
                "monitoring",
                "site",
                "recover",
                "remove",
                "rejoin",
                "qdevice",
                "links",
                "update",
                "upgrade",
                "start",
                "ceph",
                "ha",
            ],
            title: "Cluster health",
            text: [
                "To ignore a check, add its ID to `pve_ignore_checks`. A playbook that changes the cluster \
                 never ignores `in-cluster`, `quorate` or `pmxcfs-writable`.",
                "If HA is in use, `check`, `report` and `monitoring` also run the \
                 [HA requirements](#ha-requirements).",
                "The other playbooks skip the Ceph, HA, backup and replication checks, except that `ceph` \
                 waits for the Ceph checks to pass and `ha` for the HA checks.",
            ]
            .join(" "),
            checks: cluster_health(),
        },
        Table {
            playbooks: &["recover"],
            title: "Diagnoses",
            text: "With `pve_recover=apply`, the playbook [applies the safe \
                   remedies](troubleshooting.md#diagnoses-of-recover) and fails if any other diagnosis remains."
                .into(),
            checks: recovery::DIAGNOSES.to_vec(),
        },
        Table {
            playbooks: &["remove", "rejoin", "reset", "recover"],
            title: "Removing a node",
            text:
                "A remaining member checks these conditions before it removes a node. To ignore one of them, \
                   add its ID to `pve_ignore_checks`."
                    .into(),
            checks: removal::REFUSALS.to_vec(),
        },
        Table {
            playbooks: &["reset", "remove", "rejoin"],
            title: "Resetting a node",
            text:
                "A node checks these conditions before it leaves its cluster. To ignore one of them, add its \
                   ID to `pve_ignore_checks`."
                    .into(),
            checks: pve_cluster_reset::REFUSALS.to_vec(),
        },
        Table {
            playbooks: &["qdevice", "site", "remove", "rejoin", "reinstate"],
            title: "Quorum device",
            text: "These conditions are checked whenever the quorum device is added or removed, including \
                   temporarily while nodes join or leave."
                .into(),
            checks: qdevice::REFUSALS.to_vec(),
        },
        Table {
            playbooks: &["maintenance", "update", "upgrade"],
            title: "Taking a node out of service",
            text: "To ignore one of them, add its ID to `pve_ignore_checks`. When `remove` moves guests, it also checks the \
                   memory, space, pools and release of their new nodes, and their settings."
                .into(),
            checks: maintenance::REFUSALS.to_vec(),
        },
        Table {
            playbooks: &["upgrade"],
            title: "Upgrade checks",
            text: upgrade_text(),
            checks: upgrade::checks::all(),
        },
        Table {
            playbooks: &["upgrade"],
            title: "Before the reboot",
            text: "The checklist runs again after the packages are installed, and any boot-related failure also stops \
                 the upgrade. To accept a finding, add its ID to `pve_ignore_checks`."
                .into(),
            checks: upgrade::install::REFUSALS.to_vec(),
        },
        Table {
            playbooks: &["ceph"],
            title: "Ceph requirements",
            text: "To ignore a check, add its ID to `pve_ignore_checks`.".into(),
            checks: ceph::plan::checks(),
        },
        Table {
            playbooks: &["ceph", "remove"],
            title: "Removing OSDs or Ceph",
            text:
                "These refusals apply when OSDs, a lost node or all of Ceph are removed. `pve_ignore_checks` \
                   has no effect on them."
                    .into(),
            checks: ceph::refusals::REFUSALS.to_vec(),
        },
        Table {
            playbooks: &["ha", "check", "report", "monitoring"],
            title: "HA requirements",
            text: "To ignore a check, add its ID to `pve_ignore_checks`. Only `ha` runs `ha-nodes` and `ha-replication`."
                .into(),
            checks: ha_checks(),
        },
        Table {
            playbooks: &["datacenter"],
            title: "Datacenter settings",
            text: "The checks whose IDs start with `address-` apply to the shared API address. To ignore a \
                   check, add its ID to `pve_ignore_checks`."
                .into(),
            checks: [describe(datacenter::checks::CHECKS), describe(datacenter::address::checks::CHECKS)]
                .concat(),
        },
        Table {
            playbooks: &["provision"],
            title: "Debian hosts",
            text: "These checks run before Proxmox VE is installed on a Debian host. To ignore one, add its \
                   ID to `pve_ignore_checks`."
                .into(),
            checks: describe(machines::debian::checks::CHECKS),
        },
    ]
}

/// Returns the IDs of the messages from the upgrade checklists, which have no table. `*` stands for any text.
pub fn checklist_ids() -> Vec<String> {
    let patterns = upgrade::releases::checklist_names().map(|name| format!("{name}-*"));
    upgrade::releases::topic_ids().map(str::to_owned).chain(patterns).collect()
}

fn ha_checks() -> Vec<Check> {
    [describe(ha::checks::CLUSTER_CHECKS), describe(ha::checks::CHECKS), vec![ha::checks::REPLICATION_CHECK]]
        .concat()
}

/// Returns the checks of `pve_cluster_validate`, except those that it shares with `pve_ha`.
fn cluster_health() -> Vec<Check> {
    let mut checks = validate::checks();
    checks.retain(|check| ha::checks::CHECKS.iter().all(|shared| shared.id != check.id));
    checks
}

/// Returns the introduction to the upgrade table. Messages from the Proxmox checklists have no rows in that table,
/// because the checklist supplies their text and remedy.
fn upgrade_text() -> String {
    let known_ids: Vec<String> = upgrade::releases::topic_ids().map(|id| format!("`{id}`")).collect();
    format!(
        "To accept a finding, add its ID to `pve_ignore_checks`. Known messages from the checklists `pve8to9` \
         and `pbs3to4` have these IDs: {}. Any other message gets an ID made of the checklist's name and its \
         first words, such as `pve8to9-storage-enabled-but-not-active`.",
        known_ids.join(", ")
    )
}
