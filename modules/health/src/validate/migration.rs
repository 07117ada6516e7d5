//! Whether guests can move to the next member: the login that Proxmox VE makes for that, and what its tunnel needs
//! (`PVE/Tunnel.pm`, `fork_ssh_tunnel`). Each member tries one other, so all are tried as source and as target.

use std::net::IpAddr;
use std::time::Duration;

use datacenter::migration;
use formats::check::Check;
use formats::facts::{Address, NodeFacts};
use formats::finding::Finding;
use host::{Node, Output};
use tools::{member_ssh, network, sshd};

pub(super) const CHECK: Check = Check::error(
    "migration-login",
    "Root can log in to the next member as a migration does, the login prints nothing, and sshd on that \
     member forwards the tunnel. Without O(report_only), a failure is only a warning.",
    "Configure sshd to accept root's key and local forwarding, and make sure that `/root/.bashrc` prints \
     nothing. Then run `trust`.",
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
    match way(node, facts, name)? {
        None => Finding::passed(format!("root logs in to {name}, which forwards tunnels")),
        Some((fault, hint)) => Finding::failed_by(
            format!("no running guest can move to {name}: {fault}"),
            hint,
            vec![name.to_owned()],
        ),
    }
}

/// The fault and its remedy. Over the announced address Proxmox VE only asks for that in the migration network, if there is one.
fn way(node: &Node, facts: &NodeFacts, name: &str) -> anyhow::Result<Option<(String, String)>> {
    let (own, other) =
        (facts.pmxcfs.address.as_deref().unwrap_or_default(), member_ssh::address(node, name)?);
    let Some(network) = migration::network(node)? else {
        return Ok(fault(&log_in(node, name, &other, &settings(own, &other)?)?, name));
    };
    let asked = log_in(node, name, &other, "ip -json address")?;
    let Some(listed) = asked.stdout.strip_prefix(&format!("{MARK}\n")) else {
        return Ok(fault(&asked, name));
    };
    let within =
        |all: &[Address]| all.iter().map(|one| one.address.clone()).find(|one| network.contains(one));
    let Some(other) = within(&network::parse(listed)?) else {
        let hint = "give it one, or correct pve_migration_network".to_owned();
        return Ok(Some((format!("it has no address in the migration network {network}"), hint)));
    };
    let own = within(&facts.addresses).unwrap_or_else(|| own.to_owned());
    let found = fault(&log_in(node, name, &other, &settings(&own, &other)?)?, name);
    Ok(found.map(|(fault, hint)| (format!("in the migration network, {fault}"), hint)))
}

/// What has sshd print its settings for this login. Only addresses come into that line.
fn settings(from: &str, to: &str) -> anyhow::Result<String> {
    let (from, to): (IpAddr, IpAddr) = (from.parse()?, to.parse()?);
    Ok(format!("/usr/sbin/sshd -T -C {}", sshd::connection_spec(&from.to_string(), &to.to_string())))
}

fn log_in(node: &Node, name: &str, address: &str, line: &str) -> anyhow::Result<Output> {
    let attempt = || member_ssh::run_at(node, name, address, &[&format!("echo {MARK}; {line}")], LIMIT);
    // sshd drops connections at random in a crowd, and while it reloads.
    match attempt()? {
        first if first.code == Some(SSH_FAILED) => attempt(),
        first => Ok(first),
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
                "let root in with a key on port 22 of {name} (ListenAddress, PermitRootLogin, AllowUsers), and run sddc.pve.trust"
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
    let setting = sshd::parse(settings).forwarding_restriction?;
    let hint = format!(
        "allow local forwarding for root from the other members in sshd_config of {name}, and reload ssh"
    );
    Some((format!("its sshd has {setting}"), hint))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};
    use observe::gather::gather;

    use super::*;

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
    fn the_tunnel_is_tried_in_the_migration_network() {
        for (network, words) in [
            ("10.89.0.0/24", "in the migration network, root's login fails"),
            ("10.77.0.0/24", "has no address in"),
        ] {
            let fake = Fake::member(
                "pve3",
                "10.88.0.13",
                &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
            );
            fake.write("/etc/pve/datacenter.cfg", format!("migration: secure,network={network}\n"));
            fake.on(|_, cmd| {
                let listed =
                    r#"[{"ifname": "nic1", "addr_info": [{"local": "10.89.0.11", "prefixlen": 24}]}]"#;
                let (code, stdout) = match cmd.args.contains(&"root@10.89.0.11".to_owned()) {
                    true => (SSH_FAILED, String::new()),
                    false => (0, format!("{MARK}\n{listed}\n")),
                };
                (cmd.program == "ssh").then_some(Ok(Output {
                    code: Some(code),
                    stdout,
                    stderr: String::new(),
                }))
            });
            let finding = look(&fake.node(), &gather(&fake.node(), LIMIT)).unwrap().unwrap();
            assert!(finding.finding.contains(words), "{finding:?}");
        }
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
