//! A user of 1.0.0 or a later release upgrades the collection while the cluster is in use. It has API tokens,
//! datacenter settings, HA, an unused join token and a node in maintenance.

use anyhow::{Result, ensure};

use super::interrupted::kill_and_rerun;
use super::user_home::Home;
use crate::acceptance::backup::disaster_recovery::{running_guests, start_guest};
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::{ha, network::interfaces};
use crate::lab::{LINKS, Node};

const HOSTS: &str = "hosts.ini";
const ALL_HOSTS: &str = "hosts-four.ini";
/// The playbooks that apply the user's group variables.
const SETTINGS: [&str; 4] = ["network", "access", "datacenter", "ha"];
const MAINTENANCE: [&str; 4] = ["-e", "pve_maintenance=pve3", "-e", "pve_maintenance_state=absent"];
const ADD_BACKUP_STORAGE: &str = "printf '\\ndir: backup\\n\\tpath /srv/backup\\n\\tcontent backup\\n\\tshared 1\\n' >>/etc/pve/storage.cfg";
const PRINT_SETTINGS: &str = "cd /etc/pve; cat user.cfg priv/token.cfg datacenter.cfg jobs.cfg ha/resources.cfg ha/rules.cfg /etc/network/interfaces";
const PRINT_AUDIT_LOG: &str = "cat /var/log/pve-cluster-audit.jsonl";

/// Sets the cluster up with `release`, and continues with the current collection.
pub fn run(ctx: &ScenarioContext<'_>, release: &str) -> Result<()> {
    let home = &Home::new(ctx, release)?;
    let nodes = ctx.fresh(4)?;
    let members = &nodes[..3];
    set_up(home, members)?;
    let join_token = format!("join_token={}", home.issue_token(nodes[3])?);
    let api_secret = home.text("tokens/sddc-cluster/ansible.token")?;
    let (settings, audit_log) = (ctx.sh(nodes[0], PRINT_SETTINGS)?, ctx.sh(nodes[0], PRINT_AUDIT_LOG)?);

    home.upgrade()?;
    home.succeed("back", HOSTS, "sddc.pve.maintenance", &MAINTENANCE)?;
    ensure_eq("guests", &["100", "", "101"].map(String::from).into(), &running_guests(ctx, members)?)?;
    home.succeed("site", HOSTS, "sddc.pve.site", &[])?;
    for name in SETTINGS.into_iter().chain(["site"]) {
        let run = home.succeed(&format!("{name}-again"), HOSTS, &format!("sddc.pve.{name}"), &[])?;
        ensure_eq(&format!("changes by {name}"), &Vec::<String>::new(), &run.changed)?;
    }
    ensure_eq(
        "changes by own.yml",
        &Vec::<String>::new(),
        &home.succeed("own", HOSTS, "own.yml", &[])?.changed,
    )?;
    ensure_eq("settings", &settings, &ctx.sh(nodes[0], PRINT_SETTINGS)?)?;
    ctx.sh(
        nodes[0],
        &format!(
            "curl --silent --fail --cacert /etc/pve/pve-root-ca.pem --header 'Authorization: PVEAPIToken=ansible@pve!api={}' \
             https://{}:8006/api2/json/cluster/status",
            api_secret.trim(),
            nodes[1].address(LINKS[0])
        ),
    )?;

    home.succeed("join", ALL_HOSTS, "join.yml", &["-e", &join_token])?;
    ctx.await_healthy(&nodes)?;
    let moment = (nodes[0], "remove", "remove what it leaves");
    kill_and_rerun(home, "remove", moment, ALL_HOSTS, "sddc.pve.remove", &["-e", "pve_remove=pve4"])?;
    ctx.await_healthy(members)?;
    kill_and_rerun(
        home,
        "add",
        (nodes[3], "join", "start pve-cluster"),
        ALL_HOSTS,
        "sddc.pve.site",
        &QUICK_ARGS,
    )?;
    ctx.await_healthy(&nodes)?;

    home.succeed("audit", ALL_HOSTS, "sddc.pve.audit", &[])?;
    ensure!(
        ctx.sh(nodes[0], PRINT_AUDIT_LOG)?.starts_with(&audit_log),
        "the audit log has lost earlier entries"
    );
    home.succeed("check", ALL_HOSTS, "sddc.pve.check", &[])?;
    ctx.lab.down(false)
}

fn set_up(home: &Home<'_, '_>, members: &[Node]) -> Result<()> {
    let ctx = home.ctx;
    home.succeed("old-site", HOSTS, "sddc.pve.site", &QUICK_ARGS)?;
    home.succeed("old-own", HOSTS, "own.yml", &[])?;
    for node in members {
        ctx.sh(*node, interfaces::BRING_UP)?;
        ctx.sh(*node, ha::INSTALL_SENDMAIL_STUB)?;
    }
    ctx.sh(members[0], &format!("{} && {ADD_BACKUP_STORAGE}", ha::DEFINE_STORAGES))?;
    start_guest(ctx, members[0], 100, "shared")?;
    ctx.sh(
        members[2],
        "printf 'memory: 64\\nscsi0: shared:101/a.qcow2\\n' >/etc/pve/local/qemu-server/101.conf && qm start 101",
    )?;
    for name in SETTINGS {
        home.succeed(&format!("old-{name}"), HOSTS, &format!("sddc.pve.{name}"), &[])?;
    }
    home.succeed("old-maintenance", HOSTS, "sddc.pve.maintenance", &MAINTENANCE[..2])?;
    ensure_eq("guests on the node in maintenance", &vec![String::new()], &running_guests(ctx, &members[2..])?)
}
