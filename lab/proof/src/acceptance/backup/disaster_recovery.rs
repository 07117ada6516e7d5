//! Disaster recovery scenarios: the loss of the whole cluster, a member, quorum or power. Each recovery is also
//! interrupted once, and the next run must complete it.

use std::fs;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;

use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::play::{Play, Run};
use crate::acceptance::quorum::qdevice;
use crate::acceptance::{Scenario, ceph, ha};
use crate::lab::{LINKS, Lab, Node};
use crate::{stop_at_step, wait};
use xtask::command::Cmd;
use xtask::tool;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "restore",
        description: "all nodes are destroyed and restored from an archive that age can decrypt; an old API token still \
             works, and no guest starts until requested",
        run: restore,
    },
    Scenario {
        name: "reinstate",
        description: "a reinstalled member of a two-node cluster returns with its guests and quorum device, and its old key \
             is revoked",
        run: reinstate,
    },
    Scenario {
        name: "reinstate-ceph",
        description: "a reinstalled member returns with its Ceph monitor, manager and OSD, and every object is intact",
        run: reinstate_ceph,
    },
    Scenario {
        name: "quorum-lost",
        description: "two of five nodes continue without the other three, but only once none of those three responds",
        run: quorum_lost,
    },
    Scenario {
        name: "cold-start",
        description: "the cluster is shut down by the playbook and by a UPS command, and restarts exactly the guests that \
             were running",
        run: cold_start,
    },
];

pub(crate) const ARCHIVE_PASSWORD_ARG: &str = "pve_archive_password=correct-horse-battery";
const LIST_RUNNING_GUESTS: &str = "{ qm list; pct list; } | awk '/running/ { print $1 }' | sort | xargs";
/// The shutdown command as a UPS daemon would run it.
const UPS_SHUTDOWN_COMMAND: &str = "/usr/local/lib/sddc-pve/0.1.0/pve shutdown 300";

/// Creates and starts a container that starts on boot and has its disk on the given storage.
pub(crate) fn start_guest(ctx: &ScenarioContext<'_>, node: Node, vmid: u32, storage: &str) -> Result<()> {
    let script = format!(
        "mkdir -p /var/lib/vz/images/{vmid} && touch /var/lib/vz/images/{vmid}/a.raw && \
         printf 'onboot: 1\\nmemory: 64\\nrootfs: {storage}:{vmid}/a.raw\\n' >/etc/pve/local/lxc/{vmid}.conf && pct start {vmid}"
    );
    ctx.sh(node, &script).map(drop)
}

