//! Virtual machines as people have them, through the playbooks: with a snippet of one node, a replica that is stale, a local disk, and a
//! backup that runs.

use anyhow::{Result, ensure};

use super::scene::{Scene, failed, refused, same};
use crate::lab::Node;

const STORAGES: &str = "dir: local\n\tpath /var/lib/vz\n\tcontent images,snippets\n\ndir: shared\n\tpath /srv\n\tshared 1\n\n\
                        dir: tank\n\tpath /tank\n\tis_mountpoint 1\n";
/// A backup of guest 100 that runs until it is stopped.
const BACKUP: &str = r#"
    upid=$(printf "UPID:%s:%08X:%08X:6944A3C5:vzdump:100:root@pam:" "$(hostname)" $$ "$(cut -d" " -f22 /proc/$$/stat)")
    mkdir -p /var/log/pve/tasks/5
    echo "INFO: 40% of 8 GiB" >"/var/log/pve/tasks/5/$upid"
    echo "$upid 0" >>/var/log/pve/tasks/active
    exec sleep infinity
"#;
const FAILING: &str =
    r#"{"200":{"local/pve2":{"last_sync":1700000000,"fail_count":4,"error":"out of space"}}}"#;

/// One cluster through all of it.
pub fn all(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    scene.sh(nodes[0], &format!("printf %s '{STORAGES}' >/etc/pve/storage.cfg"))?;
    snippets(scene, &nodes)?;
    replication(scene, nodes[0])?;
    local_disk(scene, nodes[2])
}

fn start(scene: &Scene<'_>, node: Node, vmid: u32, config: &str) -> Result<()> {
    let path = format!("/etc/pve/nodes/{node}/qemu-server/{vmid}.conf");
    scene.sh(node, &format!("printf 'memory: 64\\n{config}' >{path} && qm start {vmid}")).map(drop)
}

fn snippets(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    const FILE: &str = "/var/lib/vz/snippets/user.yml";
    let give = |node: &Node| scene.sh(*node, &format!("install -D /dev/null {FILE}")).map(drop);
    give(&nodes[0])?;
    let config =
        "cicustom: user=local:snippets/user.yml\\nide2: shared:200/vm-200-cloudinit.qcow2,media=cdrom\\n";
    start(scene, nodes[0], 200, config)?;
    let ha = |label| scene.play("ha.yml", label).args(["-e", r#"{"pve_ha_resources": ["vm:200"]}"#]);
    refused(&ha("no-snippet").run()?, &["vm:200 can't start on pve2, pve3 without local:snippets/user.yml"])?;
    nodes.iter().try_for_each(give)?;
    ha("with-snippet").succeed()?;
    scene.sh(nodes[1], &format!("rm {FILE}"))?;
    says(scene, "snippet-lost", "vm:200 can't start on pve2 without local:snippets/user.yml")?;
    give(&nodes[1])
}

fn says(scene: &Scene<'_>, label: &str, text: &str) -> Result<()> {
    let run = scene.play("check.yml", label).run()?;
    let output = run.output.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(!run.is_success && output.contains(text), "check does not fail with {text:?}:\n{}", run.output);
    Ok(())
}

fn replication(scene: &Scene<'_>, node: Node) -> Result<()> {
    scene.sh(
        node,
        "mkdir -p /var/lib/pve-manager; printf 'local: 200-0\\n\\ttarget pve2\\n' >/etc/pve/replication.cfg",
    )?;
    scene.lab.write(node, "/var/lib/pve-manager/pve-replication-state.json", FAILING)?;
    says(scene, "job-fails", "replication job 200-0 to pve2 fails")?;
    scene.sh(node, "rm /etc/pve/replication.cfg").map(drop)
}

fn local_disk(scene: &Scene<'_>, node: Node) -> Result<()> {
    let play = |label: &str, setting: &str| {
        scene.play("maintenance.yml", label).args(["-e", "pve_maintenance=pve3", "-e", setting])
    };
    const COPY: &str = "pve_maintenance_local_disks=true";
    scene.sh(node, "mkdir -p /tank && mount -t tmpfs tank /tank")?;
    start(scene, node, 201, "scsi0: tank:201/vm-201-disk-0.raw,size=1M\\n")?;
    start(scene, node, 202, "scsi0: local:202/vm-202-disk-0.raw,size=9000T\\n")?;
    failed(
        &play("no-room", COPY).run()?,
        &["pve1 lacks storage tank (it is not active there)", "can spare"],
    )?;
    scene.sh(node, "qm stop 201 && sed -i s/9000T/1M/ /etc/pve/nodes/pve3/qemu-server/202.conf")?;

    scene.lab.write(node, "/root/backup.sh", BACKUP)?;
    scene.sh(node, "systemd-run --quiet --unit=backup sh /root/backup.sh")?;
    scene.until(node, "grep -q vzdump /var/log/pve/tasks/active")?;
    let patient = play("backup-runs", COPY).args(["-e", "pve_maintenance_timeout=45"]).run()?;
    failed(&patient, &["[tasks-running]"])?;
    let progress = "\npve3 waits for the backup of guest 100 (INFO: 40% of 8 GiB)\n";
    ensure!(patient.output.contains(progress), "no progress is shown:\n{}", patient.output);
    scene.sh(node, "systemctl stop backup")?;
    let run = play("backup-ended", COPY).succeed()?;
    ensure!(run.output.contains("VM 202 migrates to"), "the plan is not shown:\n{}", run.output);

    play("back", "pve_maintenance_state=absent").succeed()?;
    same("VM 202 at home", &"status: running", &scene.sh(node, "qm status 202")?.trim())?;
    scene.lab.down(false)
}
