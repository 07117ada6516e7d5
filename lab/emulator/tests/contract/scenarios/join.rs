//! Joining a cluster: refused joins and what they leave behind, successful joins, and a repeated join on a member
//! (golden files in directories 07 to 11).

use crate::session::Session;

pub fn refusals(session: &mut Session<'_>) {
    let directory = "07-add-errors";
    session.form_cluster(&["pve1"]);
    session.install_fresh(&["pve2", "pve3"]);
    session.replay_in_order(
        directory,
        "missing-arg malformed-fingerprint cwd-etc-pve no-pty-stdin-devnull ctrl-c-at-password",
    );
    session.replay_in_order(
        directory,
        "wrong-password wrong-password-with-fingerprint empty-password wrong-fingerprint",
    );
    session.replay_in_order(directory, "lowercase-fingerprint-wrong-pw no-pty-wrong-password-on-stdin");
    session
        .replay_in_order(directory, "fingerprint-answer-no fingerprint-answer-no-2 fingerprint-answer-empty");
    session.replay_in_order(
        directory,
        "host-unreachable host-unresolvable host-no-8006 host-is-standalone-node host-self",
    );
    session.replay_in_order(directory, "link-address-not-local link1-not-in-cluster only-link1");
    session.replay_in_order(directory, "pve1-clusterconf-after-failed-attempts");
    session.replay_all("07-add-errors/pve2-files-after-failed-attempts/*");
    session.replay_in_order(directory, "prep-guest guests-exist prep-guest-rm");
    session.replay_in_order(directory, "nodeid-taken");
    session.replay_all("07-add-errors/nodeid-taken--after-*");
}

pub fn success(session: &mut Session<'_>) {
    session.form_cluster(&["pve1"]);
    session.install_fresh(&["pve2", "pve3"]);
    session.replay("08-add-success/pvecm-add-fingerprint");
    session.wait_for_quorum("pve2", 2);
    session.wait_for_quorum("pve1", 2);
    session.replay_all("08-add-success/pve1-files/*");
    session.replay_all("08-add-success/pve2-files/*");
    session.replay_all("09-two-nodes/*");
    session.replay_all("10-already-member/*");
    session.replay("08-add-success/no-pty-password-on-stdin");
    session.wait_for_quorum("pve3", 3);
}

/// Joins over SSH.
pub fn over_ssh(session: &mut Session<'_>) {
    session.form_cluster(&["pve1", "pve2"]);
    session.install_fresh(&["pve3"]);
    let directory = "11-add-use_ssh";
    session.replay_in_order(
        directory,
        "pve3-ssh-before no-keys-no-pty no-keys-pty-hostkey-no no-keys-pty-wrong-password",
    );
    let key = session.run_ok("pve3", "cat /root/.ssh/id_rsa.pub");
    session.run_ok("pve1", &format!("echo '{}' >>/etc/pve/priv/authorized_keys", key.trim()));
    session.replay_in_order(directory, "known-host keys-in-place-success");
    session.wait_for_quorum("pve3", 3);
}
