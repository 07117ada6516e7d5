//! Tests the current collection against what an earlier release set up in addition to the cluster itself: a quorum
//! device, and the user that admits nodes.

use anyhow::Result;

use super::user_home::Home;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::quorum::qdevice;

const SITE: &str = "sddc.pve.site";
const DEVICE: &str = "sddc.pve.qdevice";
const ADMIN: &str = "sddc.pve.cluster_admin";

/// Verifies that the device keeps voting, is left unchanged, and can be removed without leftovers.
pub fn device(ctx: &ScenarioContext<'_>, release: &str) -> Result<()> {
    let home = Home::new(ctx, release)?;
    let nodes = ctx.fresh(4)?;
    let (pair, host) = (&nodes[..2], nodes[3]);
    let hosts = "hosts-with-qnetd.ini";
    home.succeed("form", hosts, SITE, &[])?;
    home.succeed("device", hosts, DEVICE, &[])?;
    qdevice::await_voting(ctx, pair)?;
    home.upgrade()?;
    home.succeed("site", hosts, SITE, &[])?;
    home.succeed("check", hosts, "sddc.pve.check", &[])?;
    let second_run = home.succeed("device-again", hosts, DEVICE, &[])?;
    ensure_eq("changes to an existing device", &Vec::<String>::new(), &second_run.changed)?;
    qdevice::await_voting(ctx, pair)?;
    home.succeed("device-absent", hosts, DEVICE, &["-e", "pve_qdevice_state=absent"])?;
    qdevice::ensure_removed(ctx, pair, host)?;
    ctx.await_healthy(pair)
}

/// Joins a node through the release's dedicated user, and removes that user.
pub fn dedicated_user(ctx: &ScenarioContext<'_>, release: &str) -> Result<()> {
    let home = Home::new(ctx, release)?;
    let nodes = ctx.fresh(3)?;
    home.succeed("form", "hosts.ini", SITE, &[])?;
    home.succeed("admin", "hosts-three.ini", ADMIN, &[])?;
    home.upgrade()?;
    let args = [["-e", "pve_join_method=ssh pve_join_ssh_user=clusteradmin"], QUICK_ARGS].concat();
    home.succeed("join", "hosts-three.ini", SITE, &args)?;
    home.succeed("admin-absent", "hosts-three.ini", ADMIN, &["-e", "pve_admin_state=absent"])?;
    let leftovers =
        ctx.sh(nodes[0], "getent passwd clusteradmin; grep -rl clusteradmin /etc/sudoers.d; true")?;
    ensure_eq("leftovers from the dedicated user", &String::new(), &leftovers)?;
    ctx.await_healthy(&nodes)
}
