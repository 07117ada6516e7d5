//! The lab as `docs/lab.md` offers it to somebody with a role of their own: from the tarball, without Rust and without a checkout.

use std::fs;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use lab_nodes::base;

use super::Scenario;
use super::day_after::community_proxmox_dir;
use super::scene::{Scene, same};
use xtask::command::Cmd;
use xtask::newcomer::{Newcomer, commands};
use xtask::{lab_number, package, tool};

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "own-role",
        what: "a user of Docker tests a role by the copied scenario, gives nodes each fault, and sees a broken role fail",
        run: molecule,
    },
    Scenario {
        name: "own-lab",
        what: "lab.yml makes its image in a container, and starts a cluster with disks, in Docker and in Podman",
        run: playbook,
    },
];

const UP: &str = "ansible-playbook sddc.pve.lab";
const DOWN: &str = "ansible-playbook sddc.pve.lab -e pve_lab_state=absent";
const FAULTS: &str = include_str!("../../own-role/faults.yml");

fn molecule(scene: &Scene<'_>) -> Result<()> {
    let page = fs::read_to_string(scene.project.path("docs/lab.md"))?;
    let blocks: Vec<&str> =
        page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let [tasks, check, ..] = blocks[..] else { anyhow::bail!("docs/lab.md has no role and no check of it") };
    // The engine has the base layer from here on, which a user would make from a registry's Debian.
    scene.lab.ensure_base_layer()?;
    let mut user = installed(scene)?;
    let community = community_proxmox_dir(scene)?.display().to_string();
    user.run("pip install --quiet --constraint requirements.txt molecule proxmoxer requests")?;
    user.run(&format!(
        "cp -r {community}/ansible_collections/community .ansible/collections/ansible_collections"
    ))?;
    user.run("mkdir -p role/tasks")?;
    user.drop_root()?;
    let role = user.home().join("role");
    let types = |line: &str| user.run_in(&role, line);

    types("ansible-playbook sddc.pve.scenario")?;
    fs::write(role.join("tasks/main.yml"), tasks)?;
    let verify = role.join("molecule/default/verify.yml");
    fs::write(&verify, fs::read_to_string(&verify)? + check)?;
    ensure!(types("ansible-playbook sddc.pve.scenario")?.contains("unchanged"), "a scenario is written over");
    types("molecule test --destroy never")?;
    fs::write(role.join("molecule/default/side_effect.yml"), FAULTS)?;
    types("molecule side-effect")?;

    let careless = "- ansible.builtin.command: pvesh get /cluster/sdn/zones\n  failed_when: false\n";
    for (broken, complaint) in [
        (
            tasks.replace("groups: [ops]", "groups: [other]").replace("--groupid ops", "--groupid other"),
            "Check that Jane",
        ),
        (format!("{tasks}{careless}"), "GET /cluster/sdn/zones"),
    ] {
        fs::write(role.join("tasks/main.yml"), broken)?;
        types("molecule converge")?;
        let printed = types("! molecule verify")?;
        let last_task = printed.rsplit("TASK [").next().unwrap_or_default();
        ensure!(last_task.contains(complaint), "a broken role does not fail for {complaint:?}:\n{printed}");
    }
    types("molecule destroy")?;
    nothing_is_left("docker")
}

