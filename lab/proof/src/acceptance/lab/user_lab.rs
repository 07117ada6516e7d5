//! Tests the lab as `docs/lab.md` describes it for users who want to test their own role: installed from the tarball,
//! without Rust and without a checkout.

use std::fs;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use lab_nodes::base;

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::datacenter::initial_setup::community_proxmox_dir;
use xtask::command::Cmd;
use xtask::newcomer::{Newcomer, commands};
use xtask::{lab_number, package, tool};

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "own-role",
        description: "a Docker user tests a role with the copied Molecule scenario, injects each fault, and sees a broken \
             role fail",
        run: molecule,
    },
    Scenario {
        name: "own-lab",
        description: "lab.yml builds its image in a container and starts a cluster with disks, in both Docker and Podman",
        run: playbook,
    },
];

const LAB_UP: &str = "ansible-playbook sddc.pve.lab";
const LAB_DOWN: &str = "ansible-playbook sddc.pve.lab -e pve_lab_state=absent";
const FAULTS_PLAYBOOK: &str = include_str!("../../../own-role/faults.yml");

fn molecule(ctx: &ScenarioContext<'_>) -> Result<()> {
    let page = fs::read_to_string(ctx.project.path("docs/lab.md"))?;
    let blocks: Vec<&str> =
        page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let [tasks, check, ..] = blocks[..] else {
        anyhow::bail!("docs/lab.md does not contain a role and a check for it")
    };
    // Provide the base layer, which a user would build from the Debian image in a registry.
    ctx.lab.ensure_base_layer()?;
    let mut user = user_with_tarball(ctx)?;
    let community = community_proxmox_dir(ctx)?.display().to_string();
    user.run("pip install --quiet --constraint requirements.txt molecule proxmoxer requests")?;
    user.run(&format!(
        "cp -r {community}/ansible_collections/community .ansible/collections/ansible_collections"
    ))?;
    user.run("mkdir -p role/tasks")?;
    user.drop_root()?;
    let role = user.home().join("role");
    let run_in_role = |command: &str| user.run_in(&role, command);

    run_in_role("ansible-playbook sddc.pve.scenario")?;
    fs::write(role.join("tasks/main.yml"), tasks)?;
    let verify = role.join("molecule/default/verify.yml");
    fs::write(&verify, fs::read_to_string(&verify)? + check)?;
    ensure!(
        run_in_role("ansible-playbook sddc.pve.scenario")?.contains("was not changed"),
        "an existing Molecule scenario was overwritten"
    );
    run_in_role("molecule test --destroy never")?;
    fs::write(role.join("molecule/default/side_effect.yml"), FAULTS_PLAYBOOK)?;
    run_in_role("molecule side-effect")?;

    let unsupported_call = "- ansible.builtin.command: pvesh get /cluster/sdn/zones\n  failed_when: false\n";
    for (broken_tasks, expected_error) in [
        (
            tasks.replace("groups: [ops]", "groups: [other]").replace("--groupid ops", "--groupid other"),
            "Check that Jane",
        ),
        (format!("{tasks}{unsupported_call}"), "GET /cluster/sdn/zones"),
    ] {
        fs::write(role.join("tasks/main.yml"), broken_tasks)?;
        run_in_role("molecule converge")?;
        let output = run_in_role("! molecule verify")?;
        let last_task = output.rsplit("TASK [").next().unwrap_or_default();
        ensure!(
            last_task.contains(expected_error),
            "a broken role does not fail with {expected_error:?}:\n{output}"
        );
    }
    run_in_role("molecule destroy")?;
    ensure_no_leftovers("docker")
}

fn playbook(ctx: &ScenarioContext<'_>) -> Result<()> {
    let page = fs::read_to_string(ctx.project.path("docs/lab.md"))?;
    let user = user_with_tarball(ctx)?;
    tool::require("podman", "podman")?;
    tool::ensure_installed("netavark", "netavark", || Path::new("/usr/lib/podman/netavark").exists())?;
    ctx.lab.ensure_base_layer()?;
    let start = Instant::now();
    for command in commands(&page, "ansible-playbook ").iter().filter(|command| command.contains("lab")) {
        user.run(command)?;
        println!("{command}: {:.0} s in total", start.elapsed().as_secs_f32());
    }
    ensure_no_leftovers("docker")?;

    user.run("echo '[proxmox_nodes]' >hosts.ini")?;
    let refusal = user.run(&format!("! {LAB_UP} -e pve_lab_inventory=hosts.ini"))?;
    ensure!(
        refusal.contains("was not written by the lab"),
        "overwriting a foreign inventory was not refused: {refusal}"
    );
    ensure!(
        user.run(&format!("{LAB_UP} --check"))?.contains("would create pve1, pve2, pve3"),
        "--check shows no plan"
    );
    ensure_no_leftovers("docker")?;

    // The extra package forces a new layer. Podman has no Debian image, so it can only get the layer from the cache.
    let debian = stand_in_for_debian(&ctx.dir())?;
    for engine in ["docker", "podman"] {
        if let Err(error) = lab_with_disks(&user, engine, &debian) {
            // The test runner removes only Docker labs, and a Podman lab would keep the subnets from later tests.
            user.run(&format!("{LAB_DOWN} -e pve_lab_engine={engine}"))
                .with_context(|| format!("cannot remove the lab after this failure: {error:#}"))?;
            return Err(error);
        }
    }
    Cmd::new("docker").args(["rmi", &debian]).read().map(drop)
}