pub(crate) fn running_guests(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<Vec<String>> {
    nodes.iter().map(|node| Ok(ctx.sh(*node, LIST_RUNNING_GUESTS)?.trim().to_owned())).collect()
}

/// Runs the playbook and kills its operation on the node at the given step.
fn kill_at_step(
    ctx: &ScenarioContext<'_>,
    play: Play<'_>,
    node: Node,
    kind: &str,
    step: &str,
) -> Result<Run> {
    let watcher = stop_at_step::watch(node, kind, step)?;
    thread::scope(|threads| {
        let play = threads.spawn(|| play.run());
        let kill_result = watcher.await_paused_while(|| !play.is_finished()).and_then(|paused| {
            paused.with_context(|| format!("the playbook ended before the step {step:?}"))?;
            stop_at_step::kill(&ctx.lab, node)
        });
        let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
        kill_result
            .with_context(|| format!("the operation was not killed; failed tasks: {:?}", run.failed))?;
        ensure!(!run.is_success, "the playbook succeeded although it was killed at {step:?}");
        Ok(run)
    })
}

/// Writes a backup archive to the scenario's directory and returns its path.
pub(crate) fn back_up(ctx: &ScenarioContext<'_>, play: Play<'_>) -> Result<PathBuf> {
    play.args(["-e", ARCHIVE_PASSWORD_ARG, "-e", &json!({"pve_archive_dir": ctx.dir()}).to_string()])
        .succeed()?;
    latest_archive(ctx)
}

pub(crate) fn latest_archive(ctx: &ScenarioContext<'_>) -> Result<PathBuf> {
    let files = fs::read_dir(ctx.dir())?.flatten().map(|entry| entry.path());
    files
        .filter(|path| path.to_string_lossy().ends_with("Z.tar.gz.age"))
        .max()
        .context("no archive was written")
}

/// Unpacks the archive into the scenario's directory with the documented command, entering the password at its prompt.
fn unpack_with_age(ctx: &ScenarioContext<'_>, file: &std::path::Path) -> Result<()> {
    tool::require("age", "age")?;
    let command = format!("age --decrypt {} | tar xz", file.display());
    let password = ARCHIVE_PASSWORD_ARG.split_once('=').unwrap_or_default().1;
    let with_password = format!("echo {password} | script --quiet --return --command '{command}' /dev/null");
    Cmd::new("sh").args(["-c", &with_password]).dir(ctx.dir()).read().map(drop)
}

/// Verifies that a backup is refused if YAML parsed the password as a number, or if the archive file already exists.
fn refused_backups(ctx: &ScenarioContext<'_>) -> Result<()> {
    let numeric_password =
        ctx.play("backup.yml", "number").args(["-e", "{pve_archive_password: 012345670123456}"]);
    ensure_refused(
        &numeric_password.run()?,
        &["pve_archive_password is not a string", "put the password in quotes"],
    )?;
    let dir = ctx.dir().join("taken");
    fs::create_dir(&dir)?;
    let list_archive_names = "seq $(date +%s) $(($(date +%s) + 3600)) | sed s/^/@/ | date -uf - +sddc-cluster-%Y%m%dT%H%M%SZ.tar.gz.age";
    Cmd::new("sh").args(["-c", &format!("{list_archive_names} | xargs touch")]).dir(&dir).read()?;
    let play = ctx.play("backup.yml", "name-taken").args([
        "-e",
        ARCHIVE_PASSWORD_ARG,
        "-e",
        &json!({"pve_archive_dir": dir}).to_string(),
    ]);
    ensure_refused(&play.run()?, &["no archive was written"])?;
    ensure_eq(
        "overwritten files",
        &"",
        &Cmd::new("find").args([".", "-type", "f", "-size", "+0"]).dir(&dir).read()?.trim(),
    )?;
    Ok(fs::remove_dir_all(dir)?)
}

/// Verifies that a run does not warn about the guests that it holds back itself, or say that no node joins.
fn ensure_no_misleading_output(run: &Run) -> Result<()> {
    for text in ["guests-released", "no nodes left to join"] {
        ensure!(!run.output.contains(text), "the output contains {text:?}");
    }
    Ok(())
}

fn restore(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(3)?;
    ctx.sh(nodes[0], ha::DEFINE_STORAGES)?;
    for (node, vmid, storage) in [(0, 100, "shared"), (1, 101, "local"), (2, 102, "shared")] {
        start_guest(ctx, nodes[node], vmid, storage)?;
    }
    ctx.sh(nodes[0], "ha-manager add ct:102 && pveum user add anna@pve && echo A=1 >/etc/pve/.env")?;
    ctx.sh(nodes[0], "pvesh create /cluster/backup --id nightly --all 1 --storage local --schedule 02:00")?;
    let token = ctx.sh(nodes[0], "pveum user token add root@pam before --privsep 0 --output-format json")?;
    let token = serde_json::from_str::<serde_json::Value>(&token)?["value"]
        .as_str()
        .context("pveum printed no token")?
        .to_owned();
    let state_command = "cd /etc/pve; sha256sum .env pve-root-ca.pem user.cfg storage.cfg nodes/*/lxc/* /etc/corosync/authkey; pvecm nodes | cut -c-26";
    let (before, old_key) =
        (ctx.sh(nodes[1], state_command)?, ctx.sh(nodes[2], "cut -d' ' -f2 /root/.ssh/id_rsa.pub")?);
    refused_backups(ctx)?;
    ctx.sh(nodes[1], "mkdir -p /etc/modprobe.d && ln -s /dev/null /etc/modprobe.d/masked.conf")?;
    let file = back_up(ctx, ctx.play("backup.yml", "backup"))?;
    unpack_with_age(ctx, &file)?;
    let text = fs::read_to_string(ctx.dir().join("nodes/pve2/etc/hosts"))?
        + &fs::read_to_string(ctx.dir().join("etc/pve/user.cfg"))?;
    ensure!(
        text.contains("anna@pve") && text.contains("pve2"),
        "the decrypted archive has unexpected content: {text}"
    );
    let restore_from = |file: &PathBuf, label| {
        ctx.play("restore.yml", label).args([
            "-e",
            ARCHIVE_PASSWORD_ARG,
            "-e",
            &json!({"pve_archive": file}).to_string(),
        ])
    };

    ctx.sh(nodes[1], "pct stop 101 && rm /etc/pve/local/lxc/101.conf")?;
    restore_from(&file, "one-guest").args(["-e", "pve_restore_only=101"]).succeed()?;
    ensure_eq("restored files", &before, &ctx.sh(nodes[1], state_command)?)?;
    ctx.lab.reset(&nodes[..2])?;
    let baseline = ctx.baseline(&nodes[..2])?;
    ensure_refused(
        &restore_from(&file, "member-lives").run()?,
        &["pve3 is still a member", "sddc.pve.reinstate"],
    )?;
    let (damaged, content) = (ctx.dir().join("damaged"), fs::read(&file)?);
    fs::write(&damaged, &content[..content.len() / 2])?;
    ensure_refused(&restore_from(&damaged, "damaged").run()?, &["damaged or truncated"])?;
    fs::File::create(&damaged)?.set_len(21 << 20)?;
    ensure_refused(&restore_from(&damaged, "oversized").run()?, &["larger than 20 MiB"])?;
    ctx.ensure_unchanged(&baseline)?;

    ctx.lab.reset(&nodes)?;
    let baseline = ctx.baseline(&nodes)?;
    restore_from(&file, "preview").args(["--check", "--diff"]).succeed()?;
    ctx.ensure_unchanged(&baseline)?;
    kill_at_step(ctx, restore_from(&file, "killed"), nodes[0], "restore", "pvecm updatecerts")?;
    ensure_no_misleading_output(&restore_from(&file, "restore").args(QUICK_ARGS).succeed()?)?;
    ctx.await_healthy(&nodes)?;
    ensure_eq("restored files", &before, &ctx.sh(nodes[1], state_command)?)?;
    let verify_access = format!(
        "curl --silent --fail --cacert /etc/pve/pve-root-ca.pem --header 'Authorization: PVEAPIToken=root@pam!before={token}' \
         https://{}:8006/api2/json/version && ! grep -qF {} /etc/pve/priv/authorized_keys",
        nodes[2].address(LINKS[0]),
        old_key.trim()
    );
    ctx.sh(nodes[0], &verify_access)?;
    ctx.lab.stop(nodes[0])?;
    ctx.lab.start(nodes[0])?;
    ctx.wait_until(nodes[0], "systemctl is-active pve-guests")?;
    ensure_eq("running guests before start.yml", &vec![String::new(); 3], &running_guests(ctx, &nodes)?)?;
    ctx.sh(nodes[0], "! grep -s nightly /etc/pve/jobs.cfg && ! systemctl is-active pvescheduler")?;
    let start_run = ctx.play("start.yml", "start").succeed()?;
    ctx.wait_until(nodes[0], "grep nightly /etc/pve/jobs.cfg && systemctl is-active pvescheduler")?;
    ensure!(
        start_run.output.contains("container 101 on pve2 stays stopped"),
        "the guest whose disk is missing is not reported"
    );
    ctx.wait_until(nodes[2], "pct status 102 | grep running")?;
    ensure_eq("guests", &["100", "", "102"].map(String::from).into(), &running_guests(ctx, &nodes)?)?;
    ctx.lab.down(false)
}

fn reinstate(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    let (pair, lost_node) = (&nodes[..2], nodes[1]);
    let inventory = qdevice::inventory(ctx, "two", "qnetd", pair, nodes[2])?;
    let play = |playbook, label| ctx.play(playbook, label).inventory(inventory.clone()).args(QUICK_ARGS);
    play("site.yml", "form").succeed()?;
    play("qdevice.yml", "device").succeed()?;
    ctx.sh(lost_node, ha::DEFINE_STORAGES)?;
    start_guest(ctx, lost_node, 100, "shared")?;
    start_guest(ctx, lost_node, 101, "local")?;
    let (old_key, version) = (ctx.sh(lost_node, "cat /root/.ssh/id_rsa")?, ctx.config_version(lost_node)?);
    ctx.lab.write(nodes[2], "/root/old", &old_key)?;
    let login = format!(
        "chmod 600 /root/old; ssh -i /root/old -o IdentitiesOnly=yes -o BatchMode=yes -o StrictHostKeyChecking=no {} true",
        nodes[0].address(LINKS[0])
    );
    ctx.sh(nodes[2], &login)?;
    ctx.lab.reset(&[lost_node])?;
    await_members(ctx, nodes[0], 1)?;
    let advice = play("recover.yml", "advice").succeed()?.output;
    ensure!(
        advice.contains("sddc.pve.reinstate -e pve_reinstate=pve2"),
        "recover.yml does not suggest the reinstate playbook"
    );

    let reinstate_play = |label| play("reinstate.yml", label).args(["-e", "pve_reinstate=pve2"]);
    let baseline = ctx.baseline(pair)?;
    reinstate_play("preview").args(["--check"]).succeed()?;
    ctx.ensure_unchanged(&baseline)?;
    kill_at_step(ctx, reinstate_play("killed"), lost_node, "join", "start pve-cluster")?;
    let run = reinstate_play("reinstate").succeed()?;
    ensure_no_misleading_output(&run)?;
    ensure!(
        run.output.contains("container 101 on pve2 stays stopped"),
        "the guest whose disk is missing is not reported"
    );
    ctx.await_healthy(pair)?;
    qdevice::await_voting(ctx, pair)?;
    ensure_eq("config_version", &version, &ctx.config_version(lost_node)?)?;
    ensure_eq("guests", &vec!["100".to_owned()], &running_guests(ctx, &[lost_node])?)?;
    ctx.sh(nodes[2], &format!("! {{ {login}; }}"))?;
    ensure_eq(
        "changes in the second run",
        &Vec::<String>::new(),
        &reinstate_play("again").succeed()?.changed,
    )?;
    ctx.lab.down(false)
}

fn reinstate_ceph(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let (ctx, nodes) = ceph::form_with_disk_count(ctx, 3, 1)?;
    let (lost_node, ceph_vars) = (nodes[2], ceph::osd_variables(&nodes));
    ctx.play("ceph.yml", "ceph").args(["-e", &ceph_vars]).succeed()?;
    let print_identity = "ceph osd dump | awk '/^osd/ { print $1, $NF }'; cat /etc/pve/ceph.conf";
    let before = ctx.sh(nodes[0], print_identity)?;
    ctx.lab.reinstall(lost_node)?;
    let objects_hash = ceph::hash_objects(&ctx, nodes[0], "write")?;
    let reinstate_play =
        |label| ctx.play("reinstate.yml", label).args(QUICK_ARGS).args(["-e", "pve_reinstate=pve3"]);
    kill_at_step(&ctx, reinstate_play("killed"), lost_node, "ceph", "bring mon")?;
    reinstate_play("reinstate").succeed()?;
    ceph::await_ceph_healthy(&ctx, lost_node)?;
    ensure_eq("OSDs and ceph.conf", &before, &ctx.sh(lost_node, print_identity)?)?;
    ensure_eq("objects", &objects_hash, &ceph::hash_objects(&ctx, lost_node, "read")?)?;
    ensure_eq(
        "changes made by ceph.yml",
        &Vec::<String>::new(),
        &ctx.play("ceph.yml", "again").args(["-e", &ceph_vars]).succeed()?.changed,
    )?;
    ctx.lab.down(false)
}

fn quorum_lost(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(5)?;
    let survivors = &nodes[..2];
    let recover_play = |label| {
        ctx.play("recover.yml", label).args(["-e", "pve_recover=apply", "-e", "pve_gone=pve3,pve4,pve5"])
    };
    ctx.lab.kill(nodes[2])?;
    ctx.lab.kill(nodes[3])?;
    ctx.sh(nodes[4], "systemctl stop corosync")?;
    await_members(ctx, nodes[0], 2)?;
    let baseline = ctx.baseline(survivors)?;
    ensure_refused(&recover_play("still-responds").run()?, &["pve5 is reachable"])?;
    ctx.lab.kill(nodes[4])?;
    ctx.play("recover.yml", "diagnose-only").args(["-e", "pve_gone=pve3,pve4,pve5"]).succeed()?;
    ctx.ensure_unchanged(&baseline)?;
    // Reproduce the state left by a run that is killed between its two steps.
    ctx.sh(nodes[1], "systemctl stop corosync")?;
    recover_play("resumed").succeed()?;
    ctx.await_healthy(survivors)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &recover_play("again").succeed()?.changed)?;
    ctx.lab.down(false)
}

