//! Scenarios for nodes that were configured by hand beforehand: every change that a playbook makes appears in its
//! preview, and the existing configuration stays in effect.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::acceptance::Scenario;
use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_eq};
use crate::acceptance::formation::link_networks::without_links;
use crate::lab::{LINKS, Node};

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "announced",
        description: "every change made by site.yml, network.yml and datacenter.yml appears in the preview, and a joining \
             node keeps its own files",
        run: every_change_is_previewed,
    },
    Scenario {
        name: "taken-over",
        description: "a cluster that was created by hand on a private network stays on that network, and the next node joins \
             it there",
        run: stays_on_private_network,
    },
];

const HARDEN_NODE: &str = "sed -i 's/^PermitRootLogin.*/PermitRootLogin prohibit-password/' /etc/ssh/sshd_config; \
                      chmod 600 /etc/ssh/sshd_config; chmod 640 /etc/network/interfaces; systemctl reload ssh";
const ADD_LOCAL_CONFIG: &str = r"set -e; cd /etc/pve; mkdir -p /srv/tank
    printf '\ndir: tank\n\tpath /srv/tank\n\tcontent backup\n' >>storage.cfg
    printf 'user:jane@pve:1:0::::::\ntoken:jane@pve!ci:0:1::\n' >>user.cfg
    printf 'vzdump: nightly\n\tall 1\n\tschedule 02:00\n\tstorage tank\n' >jobs.cfg
    printf '[OPTIONS]\nnosmurfs: 1\n' >local/host.fw
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=bought -days 90 -keyout /root/key -out /root/pem 2>/dev/null
    cp /root/key local/pveproxy-ssl.key; cp /root/pem local/pveproxy-ssl.pem; systemctl restart pveproxy";
const LOSS_WARNING: &str = "job nightly; storage tank; token jane@pve!ci; user jane@pve. A copy";
/// Shell command that prints the effective configuration of the daemons, regardless of how their files are written.
const PRINT_EFFECTIVE_CONFIG: &str = "sshd -T; stat -c '%n %a %U' /etc/ssh/sshd_config /etc/network/interfaces; chronyd -p; \
                         cd /etc/pve/local; cat host.fw pveproxy-ssl.* 2>/dev/null; true";

fn every_change_is_previewed(ctx: &ScenarioContext<'_>) -> Result<()> {
    let mut nodes = Vec::new();
    // The brokered method uses our own join steps, and the API method uses those of Proxmox VE.
    for method in ["brokered", "api"] {
        nodes = ctx.fresh(2)?;
        nodes.iter().try_for_each(|node| ctx.sh(*node, HARDEN_NODE).map(drop))?;
        ctx.sh(nodes[1], ADD_LOCAL_CONFIG)?;
        let effective_config =
            || nodes.iter().map(|node| ctx.sh(*node, PRINT_EFFECTIVE_CONFIG)).collect::<Result<Vec<_>>>();
        let before = effective_config()?;
        let variables = json!({"pve_join_method": method, "pve_join_password": PASSWORD}).to_string();
        for output in preview_and_run(ctx, &nodes, "site", &variables)? {
            ensure!(
                output.split_whitespace().collect::<Vec<_>>().join(" ").contains(LOSS_WARNING),
                "{method}: {LOSS_WARNING:?} is missing from the output:\n{output}"
            );
        }
        ensure_eq("effective configuration of the daemons", &before, &effective_config()?)?;
        let serves_own_certificate = "openssl s_client -connect localhost:8006 </dev/null 2>/dev/null | grep -q '^subject=CN *= *bought'";
        ctx.wait_until(nodes[1], serves_own_certificate)?;
        let list_backups = "stat -c %a /var/lib/pve-cluster/backup; ls /var/lib/pve-cluster/backup | wc -l";
        ensure_eq(
            "mode of the backup directory and number of backups",
            &"700\n1",
            &ctx.sh(nodes[1], list_backups)?.trim(),
        )?;
    }
    for node in &nodes {
        ctx.sh(*node, "sh /usr/lib/pve-lab/own-network; mkdir -p /run/network; ifup -a")?;
    }
    let bridge = json!({"pve_networks": [{"name": "vmbr1", "ports": ["nic1"]}]});
    preview_and_run(ctx, &nodes, "network", &bridge.to_string())?;
    ensure_eq(
        "mode of /etc/network/interfaces",
        &"640",
        &ctx.sh(nodes[0], "stat -c %a /etc/network/interfaces")?.trim(),
    )?;
    ctx.lab.provide_packages(&nodes, &["keepalived"])?;
    for node in &nodes {
        ctx.sh(*node, "apt-get install --yes keepalived")?;
        ctx.lab.write(*node, "/root/receiver.py", crate::acceptance::monitoring::RECEIVER_SCRIPT)?;
        ctx.sh(*node, "systemd-run --quiet --unit receiver python3 /root/receiver.py")?;
        ctx.wait_until(*node, "ss -ltn | grep -q :25")?;
    }
    let settings = json!({
        "pve_migration_network": LINKS[1].subnet(), "pve_backup_storage": "local", "pve_api_address": LINKS[0].address(200),
        "pve_notification_mail": "admin@example.org", "pve_monitoring_smarthost": "127.0.0.1:25",
    });
    preview_and_run(ctx, &nodes, "datacenter", &settings.to_string())?;
    ctx.lab.down(false)
}