fn playbook(scene: &Scene<'_>) -> Result<()> {
    let page = fs::read_to_string(scene.project.path("docs/lab.md"))?;
    let user = installed(scene)?;
    tool::require("podman", "podman")?;
    tool::ensure_installed("netavark", "netavark", || Path::new("/usr/lib/podman/netavark").exists())?;
    scene.lab.ensure_base_layer()?;
    let start = Instant::now();
    for line in commands(&page, "ansible-playbook ").iter().filter(|line| line.contains("lab")) {
        user.run(line)?;
        println!("{line}: {:.0} s in all", start.elapsed().as_secs_f32());
    }
    nothing_is_left("docker")?;

    user.run("echo '[proxmox_nodes]' >hosts.ini")?;
    let refused = user.run(&format!("! {UP} -e pve_lab_inventory=hosts.ini"))?;
    ensure!(refused.contains("was not written by the lab"), "another inventory is not refused: {refused}");
    ensure!(
        user.run(&format!("{UP} --check"))?.contains("would make pve1, pve2, pve3"),
        "--check shows no plan"
    );
    nothing_is_left("docker")?;

    // The package makes the layer new. Podman has no image of Debian, and so can only have it from the cache.
    let debian = stand_in_for_debian(&scene.dir())?;
    for engine in ["docker", "podman"] {
        let options = format!(
            "-e 'pve_lab_engine={engine} pve_lab_nodes=2 pve_lab_disks=1 pve_lab_packages=jq pve_lab_cache=cache \
             pve_lab_debian_image={debian}'"
        );
        user.run(&format!("{UP} {options}"))?;
        ensure!(
            user.run(&format!("{UP} {options}"))?.contains("changed=0"),
            "{engine}: a second run changes something"
        );
        let look =
            "jq -n 1 && pvecm status | grep -q \"^Total votes: *2\" && test -b /dev/disk/by-id/*-disk1";
        user.run(&format!("ansible -i lab.ini all -m shell -a '{look}'"))?;
        let fault = |more: &str| {
            user.run(&format!(
                "ansible localhost -m sddc.pve.pve_lab_fault -a 'engine={engine} node=pve2 {more}'"
            ))
        };
        let read = "ansible -i lab.ini pve2 -a 'dd if=/dev/disk/by-id/virtio-pve2-disk1 of=/dev/null count=1 iflag=direct'";
        for (name, is_reached) in [("disk_broken", true), ("cable_out", false), ("power_off", false)] {
            fault(&format!("fault={name}"))?;
            let output = user.run(&format!("{read}; true"))?;
            ensure!(
                !output.contains("1+0 records in") && output.contains("UNREACHABLE") != is_reached,
                "{name}: {output}"
            );
            fault(&format!("fault={name} state=absent"))?;
            ensure!(user.run(read)?.contains("1+0 records in"), "{name} does not end");
        }
        let foreign =
            user.run(&format!("! {DOWN} -e 'pve_lab_engine={engine} pve_lab_directory=other'"))?;
        ensure!(
            foreign.contains("started by another user"),
            "{engine}: another's lab is not refused: {foreign}"
        );
        let base = user.run("ls cache")?.trim().trim_end_matches(".tar").replace("base-", "base:");
        user.run(&format!("{DOWN} -e pve_lab_engine={engine}"))?;
        nothing_is_left(engine)?;
        let made = "--format {{.Repository}}:{{.Tag}} | grep ceph-node";
        user.run(&format!("{engine} rmi $({engine} images {made}) {base}"))?;
    }
    Cmd::new("docker").args(["rmi", &debian]).read().map(drop)
}

/// What a registry has as Debian's own image, with the mirror of this machine.
fn stand_in_for_debian(dir: &Path) -> Result<String> {
    let (options, archive, name) = (dir.join("apt.conf"), dir.join("debian.tar"), "stand-in-for-debian");
    fs::write(&options, base::apt_options()?)?;
    Cmd::new("mmdebstrap")
        .args(["--quiet", "--variant=minbase", &format!("--keyring={}", base::KEYRING)])
        .args([&format!("--aptopt={}", options.display()), base::SUITE])
        .arg(&archive)
        .arg(base::mirror()?)
        .read()?;
    Cmd::new("docker").arg("import").arg(&archive).arg(name).read()?;
    fs::remove_file(archive)?;
    Ok(name.to_owned())
}

/// Somebody who has installed the tarball, on a machine without a lab.
fn installed(scene: &Scene<'_>) -> Result<Newcomer> {
    scene.lab.down(false)?;
    let mut user = Newcomer::new("lab", false)?;
    user.set_env(lab_number::VARIABLE, lab_number::suffix());
    let tarball = package::tarball(scene.project, &scene.dir())?;
    fs::copy(scene.project.path("xtask/requirements.txt"), user.home().join("requirements.txt"))
        .context("versions")?;
    user.run("pip install --quiet --constraint requirements.txt ansible-core")?;
    user.run(&format!("ansible-galaxy collection install {}", tarball.display()))?;
    Ok(user)
}

fn nothing_is_left(engine: &str) -> Result<()> {
    // In Podman the lab may have another number.
    let prefix = if engine == "docker" { crate::lab::layout::prefix() } else { "sddc-pve".to_owned() };
    let filter = format!("--filter=name={prefix}");
    for listing in [["ps", "--all"], ["volume", "ls"]] {
        same(listing[0], &"", &Cmd::new(engine).args(listing).args(["--quiet", &filter]).read()?.trim())?;
    }
    Ok(())
}
