//! Checks that guests can migrate to the next member, by testing the SSH login that Proxmox VE uses and the sshd
//! settings that its tunnel needs (`PVE/Tunnel.pm`, `fork_ssh_tunnel`). Each member tests one other member, so every
//! member is tested as both source and target.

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
    "Root can log in to the next member with the SSH options used for migration, the login prints nothing, and sshd on that \
     member forwards the tunnel. Without O(report_only), a failure is only a warning.",
    "Configure sshd to accept root's key and local forwarding, and make sure that `/root/.bashrc` prints \
     nothing. Then run `trust`.",
    (),
);

/// The marker that the remote command prints as its first line.
const MARKER: &str = "sddc-pve";
/// The exit code for a failure of `ssh` itself (ssh(1)).
const SSH_FAILED: i32 = 255;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the check against the next online member. Returns `None` if no other member is online.
pub(super) fn run(node: &Node, facts: &NodeFacts) -> Option<anyhow::Result<Finding>> {
    let online = &facts.pmxcfs.online;
    let own_index = online.iter().position(|name| *name == facts.node)?;
    let next_member =
        online.iter().cycle().nth(own_index + 1).filter(|next_member| **next_member != facts.node)?;
    Some(try_login(node, facts, next_member))
}

fn try_login(node: &Node, facts: &NodeFacts, name: &str) -> anyhow::Result<Finding> {
    match find_problem(node, facts, name)? {
        None => Finding::passed(format!("root can log in to {name}, and its sshd forwards tunnels")),
        Some((problem, hint)) => Finding::failed_due_to(
            format!("running guests cannot migrate to {name}: {problem}"),
            hint,
            vec![name.to_owned()],
        ),
    }
}

/// Returns the problem that prevents migration, if any, and its remedy. If a migration network is configured, Proxmox
/// VE uses the announced address only to query the target's address in that network.
fn find_problem(node: &Node, facts: &NodeFacts, name: &str) -> anyhow::Result<Option<(String, String)>> {
    let (source_address, target_address) =
        (facts.pmxcfs.address.as_deref().unwrap_or_default(), member_ssh::address(node, name)?);
    let Some(network) = migration::network(node)? else {
        return Ok(diagnose(
            &log_in(node, name, &target_address, &settings_command(source_address, &target_address)?)?,
            name,
        ));
    };
    let output = log_in(node, name, &target_address, "ip -json address")?;
    let Some(address_json) = output.stdout.strip_prefix(&format!("{MARKER}\n")) else {
        return Ok(diagnose(&output, name));
    };
    let in_network = |addresses: &[Address]| {
        addresses.iter().map(|entry| entry.address.clone()).find(|address| network.contains(address))
    };
    let Some(target_address) = in_network(&network::parse(address_json)?) else {
        let hint = "assign it an address in that network, or correct pve_migration_network".to_owned();
        return Ok(Some((format!("that node has no address in the migration network {network}"), hint)));
    };
    let source_address = in_network(&facts.addresses).unwrap_or_else(|| source_address.to_owned());
    let diagnosis = diagnose(
        &log_in(node, name, &target_address, &settings_command(&source_address, &target_address)?)?,
        name,
    );
    Ok(diagnosis.map(|(problem, hint)| (format!("in the migration network, {problem}"), hint)))
}

/// Builds the command that makes sshd print its settings for this connection. The arguments are parsed so that only IP
/// addresses can reach the shell.
fn settings_command(from: &str, to: &str) -> anyhow::Result<String> {
    let (from, to): (IpAddr, IpAddr) = (from.parse()?, to.parse()?);
    Ok(format!("/usr/sbin/sshd -T -C {}", sshd::connection_spec(&from.to_string(), &to.to_string())))
}

fn log_in(node: &Node, name: &str, address: &str, command: &str) -> anyhow::Result<Output> {
    let attempt =
        || member_ssh::run_at(node, name, address, &[&format!("echo {MARKER}; {command}")], LOGIN_TIMEOUT);
    // Retry once, because sshd drops connections at random under load and while it reloads.
    match attempt()? {
        first_attempt if first_attempt.code == Some(SSH_FAILED) => attempt(),
        first_attempt => Ok(first_attempt),
    }
}

