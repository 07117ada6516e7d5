//! VMs: running, pausing, migrating, shutting down, and recovery by HA (golden files in 70-vm).

use super::high_availability::{form_cluster_without_ha, start_ha};
use crate::session::{HA_STEPS, Session};

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

pub fn commands(session: &mut Session<'_>) {
    cluster(session);
    for (node, ids) in [("pve1", &[200, 207][..]), ("pve2", &[206, 208]), ("pve3", &[202, 203, 204])] {
        ids.iter().for_each(|id| start(session, node, *id, "shared"));
    }
    start(session, "pve3", 201, "local");
    start(session, "pve1", 205, "shared");
    session.run_ok("pve1", "qm stop 205; echo 'template: 1' >>/etc/pve/qemu-server/205.conf");
    session.run_ok("pve3", "qm suspend 204");
    session.replay_all("70-vm/list/*");
    session.replay_all("70-vm/status/*");

    session.run_ok("pve2", "qm suspend 208");
    session.replay_in_order("70-vm/shutdown", "ok paused");
    session.run_ok("pve2", "qm migrate 206 pve3; echo 'lock: backup' >>/etc/pve/qemu-server/208.conf");
    session.run_ok(
        "pve3",
        r#"qm start 206; echo '{"slow_shutdown": {"206": 15}}' >/var/lib/pve-lab/faults.json"#,
    );
    session.replay("70-vm/shutdown/timeout");

    session.replay_in_order("70-vm/migrate", "locked local-disk online");
    session.run_ok("pve2", "qm suspend 200");
    session.replay_in_order("70-vm/migrate", "paused paused-afterwards");
    session.run_ok("pve1", "qm migrate 200 pve3 --online");
    session.replay("70-vm/migrate/paused-offline");
    session.run_ok("pve3", "qm resume 200; qm status 200 | grep -x 'status: running'");
    // VM 206 keeps shutting down even though the shutdown command timed out.
    session.wait_until("pve3", "qm status 206 | grep -x 'status: stopped'");
}

/// VM 203 uses a snippet that exists only on pve3, so it can be live-migrated but cannot start on any other node.
pub fn recovery(session: &mut Session<'_>) {
    cluster(session);
    for (node, id) in [("pve1", 206), ("pve1", 207), ("pve3", 202), ("pve3", 203)] {
        start(session, node, id, "shared");
    }
    session.run_ok(
        "pve3",
        "mkdir -p /var/lib/vz/snippets && touch /var/lib/vz/snippets/user.yml
        printf 'cicustom: user=local:snippets/user.yml\\nide2: shared:203/vm-203-cloudinit.raw,media=cdrom\\n' >>/etc/pve/qemu-server/203.conf
        ha-manager add vm:202 && ha-manager add vm:203 && ha-manager add vm:206 --state ignored",
    );
    start_ha(session, "pve2");
    session.wait_until("pve1", "ha-manager status | grep -q '^master pve2'");
    start_ha(session, "pve1");
    start_ha(session, "pve3");
    session.replay_until_match("70-vm/ha/1-started");
    let run_on_all = |session: &Session<'_>, nodes: &[&str], command: &str| {
        nodes.iter().for_each(|node| drop(session.run_ok(node, command)))
    };
    run_on_all(session, &NODES, &format!(": >{HA_STEPS}"));
    session.run_ok("pve1", "ha-manager crm-command node-maintenance enable pve3");
    session.replay_stepping_ha("70-vm/ha/maintenance", &["pve3", "pve1", "pve2"]);
    run_on_all(session, &NODES, &format!("rm {HA_STEPS}"));
    session.run_ok("pve1", "ha-manager crm-command node-maintenance disable pve3");
    session.wait_until("pve1", "ha-manager status | grep -c '(pve3, started)' | grep -qx 2");
    // These delays are long enough for the node to be reported as dead before it is fenced.
    let survivors = ["pve2", "pve1"];
    run_on_all(session, &survivors, &format!(": >{HA_STEPS}; echo 0.5 >/var/lib/pve-lab/delays"));
    session.lab.kill("pve3");
    session.replay_stepping_ha("70-vm/ha/2-power-lost", &survivors);
    session.replay_stepping_ha("70-vm/ha/3-fence", &survivors);
    run_on_all(session, &survivors, "echo off >/var/lib/pve-lab/delays");
    for state in ["4-recovered", "5-start-failed", "6-next-node", "7-error"] {
        session.replay_stepping_ha(&format!("70-vm/ha/{state}"), &survivors);
    }
}

fn cluster(session: &mut Session<'_>) {
    form_cluster_without_ha(session, &NODES);
    let settings = "printf '\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >>/etc/pve/storage.cfg
        pvesh set /cluster/options --migration secure,network=10.89.0.0/24";
    session.run_ok("pve1", settings);
}

fn start(session: &Session<'_>, node: &str, id: u32, storage: &str) {
    let config =
        format!("memory: 64\nname: vm{id}\nnet0: virtio\nscsi0: {storage}:{id}/vm-{id}-disk-0.raw,size=64M");
    session.run_ok(node, &format!("echo '{config}' >/etc/pve/qemu-server/{id}.conf && qm start {id}"));
}