/// Runs a playbook with `--check --diff` and then for real, and verifies that the preview mentions every file that
/// changed. Returns the output of both runs.
fn preview_and_run(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    playbook: &str,
    variables: &str,
) -> Result<[String; 2]> {
    let play = |label: &str| {
        ctx.play(&format!("{playbook}.yml"), &format!("{playbook}{label}")).args(["-e", variables])
    };
    let snapshots = || nodes.iter().map(|node| ctx.lab.snapshot(*node)).collect::<Result<Vec<_>>>();
    let before = snapshots()?;
    let preview = play("-check").args(["--check", "--diff"]).succeed()?.output;
    let run = play("").succeed()?.output;
    let mentioned: BTreeSet<&str> = preview
        .split([' ', '\n', ',', ':', '(', ')', '+'])
        .filter(|word| word.matches('/').count() > 1 && *word != "/etc/")
        .collect();
    let (mut changes, mut unmentioned) = (0, Vec::new());
    for ((node, before), after) in nodes.iter().zip(before).zip(snapshots()?) {
        let (before, after): (BTreeSet<&str>, BTreeSet<&str>) =
            (before.lines().collect(), after.lines().collect());
        for line in before.symmetric_difference(&after) {
            let path = line.split(' ').next().unwrap_or_default();
            let is_mentioned = |name: &&str| match name.strip_suffix('/') {
                // Only on a joining node is the whole directory replaced.
                Some("/etc/pve") if *node == nodes[0] => false,
                Some(directory) => path == directory || path.starts_with(name),
                // A mentioned file also covers its parent directories, and a mentioned unit covers the symlink that
                // enables it.
                None => {
                    *name == path
                        || name.starts_with(&format!("{path}/"))
                        || line.ends_with(&format!(" -> {name}"))
                }
            };
            changes += 1;
            unmentioned.extend((!mentioned.iter().any(is_mentioned)).then(|| format!("{node}: {line}")));
        }
    }
    ensure!(changes > 0, "{playbook} did not change anything");
    ensure!(
        unmentioned.is_empty(),
        "the preview of {playbook} does not mention these changes:\n{}",
        unmentioned.join("\n")
    );
    Ok([preview, run])
}

fn stays_on_private_network(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let private_addresses: Vec<String> = nodes.iter().map(|node| node.address(LINKS[1])).collect();
    let hosts_entries = format!(
        "{} pve1.example.net pve1\n{} pve2.example.net pve2",
        private_addresses[0], private_addresses[1]
    );
    for node in &nodes[..2] {
        ctx.sh(
            *node,
            &format!(
                "set -e; text=$(grep -vw {node} /etc/hosts; echo '{hosts_entries}'); echo \"$text\" >/etc/hosts; systemctl restart pve-cluster; \
                 pvecm updatecerts --force; systemctl restart pveproxy"
            ),
        )?;
    }
    let key = ctx.sh(nodes[1], "cat /root/.ssh/id_rsa.pub")?;
    ctx.sh(
        nodes[0],
        &format!(
            "echo '{key}' >>/root/.ssh/authorized_keys; pvecm create sddc-cluster --link0 {}",
            private_addresses[0]
        ),
    )?;
    ctx.wait_until(nodes[0], "grep -q '\"quorate\": 1' /etc/pve/.members")?;
    let (first_address, second_address) = (&private_addresses[0], &private_addresses[1]);
    ctx.sh(
        nodes[1],
        &format!(
            "ssh-keyscan {first_address} >>/root/.ssh/known_hosts; pvecm add {first_address} --use_ssh --link0 {second_address}"
        ),
    )?;
    let inventory = without_links(ctx)?;
    ctx.play("site.yml", "site").inventory(inventory.clone()).succeed()?;
    // The details of members that are excluded from this run must come from the remaining member.
    let limited = ctx.play("site.yml", "limited").inventory(inventory).args(["--limit", "pve1"]).succeed()?;
    ensure_eq("changes in a run limited to one member", &Vec::<String>::new(), &limited.changed)?;
    for node in &nodes {
        let resolved = ctx.sh(
            *node,
            "for name in pve1 pve2 pve3; do getent ahostsv4 $name | awk '{ print $1; exit }'; done",
        )?;
        ensure_eq(
            "addresses that the node names resolve to",
            &private_addresses,
            &resolved.lines().map(str::to_owned).collect(),
        )?;
        let links = ctx.sh(*node, "awk '/ring0_addr/ { print $2 }' /etc/pve/corosync.conf")?;
        ensure_eq("addresses of link 0", &private_addresses, &links.lines().map(str::to_owned).collect())?;
    }
    ctx.lab.down(false)
}