/// Starts a lab with disks in `engine`, injects faults, and removes the lab.
fn lab_with_disks(user: &Newcomer, engine: &str, debian: &str) -> Result<()> {
    let options = format!(
        "-e 'pve_lab_engine={engine} pve_lab_nodes=2 pve_lab_disks=1 pve_lab_packages=jq pve_lab_cache=cache \
         pve_lab_debian_image={debian}'"
    );
    user.run(&format!("{LAB_UP} {options}"))?;
    ensure!(
        user.run(&format!("{LAB_UP} {options}"))?.contains("changed=0"),
        "{engine}: the second run made changes"
    );
    if engine == "podman" {
        ensure_docker_refuses_the_same_subnets(user)?;
    }
    let check_command =
        "jq -n 1 && pvecm status | grep -q \"^Total votes: *2\" && test -b /dev/disk/by-id/*-disk1";
    user.run(&format!("ansible -i lab.ini all -m shell -a '{check_command}'"))?;
    let fault = |extra_args: &str| {
        user.run(&format!(
            "ansible localhost -m sddc.pve.pve_lab_fault -a 'engine={engine} node=pve2 {extra_args}'"
        ))
    };
    let read_disk = "ansible -i lab.ini pve2 -a 'dd if=/dev/disk/by-id/virtio-pve2-disk1 of=/dev/null count=1 iflag=direct'";
    for (name, is_reachable) in [("disk_broken", true), ("cable_out", false), ("power_off", false)] {
        fault(&format!("fault={name}"))?;
        let output = user.run(&format!("{read_disk}; true"))?;
        ensure!(
            !output.contains("1+0 records in") && output.contains("UNREACHABLE") != is_reachable,
            "{name}: {output}"
        );
        fault(&format!("fault={name} state=absent"))?;
        ensure!(user.run(read_disk)?.contains("1+0 records in"), "the fault {name} was not cleared");
    }
    let other_user_output =
        user.run(&format!("! {LAB_DOWN} -e 'pve_lab_engine={engine} pve_lab_directory=other'"))?;
    ensure!(
        other_user_output.contains("started by another user"),
        "{engine}: removing another user's lab was not refused: {other_user_output}"
    );
    let base = user.run("ls cache")?.trim().trim_end_matches(".tar").replace("base-", "base:");
    user.run(&format!("{LAB_DOWN} -e pve_lab_engine={engine}"))?;
    ensure_no_leftovers(engine)?;
    // The images of other labs on this host may be in use.
    let (listing, prefix) = ("images --format {{.Repository}}:{{.Tag}}", name_prefix(engine));
    user.run(&format!("{engine} rmi $({engine} {listing} | grep '{prefix}.*ceph-node') {base}"))?;
    Ok(())
}

/// Checks that a Docker lab with the number of the running Podman lab is refused, and that nothing is created.
fn ensure_docker_refuses_the_same_subnets(user: &Newcomer) -> Result<()> {
    let options = "pve_lab_engine=docker pve_lab_directory=other pve_lab_inventory=other.ini";
    let refusal = user.run(&format!("! SDDC_PVE_LAB=${{SDDC_PVE_LAB:-1}} {LAB_UP} -e '{options}'"))?;
    ensure!(refusal.contains("the interface podman"), "subnets that are in use were not refused: {refusal}");
    user.run("test ! -e other.ini")?;
    ensure_no_leftovers("docker")
}

/// Builds a stand-in for the official Debian image from this host's mirror, and returns its name.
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

/// Returns a user who has installed the tarball, on a host without a running lab.
fn user_with_tarball(ctx: &ScenarioContext<'_>) -> Result<Newcomer> {
    ctx.lab.down(false)?;
    let mut user = Newcomer::new("lab", false)?;
    user.set_env(lab_number::VARIABLE, lab_number::suffix());
    let tarball = package::tarball(ctx.project, &ctx.dir())?;
    fs::copy(ctx.project.path("xtask/requirements.txt"), user.home().join("requirements.txt"))
        .context("cannot copy requirements.txt")?;
    user.run("pip install --quiet --constraint requirements.txt ansible-core")?;
    user.run(&format!("ansible-galaxy collection install {}", tarball.display()))?;
    Ok(user)
}

/// Returns the prefix of the lab's containers, volumes and images. The lab may have a different number in Podman.
fn name_prefix(engine: &str) -> String {
    if engine == "docker" { crate::lab::layout::prefix() } else { "sddc-pve".to_owned() }
}

fn ensure_no_leftovers(engine: &str) -> Result<()> {
    let filter = format!("--filter=name={}", name_prefix(engine));
    for listing in [["ps", "--all"], ["volume", "ls"]] {
        ensure_eq(
            listing[0],
            &"",
            &Cmd::new(engine).args(listing).args(["--quiet", &filter]).read()?.trim(),
        )?;
    }
    Ok(())
}
