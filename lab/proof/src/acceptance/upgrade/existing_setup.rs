//! Tests the current collection against what an earlier release set up in addition to the cluster itself: a quorum
//! device, the user that admits nodes, and the member side of every join method.

use anyhow::{Context, Result, ensure};

use super::user_home::Home;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::qdevice;

const SITE: &str = "sddc.pve.site";
const DEVICE: &str = "sddc.pve.qdevice";
const ADMIN: &str = "sddc.pve.cluster_admin";
const REMOVE: [&str; 2] = ["-e", "pve_remove=pve3"];
/// Arguments to `site.yml` for each method in which a member issues a credential. A join with root's own password
/// involves only Proxmox VE on the member.
const METHODS: [&[&str]; 5] = [
    &["pve_join_method=ssh", "pve_join_ssh_user=clusteradmin"],
    &["pve_join_method=ssh"],
    &["pve_join_method=ticket"],
    &["pve_join_method=token"],
    &["pve_join_method=auto"],
];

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

/// Joins and removes a node with each method. The first join uses the release's dedicated user, which is removed at the
/// end.
pub fn methods(ctx: &ScenarioContext<'_>, release: &str) -> Result<()> {
    let home = Home::new(ctx, release)?;
    let nodes = ctx.fresh(3)?;
    home.succeed("form", "hosts.ini", SITE, &[])?;
    home.succeed("admin", "hosts-three.ini", ADMIN, &[])?;
    home.upgrade()?;
    let mut failed = Vec::new();
    for (number, method) in METHODS.iter().enumerate() {
        let mut args: Vec<&str> = method.iter().flat_map(|arg| ["-e", arg]).collect();
        args.extend(QUICK_ARGS);
        let joined = home.succeed(&format!("{number}-join"), "hosts-three.ini", SITE, &args);
        match joined.and_then(|_| ctx.await_healthy(&nodes)).with_context(|| method.join(" ")) {
            Ok(()) => println!("  {release}, {}: joined", method.join(" ")),
            Err(error) => failed.push(format!("{error:#}")),
        }
        if number + 1 < METHODS.len() {
            home.succeed(&format!("{number}-leave"), "hosts-three.ini", "sddc.pve.remove", &REMOVE)?;
        }
    }
    home.succeed("admin-absent", "hosts-three.ini", ADMIN, &["-e", "pve_admin_state=absent"])?;
    let leftovers =
        ctx.sh(nodes[0], "getent passwd clusteradmin; grep -rl clusteradmin /etc/sudoers.d; true")?;
    ensure_eq("leftovers from the dedicated user", &String::new(), &leftovers)?;
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    ctx.await_healthy(&nodes)
}
