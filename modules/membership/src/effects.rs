//! What Proxmox VE's own tools change on a node that creates or joins a cluster, beside corosync.conf (`PVE/Cluster/Setup.pm`): said
//! before, and taken back where the administrator had it stricter.

use operation::Run;
use operation::snapshot::Snapshot;
use tools::sshd;

/// A line for each place, on the node that creates a cluster.
pub const OF_CREATION: &[&str] = &[
    "/etc/corosync/: a copy of corosync.conf, and a new key\n",
    "/etc/pve/priv/authorized_keys: root's keys of this node, which let root in on every node that joins\n",
    "/etc/pve/priv/known_hosts, /etc/ssh/ssh_known_hosts: the host keys of the cluster\n",
    "/etc/pve/nodes/, /etc/pve/priv/pve-root-ca.srl: a folder and a certificate for each node\n",
    "/etc/pve/priv/lock/, /etc/pve/priv/sddc-pve-seen/: locks, and what members write for each other when they are checked\n",
    "/root/.ssh/: authorized_keys is a link to the cluster's keys, the node's own stay in authorized_keys2; a key pair and config where missing\n",
    "/etc/cron.d/vzdump: a link to the cluster's backup jobs\n",
    "/etc/ssh/sshd_config: only \"PermitRootLogin no\" changes, to prohibit-password: members log in to each other\n",
    "/etc/ssh/sshd_config.d/00-sddc-pve.conf: only where sshd does not read authorized_keys2\n",
];
/// The same on a node that joins.
pub const OF_JOIN: &[&str] = &[
    "/etc/pve/: the cluster's replaces the node's, with a new pve-ssl.pem; its own certificate, host.fw and config stay\n",
    "/etc/pve/user.cfg, /etc/pve/priv/authorized_keys: the cluster's get this node's key, and a group or a key while a join needs one\n",
    "/etc/corosync/: the cluster's corosync.conf and key\n",
    "/root/.ssh/: the cluster's keys let root in here too, the node's own stay in authorized_keys2; a key pair and config where missing\n",
    "/etc/network/interfaces.d/sdn: only if the cluster uses SDN; its applied networks, loaded by a network reload on this node\n",
    "/etc/ssh/ssh_known_hosts: a file, where it was a link\n",
    "/etc/cron.d/vzdump: a link to the cluster's backup jobs\n",
    "/etc/ssh/sshd_config: only \"PermitRootLogin no\" may change, to prohibit-password: members log in to each other\n",
    "/etc/ssh/sshd_config.d/00-sddc-pve.conf: only where sshd does not read authorized_keys2\n",
];

const SSHD_CONFIG: &str = "/etc/ssh/sshd_config";
const SETTING: &str = "PermitRootLogin";

/// `pvecm create` and `pvecm add` let root in by password (`setup_sshd_config`), where members need only keys.
pub(super) fn keep_root_login(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(snapshot) = Snapshot::open(run.node, run.id())? else { return Ok(()) };
    let (Some(before), Some(now)) = (snapshot.content(SSHD_CONFIG)?, run.node.read_bytes(SSHD_CONFIG)?)
    else {
        return Ok(());
    };
    let (before, now) = (String::from_utf8_lossy(&before), String::from_utf8_lossy(&now));
    let rest = |text: &str| {
        let others = text.lines().filter(|line| !line.trim().is_empty() && !line.contains(SETTING));
        others.map(str::to_owned).collect::<Vec<_>>()
    };
    // After a crash somebody may have edited it.
    if before == now || rest(&before) != rest(&now) {
        return Ok(());
    }
    run.step("keep sshd as strict as it was", |run| {
        let node = run.node;
        let is_shut = || {
            let own = sshd::own_address(node);
            let login = sshd::settings(node, &own, &own)?.unwrap_or_default().root_login;
            anyhow::Ok(["no", "forced-commands-only"].contains(&login.as_str()))
        };
        // Where a file that it includes goes before, Proxmox VE's line has changed nothing.
        let was_opened = !is_shut()?;
        snapshot.restore(&[SSHD_CONFIG])?;
        if was_opened && is_shut()? {
            let keys_only = format!("{SETTING} prohibit-password");
            node.rewrite(SSHD_CONFIG, now.replace(&format!("{SETTING} yes"), &keys_only).as_bytes())?;
            run.warn(format!(
                "{SSHD_CONFIG} kept root out, and has {keys_only:?} now: members log in to each other"
            ));
        }
        sshd::reload(node)?;
        Ok(((), String::new()))
    })
}
