//! Whether guests can move to the next member: the login that Proxmox VE makes for that, and what its tunnel needs
//! (`PVE/Tunnel.pm`, `fork_ssh_tunnel`). Each member tries one other, so all are tried as source and as target.

use std::net::IpAddr;
use std::time::Duration;

use crate::formats::check::Check;
use crate::formats::facts::NodeFacts;
use crate::formats::finding::Finding;
use crate::tools::{member_ssh, sshd};
use crate::{Node, Output};

pub(super) const CHECK: Check = Check::error(
    "migration-login",
    "Root logs in to the next member as a migration does, the login prints nothing, and sshd there forwards the tunnel. A warning \
     without O(report_only).",
    (),
);

/// The first line of the answer.
const MARK: &str = "sddc-pve";
/// Refused by ssh itself (ssh(1)).
const SSH_FAILED: i32 = 255;
const LIMIT: Duration = Duration::from_secs(30);

/// Nothing where no other member is online.
pub(super) fn look(node: &Node, facts: &NodeFacts) -> Option<anyhow::Result<Finding>> {
    let online = &facts.pmxcfs.online;
    let own = online.iter().position(|name| *name == facts.node)?;
    let next = online.iter().cycle().nth(own + 1).filter(|next| **next != facts.node)?;
    Some(try_login(node, facts, next))
}

fn try_login(node: &Node, facts: &NodeFacts, name: &str) -> anyhow::Result<Finding> {
    let from: IpAddr = facts.pmxcfs.address.as_deref().unwrap_or_default().parse()?;
    let to: IpAddr = member_ssh::address(node, name)?.parse()?;
    let line =
        format!("echo {MARK}; /usr/sbin/sshd -T -C {}", sshd::connection(&from.to_string(), &to.to_string()));
    let log_in = || member_ssh::run(node, name, &[&line], LIMIT);
    // sshd drops connections at random in a crowd, and while it reloads.
    let output = match log_in()? {
        first if first.code == Some(SSH_FAILED) => log_in()?,
        first => first,
    };
    match fault(&output, name) {
        None => Finding::passed(format!("root logs in to {name}, which forwards tunnels")),
        Some((fault, hint)) => Finding::failed_by(
            format!("no running guest can move to {name}: {fault}"),
            hint,
            vec![name.to_owned()],
        ),
    }
}

fn fault(output: &Output, name: &str) -> Option<(String, String)> {
    let Some((before, settings)) = output.stdout.split_once(&format!("{MARK}\n")) else {
        let hint = match output.tail() {
            text if text.contains("Host key verification failed")
                || text.contains("no matching host key") =>
            {
                format!(
                    "Proxmox VE knows {name} by its RSA key: let sshd there offer /etc/ssh/ssh_host_rsa_key (HostKey, \
                 HostKeyAlgorithms); if that key is new, run sddc.pve.trust"
                )
            }
            _ => format!(
                "let root in with a key on port 22 of {name} (PermitRootLogin, AllowUsers), and run sddc.pve.trust"
            ),
        };
        return Some((
            format!("root's login fails: {}", output.tail().lines().last().unwrap_or_default()),
            hint,
        ));
    };
    if !before.is_empty() {
        let first = before.trim().lines().next().unwrap_or_default();
        let hint = format!("let /root/.bashrc on {name} print only where the shell is interactive");
        return Some((format!("root's login prints {first:?}, which breaks the tunnel"), hint));
    }
    let setting = sshd::parse(settings).against_tunnels?;
    let hint = format!(
        "allow local forwarding for root from the other members in sshd_config of {name}, and reload ssh"
    );
    Some((format!("its sshd has {setting}"), hint))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fake::{Fake, golden};
    use crate::observe::gather::gather;

    fn found(code: i32, stdout: &str, stderr: &str) -> (Finding, Vec<String>) {
        let fake = Fake::member(
            "pve3",
            "10.88.0.13",
            &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
        );
        fake.write("/etc/pve/nodes/pve1/ssh_known_hosts", "pve1 ssh-rsa AAAA");
        let output = Output { code: Some(code), stdout: stdout.to_owned(), stderr: stderr.to_owned() };
        fake.on(move |_, cmd| (cmd.program == "ssh").then(|| Ok(output.clone())));
        let node = fake.node();
        let finding = look(&node, &gather(&node, LIMIT)).unwrap().unwrap();
        (finding, fake.calls().into_iter().filter(|line| line.starts_with("ssh ")).collect())
    }

    #[test]
    fn the_next_member_is_asked_with_the_options_of_proxmox_ve() {
        let (finding, calls) = found(0, "sddc-pve\nallowtcpforwarding local\npermitopen any\n", "a banner");
        assert!(!finding.is_unmet(), "{finding:?}");
        let options = "ssh -e none -o BatchMode=yes -o HostKeyAlias=pve1 -o UserKnownHostsFile=/etc/pve/nodes/pve1/ssh_known_hosts -o \
                       GlobalKnownHostsFile=none ";
        assert!(
            calls.len() == 1 && calls[0].starts_with(options) && calls[0].contains(" root@10.88.0.11 "),
            "{calls:?}"
        );
    }

    #[test]
    fn what_stops_a_migration_is_named() {
        for (code, stdout, stderr, words) in [
            (255, "", "Host key verification failed.", "ssh_host_rsa_key"),
            (255, "", "root@10.88.0.11: Permission denied (publickey).", "PermitRootLogin"),
            (0, "Welcome to pve1\nsddc-pve\n", "", "prints \"Welcome to pve1\""),
            (0, "\nsddc-pve\n", "", ".bashrc"),
            (0, "sddc-pve\nallowtcpforwarding no\n", "", "AllowTcpForwarding no"),
            (0, "sddc-pve\nallowstreamlocalforwarding remote\n", "", "AllowStreamLocalForwarding remote"),
            (0, "sddc-pve\ndisableforwarding yes\n", "", "DisableForwarding yes"),
            (0, "sddc-pve\npermitopen none\n", "", "PermitOpen none"),
        ] {
            let (finding, _) = found(code, stdout, stderr);
            assert!(finding.is_unmet() && finding.line().contains(words), "{words}: {finding:?}");
        }
    }
}