fn diagnose(output: &Output, name: &str) -> Option<(String, String)> {
    let Some((login_output, settings)) = output.stdout.split_once(&format!("{MARKER}\n")) else {
        let hint = match output.tail() {
            text if text.contains("Host key verification failed")
                || text.contains("no matching host key") =>
            {
                format!(
                    "Proxmox VE identifies {name} by its RSA host key: configure sshd on that node to offer \
                     /etc/ssh/ssh_host_rsa_key (HostKey, HostKeyAlgorithms); if that key is new, run sddc.pve.trust"
                )
            }
            _ => format!(
                "allow root to log in with a key on port 22 of {name} (ListenAddress, PermitRootLogin, AllowUsers), \
                 and run sddc.pve.trust"
            ),
        };
        return Some((
            format!("the root login failed: {}", output.tail().lines().last().unwrap_or_default()),
            hint,
        ));
    };
    if !login_output.is_empty() {
        let first_line = login_output.trim().lines().next().unwrap_or_default();
        let hint = format!("change /root/.bashrc on {name} so that it prints only in interactive shells");
        return Some((format!("the root login prints {first_line:?}, which breaks the tunnel"), hint));
    }
    let setting = sshd::parse(settings).forwarding_restriction?;
    let hint = format!(
        "in sshd_config on {name}, allow local forwarding for root from the other members, and reload ssh"
    );
    Some((format!("its sshd is configured with {setting}"), hint))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, golden};
    use observe::gather::gather;

    use super::*;

    fn run_with_ssh_output(code: i32, stdout: &str, stderr: &str) -> (Finding, Vec<String>) {
        let fake = Fake::member(
            "pve3",
            "10.88.0.13",
            &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
        );
        fake.write("/etc/pve/nodes/pve1/ssh_known_hosts", "pve1 ssh-rsa AAAA");
        let output = Output { code: Some(code), stdout: stdout.to_owned(), stderr: stderr.to_owned() };
        fake.on(move |_, cmd| (cmd.program == "ssh").then(|| Ok(output.clone())));
        let node = fake.node();
        let finding = run(&node, &gather(&node, LOGIN_TIMEOUT)).unwrap().unwrap();
        (finding, fake.calls().into_iter().filter(|line| line.starts_with("ssh ")).collect())
    }

    #[test]
    fn login_to_the_next_member_uses_the_ssh_options_of_proxmox_ve() {
        let (finding, calls) =
            run_with_ssh_output(0, "sddc-pve\nallowtcpforwarding local\npermitopen any\n", "a banner");
        assert!(!finding.is_unmet(), "{finding:?}");
        let options = "ssh -e none -o BatchMode=yes -o HostKeyAlias=pve1 -o UserKnownHostsFile=/etc/pve/nodes/pve1/ssh_known_hosts -o \
                       GlobalKnownHostsFile=none ";
        assert!(
            calls.len() == 1 && calls[0].starts_with(options) && calls[0].contains(" root@10.88.0.11 "),
            "{calls:?}"
        );
    }

    #[test]
    fn tunnel_is_tested_in_the_migration_network() {
        for (network, fragment) in [
            ("10.89.0.0/24", "in the migration network, the root login failed"),
            ("10.77.0.0/24", "has no address in"),
        ] {
            let fake = Fake::member(
                "pve3",
                "10.88.0.13",
                &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
            );
            fake.write("/etc/pve/datacenter.cfg", format!("migration: secure,network={network}\n"));
            fake.on(|_, cmd| {
                let address_json =
                    r#"[{"ifname": "nic1", "addr_info": [{"local": "10.89.0.11", "prefixlen": 24}]}]"#;
                let (code, stdout) = match cmd.args.contains(&"root@10.89.0.11".to_owned()) {
                    true => (SSH_FAILED, String::new()),
                    false => (0, format!("{MARKER}\n{address_json}\n")),
                };
                (cmd.program == "ssh").then_some(Ok(Output {
                    code: Some(code),
                    stdout,
                    stderr: String::new(),
                }))
            });
            let finding = run(&fake.node(), &gather(&fake.node(), LOGIN_TIMEOUT)).unwrap().unwrap();
            assert!(finding.finding.contains(fragment), "{finding:?}");
        }
    }

    #[test]
    fn each_obstacle_to_migration_is_reported() {
        for (code, stdout, stderr, fragment) in [
            (255, "", "Host key verification failed.", "ssh_host_rsa_key"),
            (255, "", "root@10.88.0.11: Permission denied (publickey).", "PermitRootLogin"),
            (0, "Welcome to pve1\nsddc-pve\n", "", "prints \"Welcome to pve1\""),
            (0, "\nsddc-pve\n", "", ".bashrc"),
            (0, "sddc-pve\nallowtcpforwarding no\n", "", "AllowTcpForwarding no"),
            (0, "sddc-pve\nallowstreamlocalforwarding remote\n", "", "AllowStreamLocalForwarding remote"),
            (0, "sddc-pve\ndisableforwarding yes\n", "", "DisableForwarding yes"),
            (0, "sddc-pve\npermitopen none\n", "", "PermitOpen none"),
        ] {
            let (finding, _) = run_with_ssh_output(code, stdout, stderr);
            assert!(finding.is_unmet() && finding.line().contains(fragment), "{fragment}: {finding:?}");
        }
    }

    /// Runs the check on pve3, whose ssh returns what `ssh` does for the command.
    fn run_with(datacenter: &str, ssh: fn(&host::Cmd) -> Result<Output, host::RunError>) -> Finding {
        let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        let fake = Fake::member("pve3", "10.88.0.13", &conf);
        fake.write("/etc/pve/datacenter.cfg", datacenter);
        fake.on(move |_, cmd| (cmd.program == "ssh").then(|| ssh(cmd)));
        run(&fake.node(), &gather(&fake.node(), LOGIN_TIMEOUT)).unwrap().unwrap()
    }

    fn output(code: i32, stdout: &str, stderr: &str) -> Output {
        Output { code: Some(code), stdout: stdout.to_owned(), stderr: stderr.to_owned() }
    }

    #[test]
    fn unreadable_sshd_configuration_does_not_pass() {
        let error = "/etc/ssh/sshd_config: terminating, 1 bad configuration options";
        let (finding, _) = run_with_ssh_output(255, "sddc-pve\n", error);
        assert!(finding.is_unmet() && finding.finding.ends_with(error), "{finding:?}");
        assert_eq!(finding.caused_by, ["pve1"]);
    }

    #[test]
    fn target_is_not_blamed_for_the_ssh_configuration_of_the_source() {
        let finding = run_with("", |cmd| match cmd.line().contains("-F /dev/null") {
            true => Ok(output(0, "sddc-pve\n", "")),
            false => Ok(output(255, "", "ssh: connect to host 10.88.0.11 port 2222: Connection refused")),
        });
        assert!(finding.is_unmet() && finding.caused_by.is_empty(), "{finding:?}");
        assert!(finding.hint.contains("/root/.ssh/config") && finding.hint.contains("pve3"), "{finding:?}");
    }

    #[test]
    fn unreachable_target_is_blamed_and_its_sshd_is_not() {
        let no_route = run_with("", |_| {
            Ok(output(255, "", "ssh: connect to host 10.88.0.11 port 22: No route to host"))
        });
        let silent = run_with("", |cmd| {
            Err(host::RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() })
        });
        for finding in [no_route, silent] {
            assert_eq!(finding.caused_by, ["pve1"], "{finding:?}");
            assert!(finding.is_unmet() && finding.hint.contains("pve_address"), "{finding:?}");
        }
    }

    #[test]
    fn target_needs_exactly_one_address_in_the_migration_network() {
        let datacenter = "migration: secure,network=10.89.0.0/24\n";
        let two_addresses = run_with(datacenter, |_| {
            let addresses = r#"[{"ifname": "nic1", "addr_info": [{"local": "10.89.0.11", "prefixlen": 24},
                {"local": "10.89.0.21", "prefixlen": 24}]}]"#;
            Ok(output(0, &format!("{MARKER}\n{addresses}\n"), ""))
        });
        assert!(two_addresses.finding.contains("10.89.0.11, 10.89.0.21"), "{two_addresses:?}");
        // In a routed mesh, the same address is on the loopback interface and may be on others too.
        let mesh = run_with(datacenter, |_| {
            let addresses = r#"[{}, {"ifname": "lo", "flags": ["LOOPBACK"], "addr_info": [
                {"local": "10.89.0.11", "prefixlen": 32}, {"local": "10.89.0.11", "prefixlen": 24}]}]"#;
            Ok(output(0, &format!("{MARKER}\n{addresses}\n"), ""))
        });
        assert!(!mesh.is_unmet(), "{mesh:?}");
    }
}
