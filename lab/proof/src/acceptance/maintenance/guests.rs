//! Scenario that runs the playbooks with realistic virtual machines: with a snippet that exists on only one node, a
//! stale replica, a local disk, and a running backup.

use anyhow::{Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed, ensure_refused};
use crate::lab::Node;

const STORAGES: &str = "dir: local\n\tpath /var/lib/vz\n\tcontent images,snippets\n\ndir: shared\n\tpath /srv\n\tshared 1\n\n\
                        dir: tank\n\tpath /tank\n\tis_mountpoint 1\n";
/// Shell script that imitates a backup of guest 100 and runs until it is stopped.
const BACKUP_SCRIPT: &str = r#"
    upid=$(printf "UPID:%s:%08X:%08X:6944A3C5:vzdump:100:root@pam:" "$(hostname)" $$ "$(cut -d" " -f22 /proc/$$/stat)")
    mkdir -p /var/log/pve/tasks/5
    echo "INFO: 40% of 8 GiB" >"/var/log/pve/tasks/5/$upid"
    echo "$upid 0" >>/var/log/pve/tasks/active
    exec sleep infinity
"#;
const FAILING_REPLICATION: &str =
    r#"{"200":{"local/pve2":{"last_sync":1700000000,"fail_count":4,"error":"out of space"}}}"#;

/// Runs all cases on the same cluster.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    ctx.sh(nodes[0], &format!("printf %s '{STORAGES}' >/etc/pve/storage.cfg"))?;
    snippets(ctx, &nodes)?;
    replication(ctx, nodes[0])?;
    local_disk(ctx, nodes[2])
}

fn start_vm(ctx: &ScenarioContext<'_>, node: Node, vmid: u32, config: &str) -> Result<()> {
    let path = format!("/etc/pve/nodes/{node}/qemu-server/{vmid}.conf");
    ctx.sh(node, &format!("printf 'memory: 64\\n{config}' >{path} && qm start {vmid}")).map(drop)
}

fn snippets(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    const SNIPPET: &str = "/var/lib/vz/snippets/user.yml";
    let install_snippet = |node: &Node| ctx.sh(*node, &format!("install -D /dev/null {SNIPPET}")).map(drop);
    install_snippet(&nodes[0])?;
    let config =
        "cicustom: user=local:snippets/user.yml\\nide2: shared:200/vm-200-cloudinit.qcow2,media=cdrom\\n";
    start_vm(ctx, nodes[0], 200, config)?;
    let ha = |label| ctx.play("ha.yml", label).args(["-e", r#"{"pve_ha_resources": ["vm:200"]}"#]);
    ensure_refused(
        &ha("no-snippet").run()?,
        &["vm:200 cannot start on pve2, pve3 without local:snippets/user.yml"],
    )?;
    nodes.iter().try_for_each(install_snippet)?;
    ha("with-snippet").succeed()?;
    ctx.sh(nodes[1], &format!("rm {SNIPPET}"))?;
    assert_check_fails(ctx, "snippet-lost", "vm:200 cannot start on pve2 without local:snippets/user.yml")?;
    install_snippet(&nodes[1])
}

fn assert_check_fails(ctx: &ScenarioContext<'_>, label: &str, text: &str) -> Result<()> {
    let run = ctx.play("check.yml", label).run()?;
    let output = run.output.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(
        !run.is_success && output.contains(text),
        "check.yml did not fail with {text:?}:\n{}",
        run.output
    );
    Ok(())
}

fn replication(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.sh(
        node,
        "mkdir -p /var/lib/pve-manager; printf 'local: 200-0\\n\\ttarget pve2\\n' >/etc/pve/replication.cfg",
    )?;
    ctx.lab.write(node, "/var/lib/pve-manager/pve-replication-state.json", FAILING_REPLICATION)?;
    assert_check_fails(ctx, "job-fails", "replication job 200-0 to pve2 is failing")?;
    ctx.sh(node, "rm /etc/pve/replication.cfg").map(drop)
}

fn local_disk(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let play = |label: &str, setting: &str| {
        ctx.play("maintenance.yml", label).args(["-e", "pve_maintenance=pve3", "-e", setting])
    };
    const COPY_LOCAL_DISKS: &str = "pve_maintenance_local_disks=true";
    ctx.sh(node, "mkdir -p /tank && mount -t tmpfs tank /tank")?;
    start_vm(ctx, node, 201, "scsi0: tank:201/vm-201-disk-0.raw,size=1M\\n")?;
    start_vm(ctx, node, 202, "scsi0: local:202/vm-202-disk-0.raw,size=9000T\\n")?;
    ensure_failed(
        &play("no-space", COPY_LOCAL_DISKS).run()?,
        &["pve1 lacks storage tank (not active on that node)", "can spare"],
    )?;
    ctx.sh(node, "qm stop 201 && sed -i s/9000T/1M/ /etc/pve/nodes/pve3/qemu-server/202.conf")?;

    ctx.lab.write(node, "/root/backup.sh", BACKUP_SCRIPT)?;
    ctx.sh(node, "systemd-run --quiet --unit=backup sh /root/backup.sh")?;
    ctx.wait_until(node, "grep -q vzdump /var/log/pve/tasks/active")?;
    let waiting = play("backup-runs", COPY_LOCAL_DISKS).args(["-e", "pve_maintenance_timeout=45"]).run()?;
    ensure_failed(&waiting, &["[tasks-running]"])?;
    let progress = "\npve3 is waiting for the backup of guest 100 (INFO: 40% of 8 GiB)\n";
    ensure!(waiting.output.contains(progress), "no progress is shown:\n{}", waiting.output);
    ctx.sh(node, "systemctl stop backup")?;
    let run = play("backup-ended", COPY_LOCAL_DISKS).succeed()?;
    ensure!(run.output.contains("VM 202 migrates to"), "the plan is not shown:\n{}", run.output);

    play("back", "pve_maintenance_state=absent").succeed()?;
    ensure_eq(
        "status of VM 202 on its original node",
        &"status: running",
        &ctx.sh(node, "qm status 202")?.trim(),
    )?;
    ctx.lab.down(false)
}
