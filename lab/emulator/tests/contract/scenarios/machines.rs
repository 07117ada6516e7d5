//! Virtual machines that run, pause, migrate, shut down, and are recovered by high availability (golden 70-vm).

use super::high_availability::manage;
use crate::session::{HA_STEPS, Session};

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];

pub fn commands(session: &mut Session<'_>) {
    cluster(session);
    for (node, ids) in [("pve1", &[200, 207][..]), ("pve2", &[206, 208]), ("pve3", &[202, 203, 204])] {
        ids.iter().for_each(|id| start(session, node, *id, "shared"));
    }
    start(session, "pve3", 201, "local");
    start(session, "pve1", 205, "shared");
    session.must("pve1", "qm stop 205; echo 'template: 1' >>/etc/pve/qemu-server/205.conf");
    session.must("pve3", "qm suspend 204");
    session.all("70-vm/list/*");
    session.all("70-vm/status/*");

    session.must("pve2", "qm suspend 208");
    session.sequence("70-vm/shutdown", "ok paused");
    session.must("pve2", "qm migrate 206 pve3; echo 'lock: backup' >>/etc/pve/qemu-server/208.conf");
    session
        .must("pve3", r#"qm start 206; echo '{"slow_shutdown": {"206": 15}}' >/var/lib/pve-lab/faults.json"#);
    session.case("70-vm/shutdown/timeout");

    session.sequence("70-vm/migrate", "locked local-disk online");
    session.must("pve2", "qm suspend 200");
    session.sequence("70-vm/migrate", "paused paused-afterwards");
    session.must("pve1", "qm migrate 200 pve3 --online");
    session.case("70-vm/migrate/paused-offline");
    session.must("pve3", "qm resume 200; qm status 200 | grep -x 'status: running'");
    // It has gone on shutting down.
    session.until("pve3", "qm status 206 | grep -x 'status: stopped'");
}

/// 203 has a snippet that only pve3 has: it migrates live, and starts nowhere else.
pub fn recovery(session: &mut Session<'_>) {
    cluster(session);
    for (node, id) in [("pve1", 206), ("pve1", 207), ("pve3", 202), ("pve3", 203)] {
        start(session, node, id, "shared");
    }
    session.must(
        "pve3",
        "mkdir -p /var/lib/vz/snippets && touch /var/lib/vz/snippets/user.yml
        printf 'cicustom: user=local:snippets/user.yml\\nide2: shared:203/vm-203-cloudinit.raw,media=cdrom\\n' >>/etc/pve/qemu-server/203.conf
        ha-manager add vm:202 && ha-manager add vm:203 && ha-manager add vm:206 --state ignored",
    );
    manage(session, "pve2");
    session.until("pve1", "ha-manager status | grep -q '^master pve2'");
    manage(session, "pve1");
    manage(session, "pve3");
    session.reaches("70-vm/ha/1-started");
    let on_all = |session: &Session<'_>, nodes: &[&str], command: &str| {
        nodes.iter().for_each(|node| drop(session.must(node, command)))
    };
    on_all(session, &NODES, &format!(": >{HA_STEPS}"));
    session.must("pve1", "ha-manager crm-command node-maintenance enable pve3");
    session.passes("70-vm/ha/maintenance", &["pve3", "pve1", "pve2"]);
    on_all(session, &NODES, &format!("rm {HA_STEPS}"));
    session.must("pve1", "ha-manager crm-command node-maintenance disable pve3");
    session.until("pve1", "ha-manager status | grep -c '(pve3, started)' | grep -qx 2");
    // Slow enough that the node is called dead before it is fenced.
    let left = ["pve2", "pve1"];
    on_all(session, &left, &format!(": >{HA_STEPS}; echo 0.5 >/var/lib/pve-lab/delays"));
    session.bench.kill("pve3");
    session.passes("70-vm/ha/2-power-lost", &left);
    session.passes("70-vm/ha/3-fence", &left);
    session.delays(&left, false);
    for state in ["4-recovered", "5-start-failed", "6-next-node", "7-error"] {
        session.passes(&format!("70-vm/ha/{state}"), &left);
    }
}

fn cluster(session: &mut Session<'_>) {
    session.cluster(&NODES);
    session.delays(&NODES, false);
    let settings = "printf '\\ndir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >>/etc/pve/storage.cfg
        pvesh set /cluster/options --migration secure,network=10.89.0.0/24";
    session.must("pve1", &session.bench.here(settings));
}

fn start(session: &Session<'_>, node: &str, id: u32, storage: &str) {
    let config =
        format!("memory: 64\nname: vm{id}\nnet0: virtio\nscsi0: {storage}:{id}/vm-{id}-disk-0.raw,size=64M");
    session.must(node, &format!("echo '{config}' >/etc/pve/qemu-server/{id}.conf && qm start {id}"));
}
