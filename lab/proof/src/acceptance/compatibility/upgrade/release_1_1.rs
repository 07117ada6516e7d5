//! Tests the current collection against the formats that 1.1.0 introduced: link changes, joins with guests, shutdowns
//! and archives.

use anyhow::Result;
use serde_json::json;

use super::interrupted::kill_and_rerun;
use super::user_home::Home;
use crate::acceptance::backup::disaster_recovery::{
    ARCHIVE_PASSWORD_ARG, await_off, latest_archive, running_guests, start_guest,
};
use crate::acceptance::context::{PASSWORD, QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::{ha, join::with_guests};
use crate::independent_check;
use crate::lab::Node;

/// The commit of release 1.1.0.
pub const COMMIT: &str = "10ac0c69";
const HOSTS: &str = "hosts.ini";
const ALL_HOSTS: &str = "hosts-four.ini";

/// Lets 1.1.0 begin each of its operations, and the current collection finish it.
pub fn unfinished(ctx: &ScenarioContext<'_>) -> Result<()> {
    let home = &Home::new(ctx, COMMIT)?;
    let nodes = ctx.fresh(4)?;
    let password = ["-e", &format!("root_password={PASSWORD}")];
    home.succeed("old-form", HOSTS, "four-modules.yml", &password)?;
    independent_check::await_healthy(&ctx.lab, &nodes[..3], 1)?;
    let moment = (nodes[0], "links", "prove it on every member");
    kill_and_rerun(home, "links", moment, HOSTS, "sddc.pve.links", &QUICK_ARGS)?;
    ctx.await_healthy(&nodes[..3])?;
    let second_run = home.succeed("form", HOSTS, "four-modules.yml", &password)?;
    ensure_eq("changes by the four modules", &Vec::<String>::new(), &second_run.changed)?;

    ctx.sh(nodes[0], ha::DEFINE_STORAGES)?;
    join_with_guest(home, &nodes)?;
    start_guest(ctx, nodes[0], 100, "shared")?;
    start_guest(ctx, nodes[1], 101, "shared")?;
    ctx.sh(nodes[0], "ha-manager add ct:101 && pveum user add anna@pve")?;
    ctx.wait_until(nodes[0], "ha-manager status | grep 'ct:101 (pve2, started)'")?;

    home.downgrade()?;
    let directory = json!({"pve_archive_dir": ctx.dir()}).to_string();
    home.succeed(
        "old-backup",
        ALL_HOSTS,
        "sddc.pve.backup",
        &["-e", ARCHIVE_PASSWORD_ARG, "-e", &directory],
    )?;
    home.succeed("old-shutdown", ALL_HOSTS, "sddc.pve.shutdown", &[])?;
    await_off(&nodes)?;
    home.upgrade()?;
    nodes.iter().try_for_each(|node| ctx.lab.start(*node))?;
    home.succeed("start", ALL_HOSTS, "sddc.pve.start", &[])?;
    ensure_started(ctx, &nodes)?;

    ctx.fresh(4)?;
    let archive = json!({"pve_archive": latest_archive(ctx)?}).to_string();
    let args = [&["-e", ARCHIVE_PASSWORD_ARG, "-e", &archive][..], &QUICK_ARGS].concat();
    home.using_release(|| home.succeed("old-restore", ALL_HOSTS, "sddc.pve.restore", &args))?;
    home.succeed("start-restored", ALL_HOSTS, "sddc.pve.start", &[])?;
    ensure_started(ctx, &nodes)?;
    ctx.lab.down(false)
}

/// Kills the join of the last node at the moment when its guest's configuration is only in `guests.json`.
fn join_with_guest(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (ctx, joiner) = (home.ctx, nodes[3]);
    with_guests::create_guest(ctx, joiner, 104, "four")?;
    ctx.sh(joiner, "pct start 104")?;
    let print_guest = "pct status 104; cat /etc/pve/local/lxc/104.conf /etc/pve/firewall/104.fw";
    let before = ctx.sh(joiner, print_guest)?;
    let args = [["-e", "pve_join_with_guests=pve4"], QUICK_ARGS].concat();
    kill_and_rerun(
        home,
        "with-guests",
        (joiner, "join", "bring the guests"),
        ALL_HOSTS,
        "sddc.pve.site",
        &args,
    )?;
    ctx.await_healthy(nodes)?;
    ensure_eq("state and configuration of the guest", &before, &ctx.sh(joiner, print_guest)?)?;
    ctx.sh(joiner, "grep 'dir: four' /etc/pve/storage.cfg && pct stop 104").map(drop)
}

/// Verifies that the guests, HA and the backup job are active again, and that nothing is held back.
fn ensure_started(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.await_healthy(nodes)?;
    ctx.wait_until(nodes[1], "ha-manager status | grep 'fencing armed' && pct status 101 | grep running")?;
    ensure_eq("guests", &["100", "101", "", ""].map(String::from).into(), &running_guests(ctx, nodes)?)?;
    let is_released = "grep nightly /etc/pve/jobs.cfg && systemctl is-active pvescheduler && \
                       ! ls /var/lib/sddc-pve /etc/pve/priv/sddc-pve | grep -E 'held|outage'";
    nodes.iter().try_for_each(|node| ctx.sh(*node, is_released).map(drop))
}
