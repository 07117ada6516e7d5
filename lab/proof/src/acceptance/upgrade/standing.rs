//! What a release has set up beside the cluster itself, under today's collection: a quorum device, the user that admits nodes, and
//! the members' side of every way to join.

use anyhow::{Context, Result, ensure};

use super::home::Home;
use crate::acceptance::qdevice;
use crate::acceptance::scene::{AT_ONCE, Scene, same};

const SITE: &str = "sddc.pve.site";
const DEVICE: &str = "sddc.pve.qdevice";
const ADMIN: &str = "sddc.pve.cluster_admin";
const REMOVE: [&str; 2] = ["-e", "pve_remove=pve3"];
/// Arguments of `site.yml` for each method in which a member issues something. With root's own password only Proxmox VE answers.
const METHODS: [&[&str]; 5] = [
    &["pve_join_method=ssh", "pve_join_ssh_user=clusteradmin"],
    &["pve_join_method=ssh"],
    &["pve_join_method=ticket"],
    &["pve_join_method=token"],
    &["pve_join_method=auto"],
];

/// The device votes on, is left as it is, and goes without a trace.
pub fn device(scene: &Scene<'_>, release: &str) -> Result<()> {
    let home = Home::new(scene, release)?;
    let nodes = scene.fresh(4)?;
    let (pair, host) = (&nodes[..2], nodes[3]);
    let hosts = "hosts-with-qnetd.ini";
    home.succeed("form", hosts, SITE, &[])?;
    home.succeed("device", hosts, DEVICE, &[])?;
    qdevice::voting(scene, pair)?;
    home.upgrade()?;
    home.succeed("site", hosts, SITE, &[])?;
    home.succeed("check", hosts, "sddc.pve.check", &[])?;
    let again = home.succeed("device-again", hosts, DEVICE, &[])?;
    same("changes of a device that is set up", &Vec::<String>::new(), &again.changed)?;
    qdevice::voting(scene, pair)?;
    home.succeed("device-absent", hosts, DEVICE, &["-e", "pve_qdevice_state=absent"])?;
    qdevice::gone(scene, pair, host)?;
    scene.healthy(pair)
}

/// A node comes by each method and goes again. The first comes by the release's dedicated user, which goes in the end.
pub fn methods(scene: &Scene<'_>, release: &str) -> Result<()> {
    let home = Home::new(scene, release)?;
    let nodes = scene.fresh(3)?;
    home.succeed("form", "hosts.ini", SITE, &[])?;
    home.succeed("admin", "hosts-three.ini", ADMIN, &[])?;
    home.upgrade()?;
    let mut failed = Vec::new();
    for (number, method) in METHODS.iter().enumerate() {
        let mut args: Vec<&str> = method.iter().flat_map(|arg| ["-e", arg]).collect();
        args.extend(AT_ONCE);
        let joined = home.succeed(&format!("{number}-join"), "hosts-three.ini", SITE, &args);
        match joined.and_then(|_| scene.healthy(&nodes)).with_context(|| method.join(" ")) {
            Ok(()) => println!("  {release}, {}: joined", method.join(" ")),
            Err(error) => failed.push(format!("{error:#}")),
        }
        if number + 1 < METHODS.len() {
            home.succeed(&format!("{number}-leave"), "hosts-three.ini", "sddc.pve.remove", &REMOVE)?;
        }
    }
    home.succeed("admin-absent", "hosts-three.ini", ADMIN, &["-e", "pve_admin_state=absent"])?;
    let left =
        scene.sh(nodes[0], "getent passwd clusteradmin; grep -rl clusteradmin /etc/sudoers.d; true")?;
    same("what is left of the user", &String::new(), &left)?;
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    scene.healthy(&nodes)
}
