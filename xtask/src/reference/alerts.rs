//! Renders the alert reference from the Prometheus rules of the role `monitoring`.

use anyhow::{Context, Result};
use serde::Deserialize;

use super::GENERATED_NOTICE;
use crate::project::Project;
use crate::venv;

const INTRODUCTION: &str = "# Alerts\n\n\
    [Monitoring](monitoring.md) raises these alerts. A notification names the node, pool or device, where this page has a word in\n\
    capitals. The time after the severity is how long the condition must last. Some conditions have a delay of their own.\n\n\
    To suppress a warning, [add its name or its check](monitoring.md#how-alerts-are-sent) to `pve_ignore_checks`. The\n\
    [list of checks](checks.md#check) has more remedies for an alert that names a check.\n";
/// Each section's heading and rule file.
const FILES: [(&str, &str); 2] =
    [("Cluster and nodes", "sddc_pve.rules.yml"), ("Ceph", "sddc_pve_ceph.rules.yml")];
const PRINT_ALERTS: &str = "import json, sys, yaml; groups = yaml.safe_load(open(sys.argv[1]))['groups']; \
    json.dump([rule for group in groups for rule in group['rules'] if 'alert' in rule], sys.stdout)";

/// The meaning and the remedy of the alerts whose own texts are computed when they fire.
const COMPUTED_TEXTS: [(&str, &str, &str); 8] = [
    (
        "PveNodeMissing",
        "NODE is offline or disconnected from the other nodes",
        "Check the node's power, console and network. See [A node is dead](dead-node.md).",
    ),
    (
        "PveNoQuorum",
        "No quorum: nothing can be started or changed",
        "Bring the missing nodes back online, or repair the network between the nodes. See [No quorum](troubleshooting.md#no-quorum).",
    ),
    (
        "PveLinkDown",
        "A corosync link is down on one node, or between two nodes",
        "Check the link's cable, NIC and switch. `report` with `pve_report_probe=true` measures all links.",
    ),
    (
        "PveCertificateEnds",
        "A certificate expires soon, or has expired",
        "For `pve-ssl.pem`, run `trust`. For `pveproxy-ssl.pem`, upload or order a new certificate on the node's *Certificates* page. \
         For the cluster's CA, see \"Certificate Management\" in the Proxmox VE manual.",
    ),
    (
        "PveCheckFailed",
        "A [check](checks.md#check) has been failing for three minutes",
        "Follow the remedy in the notification, or [run `check`](check-cluster.md) for details.",
    ),
    (
        "PveGuestsUnprotected",
        "HA guests [would not survive the failure of a node](survival.md)",
        "Follow the remedy in the notification, or [run `check`](check-cluster.md) for details.",
    ),
    (
        "CephHealthError",
        "Ceph reports an error that has no alert of its own",
        "Run `ceph health detail` on a node.",
    ),
    (
        "CephHealthWarning",
        "Ceph reports a warning that has no alert of its own",
        "Run `ceph health detail` on a node. To accept the warning, run `ceph health mute ID` or add its ID to `pve_ignore_checks`.",
    ),
];

/// Advice that the page adds to the remedy of the alerts whose names end in one of these words.
const FURTHER_ADVICE: [(&[&str], &str); 2] = [
    (
        &["OSDDown", "TooManyRepairs", "FailurePredicted"],
        " If the disk is failing, [replace it](ceph.md#replace-a-disk).",
    ),
    (
        &["OSDFull", "PoolFull", "NearFull", "BackfillFull"],
        " Free up space, or [add disks](ceph.md#set-up-ceph-or-add-disks).",
    ),
];

#[derive(Deserialize)]
struct Alert {
    #[serde(rename = "alert")]
    name: String,
    r#for: Option<String>,
    labels: Labels,
    annotations: Annotations,
}

#[derive(Deserialize)]
struct Labels {
    severity: String,
    check: Option<String>,
}

#[derive(Deserialize)]
struct Annotations {
    summary: String,
    description: String,
}

/// Reads the rules and renders the page.
pub(super) fn page(project: &Project) -> Result<String> {
    let mut page = format!("{GENERATED_NOTICE}{INTRODUCTION}");
    for (heading, file) in FILES {
        let path = project.path("collection/roles/monitoring/files").join(file);
        let json = venv::program(project, "python").args(["-c", PRINT_ALERTS]).arg(path).read()?;
        let mut alerts: Vec<Alert> = serde_json::from_str(&json).context(file)?;
        alerts.sort_by(|a, b| a.name.cmp(&b.name));
        page += &format!("\n## {heading}\n\n| alert | severity | meaning | remedy |\n|---|---|---|---|\n");
        page += &alerts.iter().map(row).collect::<Result<String>>()?;
    }
    Ok(page)
}

fn row(alert: &Alert) -> Result<String> {
    let Alert { name, labels, annotations, .. } = alert;
    let (meaning, remedy) =
        match COMPUTED_TEXTS.iter().find(|(computed, ..)| computed == name) {
            Some((_, meaning, remedy)) => ((*meaning).to_owned(), (*remedy).to_owned()),
            None => plain_text(&annotations.summary).zip(plain_text(&annotations.description)).with_context(
                || format!("the texts of {name} are computed: add it to COMPUTED_TEXTS in {}", file!()),
            )?,
        };
    let advice =
        FURTHER_ADVICE.iter().find(|(endings, _)| endings.iter().any(|ending| name.ends_with(ending)));
    let advice = advice.map_or("", |(_, advice)| advice);
    let severity = &labels.severity;
    let delay = alert.r#for.as_ref().map(|time| format!(", {time}")).unwrap_or_default();
    let check = labels.check.as_ref().map(|id| format!(" Check: `{id}`.")).unwrap_or_default();
    Ok(format!("| `{name}` | {severity}{delay} | {meaning}. | {remedy}{advice}{check} |\n"))
}

/// Replaces the labels and values in a template with placeholders, and marks quoted commands as code. Returns `None` if
/// the template does anything else.
fn plain_text(template: &str) -> Option<String> {
    let template = template.replace("{{ with $labels.node }} on {{ . }}{{ end }}", " on NODE");
    let mut parts = template.split("{{");
    let mut text = parts.next()?.to_owned();
    for part in parts {
        let (action, rest) = part.split_once("}}")?;
        text += &match action.trim().strip_prefix("$labels.") {
            Some("ceph_daemon") => "DAEMON".to_owned(),
            Some("master") => "BOND".to_owned(),
            Some(label) => label.to_uppercase(),
            None if action.trim().starts_with("$value") => "N".to_owned(),
            None => return None,
        };
        text += rest;
    }
    Some(text.replace('"', "`").replace('|', "\\|"))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn row_with(summary: &str) -> Result<String> {
        let annotations =
            json!({"summary": summary, "description": "Run \"zpool clear {{ $labels.pool }}\"."});
        let labels = json!({"severity": "warning", "check": "zfs-pools"});
        row(&from_value(json!({"alert": "A", "for": "5m", "labels": labels, "annotations": annotations}))?)
    }

    #[test]
    fn labels_become_placeholders_and_commands_become_code() {
        assert_eq!(
            row_with("{{ $labels.node }} has {{ $value | humanize }} errors").unwrap(),
            "| `A` | warning, 5m | NODE has N errors. | Run `zpool clear POOL`. Check: `zfs-pools`. |\n"
        );
    }

    #[test]
    fn a_computed_text_needs_a_description() {
        let error = row_with("{{ if $value }}a{{ end }}").unwrap_err().to_string();
        assert!(error.starts_with("the texts of A are computed"), "{error}");
    }
}
