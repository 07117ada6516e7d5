//! The side effects of creating or joining a cluster with the Proxmox VE tools (`PVE/Cluster/Setup.pm`), apart from
//! corosync.conf.
//!
//! This file lists them for the diff, restores an sshd setting that the tools relax, and syncs the files that they write.

use operation::Run;
use operation::snapshot::Snapshot;
use tools::sshd;

/// The side effects on the node that creates a cluster, one line for each group of paths.
pub const ON_CREATE: &[&str] = &[
    "/etc/corosync/: gets a copy of corosync.conf and a new key\n",
    "/etc/pve/priv/authorized_keys: holds this node's root keys, which grant root access on every node that joins\n",
    "/etc/pve/priv/sddc-pve/member-keys: is created only if the comment of a member's root key is not root@NODE\n",
    "/etc/pve/priv/known_hosts, /etc/ssh/ssh_known_hosts: hold the cluster's host keys\n",
    "/etc/pve/nodes/, /etc/pve/priv/pve-root-ca.srl: each node gets a directory and a certificate\n",
    "/etc/pve/priv/lock/, /etc/pve/priv/sddc-pve-seen/: hold locks and the files that members write for each other \
     during checks\n",
    "/root/.ssh/: authorized_keys links to the cluster's keys, and the node's own keys stay in authorized_keys2; a \
     key pair and config are created if missing\n",
    "/etc/cron.d/vzdump: links to the cluster's backup jobs\n",
    "/etc/ssh/sshd_config: only \"PermitRootLogin no\" is changed, to prohibit-password, because members log in to \
     each other\n",
    "/etc/ssh/sshd_config.d/00-sddc-pve.conf: is created only if sshd does not read authorized_keys2\n",
];
/// The side effects on a node that joins a cluster, one line for each group of paths.
pub const ON_JOIN: &[&str] = &[
    "/etc/pve/: is replaced by the cluster's, with a new pve-ssl.pem; the node keeps its custom certificate, host.fw \
     and config\n",
    "/etc/pve/user.cfg, /etc/pve/priv/authorized_keys: the cluster's files get this node's key, and a temporary \
     group or key if the join needs one\n",
    "/etc/corosync/: gets the cluster's corosync.conf and key\n",
    "/root/.ssh/: the cluster's keys also grant root access on this node, and its own keys stay in authorized_keys2; \
     a key pair and config are created if missing\n",
    "/etc/network/interfaces.d/sdn: only if the cluster uses SDN, gets the applied SDN networks, which a network \
     reload on this node activates\n",
    "/etc/pve/ha/manager_status: only if the node lacks disks of HA guests, it is put into HA maintenance mode\n",
    "/etc/ssh/ssh_known_hosts: becomes a regular file if it was a symlink\n",
    "/etc/cron.d/vzdump: links to the cluster's backup jobs\n",
    "/etc/ssh/sshd_config: only \"PermitRootLogin no\" may be changed, to prohibit-password, because members log in \
     to each other\n",
    "/etc/ssh/sshd_config.d/00-sddc-pve.conf: is created only if sshd does not read authorized_keys2\n",
];

const SSHD_CONFIG: &str = "/etc/ssh/sshd_config";
const SETTING: &str = "PermitRootLogin";

/// Restores the previous `PermitRootLogin` setting as far as the cluster allows.
///
/// `pvecm create` and `pvecm add` enable password login for root (`setup_sshd_config`), although members only need
/// key-based login.
pub(super) fn restore_root_login_setting(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(snapshot) = Snapshot::open(run.node, run.id())? else { return Ok(()) };
    let (Some(before), Some(current)) = (snapshot.content(SSHD_CONFIG)?, run.node.read_bytes(SSHD_CONFIG)?)
    else {
        return Ok(());
    };
    let before = String::from_utf8_lossy(&before);
    let current = String::from_utf8_lossy(&current);
    let other_lines = |text: &str| {
        // Proxmox VE replaces the keyword in any case, as sshd reads it.
        let is_setting = |line: &str| line.to_lowercase().contains(&SETTING.to_lowercase());
        let others = text.lines().filter(|line| !line.trim().is_empty() && !is_setting(line));
        others.map(str::to_owned).collect::<Vec<_>>()
    };
    // After a crash, the administrator may have edited the file. It is then left alone.
    if before == current || other_lines(&before) != other_lines(&current) {
        return Ok(());
    }
    run.step("keep sshd as strict as it was", |run| {
        let node = run.node;
        let is_root_denied = || {
            let own_address = sshd::own_address(node);
            let root_login = sshd::settings(node, &own_address, &own_address)?.unwrap_or_default().root_login;
            anyhow::Ok(["no", "forced-commands-only"].contains(&root_login.as_str()))
        };
        // If an included file takes precedence, the line written by Proxmox VE has had no effect.
        let is_root_allowed = !is_root_denied()?;
        snapshot.restore(&[SSHD_CONFIG])?;
        if is_root_allowed && is_root_denied()? {
            let key_only_setting = format!("{SETTING} prohibit-password");
            node.rewrite(SSHD_CONFIG, current.replace(&format!("{SETTING} yes"), &key_only_setting).as_bytes())?;
            run.warn(format!(
                "{SSHD_CONFIG} did not allow root to log in and was changed to {key_only_setting:?}, because members must \
                 log in to each other"
            ));
        }
        sshd::reload(node)?;
        Ok(((), String::new()))
    })
}

/// Syncs corosync's key and configuration, which corosync-keygen, pvecm and pmxcfs write without syncing them. A power
/// failure within half a minute would otherwise leave the files empty, and corosync unable to start.
pub(crate) fn sync_corosync_files(node: &host::Node) -> anyhow::Result<()> {
    use formats::corosync_conf::{AUTHKEY, LOCAL_CONF};
    for path in [AUTHKEY, LOCAL_CONF] {
        node.sync(path)?;
    }
    Ok(())
}
