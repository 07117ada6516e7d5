//! Ceph through `pveceph` (see the golden transcripts in 60-ceph): the commands that fail before Ceph is set up, and the
//! life cycle of a three-node cluster with one disk per node.

use crate::session::Session;

const NODES: [&str; 3] = ["pve1", "pve2", "pve3"];
/// Programs that `pveceph` requires to be installed.
const PROGRAMS: &str = "/usr/bin/ceph-mon /usr/bin/ceph-mgr";

pub fn refusals(session: &mut Session<'_>) {
    session.install_fresh(&["pve1"]);
    session.run_ok("pve1", &format!("rm -f {PROGRAMS}"));
    session.replay_in_order("60-ceph/00-package-missing", "mgr-create mon-create osd-create status");
    session.run_ok("pve1", &format!("touch {PROGRAMS}"));
    let directory = "60-ceph/01-not-initialised";
    session.replay_in_order(
        directory,
        "api-node-status api-status mgr-create mon-create osd-create pool-ls status",
    );
    session.replay("60-ceph/02-init/bad-network");
}

pub fn cluster(session: &mut Session<'_>) {
    session.lab.set_disk_count(1);
    session.form_cluster(&NODES);
    for node in NODES {
        // The image leaves these packages for `pveceph install`.
        session.run_ok(node, "dpkg --install /srv/repository/ceph*.deb");
    }
    session.replay("60-ceph/01-not-initialised/version");
    session.replay_in_order("60-ceph/02-init", "init files again-other-node again-other-network");
    session.replay_in_order(
        "60-ceph/02-init",
        "mgr-create-without-mon osd-create-without-mon pool-create-without-mon",
    );

    session.replay_in_order("60-ceph/03-mon", "create-first create-again-same-node create-second");
    wait_for_ceph(session, "quorum_status", "quorum", 2);
    session.replay("60-ceph/03-mon/create-third");
    wait_for_ceph(session, "quorum_status", "quorum", 3);
    session.replay_in_order("60-ceph/04-mgr", "create-pve1 create-pve2 create-pve3 create-again");

    session.replay("60-ceph/06-pool/create-without-osd");
    session.replay_in_order("60-ceph/05-osd", "create-missing-device disks-before");
    session.replay_in_order(
        "60-ceph/05-osd",
        "create-pve1 create-disk-in-use disks-after create-pve2 create-pve3",
    );
    wait_for_ceph(session, "osd stat", "num_up_osds", 3);

    // The managers' own pool counts towards the number of placement groups.
    session.wait_until("pve1", "timeout 20 ceph osd pool ls | grep -qx .mgr");
    let directory = "60-ceph/06-pool";
    session.replay_in_order(directory, "create-too-many-pgs destroy-missing destroy create create-again");
    session.replay_in_order(directory, "create-bad-size set");
    session.replay_in_order("60-ceph/08-mds", "fs-create-without-mds create create-again");
    session.wait_until("pve1", "timeout 20 ceph mds stat | grep -q standby");
    session.replay("60-ceph/08-mds/fs-create");

    session.replay_in_order("60-ceph/09-destroy", "osd-up osd-out-but-up osd osd-recreate mgr mon mon-again");
    wait_for_ceph(session, "quorum_status", "quorum", 2);
    session.replay("60-ceph/09-destroy/mon-recreate");
    wait_for_ceph(session, "quorum_status", "quorum", 3);

    session.lab.kill("pve2");
    session.lab.kill("pve3");
    session.wait_until("pve1", "grep -q '\"quorate\": 0' /etc/pve/.members");
    session.wait_until("pve1", "ceph daemon mon.pve1 mon_status | grep -q probing");
    session.replay_in_order("60-ceph/11-no-quorum", "api init mon-create osd-create pool-create status");
}

/// Waits until the value of `key` in the output of a Ceph command is `count`, or a list of that length.
fn wait_for_ceph(session: &Session<'_>, command: &str, key: &str, count: usize) {
    let script = format!(
        "import json, sys; found = json.load(sys.stdin)['{key}']; \
         print(found if isinstance(found, int) else len(found))"
    );
    session.wait_until(
        "pve1",
        &format!("test \"$(timeout 20 ceph {command} -f json | python3 -c \"{script}\")\" = {count}"),
    );
}