/// Waits until these nodes have powered themselves off.
pub(crate) fn await_off(nodes: &[Node]) -> Result<()> {
    wait::until("the nodes are powered off", || {
        let running: Vec<_> = Lab::running()?.into_iter().filter(|node| nodes.contains(node)).collect();
        Ok(if running.is_empty() { Ok(()) } else { Err(format!("still running: {running:?}")) })
    })
}

fn cold_start(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(3)?;
    ctx.sh(nodes[0], ha::DEFINE_STORAGES)?;
    for (node, vmid) in [(0, 100), (1, 101), (1, 102), (2, 103)] {
        start_guest(ctx, nodes[node], vmid, "shared")?;
    }
    let baseline = ctx.baseline(&nodes)?;
    ctx.play("shutdown.yml", "preview").args(["--check"]).succeed()?;
    ctx.ensure_unchanged(&baseline)?;
    ctx.sh(
        nodes[1],
        "pct stop 102 && sed -i /onboot/d /etc/pve/local/lxc/101.conf && ha-manager add ct:103",
    )?;
    ctx.wait_until(nodes[0], "ha-manager status | grep 'ct:103 (pve3, started)'")?;
    // Set different start orders on two nodes, and add a lock as if a backup had left it behind.
    ctx.sh(nodes[0], "printf 'startup: order=2\\nlock: backup\\n' >>/etc/pve/local/lxc/100.conf")?;
    ctx.sh(nodes[1], "echo 'startup: order=1,up=5' >>/etc/pve/local/lxc/101.conf")?;
    let before = running_guests(ctx, &nodes)?;
    let ensure_restored = || {
        ensure_eq("guests", &before, &running_guests(ctx, &nodes)?)?;
        ctx.wait_until(
            nodes[0],
            "ha-manager status | grep 'fencing armed' && ha-manager status | grep 'ct:103 (pve3, started)'",
        )?;
        let no_leftovers = "! ls /var/lib/pve-lab/resets && ! ls /var/lib/sddc-pve/held.json && ! ls /etc/pve/priv/sddc-pve/outage.json";
        nodes.iter().try_for_each(|node| ctx.sh(*node, no_leftovers).map(drop))
    };

    kill_at_step(ctx, ctx.play("shutdown.yml", "killed"), nodes[0], "shutdown", "shut the guests down")?;
    let output = ctx.play("shutdown.yml", "shutdown").succeed()?.output;
    ensure!(
        !output.contains("stopped forcibly") && !output.contains("order was not kept"),
        "the shutdown was not clean"
    );
    await_off(&nodes)?;
    nodes.iter().try_for_each(|node| ctx.lab.start(*node))?;
    ctx.play("start.yml", "start").args(["--forks", "1"]).succeed()?;
    ensure_restored()?;
    let start_time = |guest| ctx.sh(nodes[0], &format!("stat -c %Y /var/lib/pve-lab/shared/running/{guest}"));
    let (first_start, second_start): (u64, u64) =
        (start_time("pve2/101")?.trim().parse()?, start_time("pve1/100")?.trim().parse()?);
    ensure!(
        second_start >= first_start + 4,
        "guest 100 started at {second_start}, before the startup delay of guest 101 (started at {first_start}) had passed"
    );

    // Neither the shutdown nor the start needs a controller.
    ctx.play("shutdown.yml", "prepare").args(["-e", "pve_shutdown_prepare=true"]).succeed()?;
    ctx.sh(nodes[1], &format!("systemd-run --quiet {UPS_SHUTDOWN_COMMAND}"))?;
    await_off(&nodes)?;
    nodes.iter().try_for_each(|node| ctx.lab.start(*node))?;
    nodes
        .iter()
        .try_for_each(|node| ctx.wait_until(*node, "! test -e /etc/systemd/system/sddc-pve-start.service"))?;
    ensure_restored()?;
    ctx.lab.down(false)
}
