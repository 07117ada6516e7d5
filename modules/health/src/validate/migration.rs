//! Checks that guests can migrate to the next member, by testing the SSH login that Proxmox VE uses and the sshd
//! settings that its tunnel needs (`PVE/Tunnel.pm`, `fork_ssh_tunnel`). Each member tests one other member, so every
//! member is tested as both source and target.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::Context;
use datacenter::migration;
use formats::check::Check;
use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::network::Network;
use host::{Node, Output, RunError};
use serde_json::Value;
use tools::{member_ssh, sshd};

pub(super) const CHECK: Check = Check::error(
    "migration-login",
    "Root can log in to the next member with the SSH options used for migration, the login prints nothing, and sshd on that \
     member forwards the tunnel. If there is a migration network, that member has exactly one address in it. \
     Without O(report_only), a failure is only a warning.",
    "Configure sshd to accept root's key and local forwarding, and make sure that `/root/.bashrc` prints \
     nothing. Then run `trust`.",
    (),
);

/// The marker that the remote command prints as its first line.
const MARKER: &str = "sddc-pve";
/// The exit code for a failure of `ssh` itself (ssh(1)).
const SSH_FAILED: i32 = 255;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the login that shows whether this node's SSH configuration caused a failure.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(5);
/// The error with which `ssh` gives up on a host that does not respond.
const TIMED_OUT: &str = "Connection timed out";

/// Runs the check against the next online member. Returns `None` if no other member is online.
pub(super) fn run(node: &Node, facts: &NodeFacts) -> Option<anyhow::Result<Finding>> {
    let online = &facts.pmxcfs.online;
    let own_index = online.iter().position(|name| *name == facts.node)?;
    let next_member =
        online.iter().cycle().nth(own_index + 1).filter(|next_member| **next_member != facts.node)?;
    Some(try_login(node, facts, next_member))
}

/// What prevents a migration.
struct Obstacle {
    problem: String,
    hint: String,
    /// Whether the cause is on this node rather than on the target.
    is_local: bool,
}

impl Obstacle {
    fn on_target(problem: String, hint: String) -> Self {
        Self { problem, hint, is_local: false }
    }
}

fn try_login(node: &Node, facts: &NodeFacts, name: &str) -> anyhow::Result<Finding> {
    match find_obstacle(node, facts, name)? {
        None => Finding::passed(format!("root can log in to {name}, and its sshd forwards tunnels")),
        Some(Obstacle { problem, hint, is_local }) => Finding::failed_due_to(
            format!("running guests cannot migrate to {name}: {problem}"),
            hint,
            if is_local { Vec::new() } else { vec![name.to_owned()] },
        ),
    }
}

/// Returns what prevents migration, if anything. If a migration network is configured, Proxmox VE uses the announced
/// address only to query the target's address in that network.
fn find_obstacle(node: &Node, facts: &NodeFacts, name: &str) -> anyhow::Result<Option<Obstacle>> {
    let source_address = facts.pmxcfs.address.as_deref().unwrap_or_default();
    let target_address = member_ssh::address(node, name)?;
    let Some(network) = migration::network(node)? else {
        return test_tunnel(node, &facts.node, source_address, name, &target_address);
    };
    let addresses = match log_in(node, &facts.node, name, &target_address, "ip -json address show up")? {
        Ok(output) => addresses_in(&network, &output.stdout)?,
        Err(obstacle) => return Ok(Some(obstacle)),
    };
    let [target_address] = addresses.as_slice() else {
        return Ok(Some(if addresses.is_empty() {
            Obstacle::on_target(
                format!("that node has no address in the migration network {network}"),
                "assign it an address in that network, or correct pve_migration_network".to_owned(),
            )
        } else {
            Obstacle::on_target(
                format!(
                    "that node has several addresses in the migration network {network}: {}",
                    addresses.join(", ")
                ),
                "remove all but one of these addresses, or correct pve_migration_network".to_owned(),
            )
        }));
    };
    let mut own_addresses = facts.addresses.iter().map(|entry| entry.address.as_str());
    let source_address = own_addresses.find(|address| network.contains(address)).unwrap_or(source_address);
    let obstacle = test_tunnel(node, &facts.node, source_address, name, target_address)?;
    Ok(obstacle.map(|obstacle| Obstacle {
        problem: format!("in the migration network, {}", obstacle.problem),
        ..obstacle
    }))
}

/// Returns the distinct addresses in a network, given the JSON output of `ip address`. As in Proxmox VE, loopback and
/// floating addresses count too (PVE/Network.pm, `get_local_ip_from_cidr`).
fn addresses_in(network: &Network, text: &str) -> anyhow::Result<Vec<String>> {
    let interfaces: Vec<Value> =
        serde_json::from_str(text).context("cannot parse the addresses of the next member")?;
    let entries = interfaces.iter().filter_map(|interface| interface["addr_info"].as_array()).flatten();
    let addresses: BTreeSet<&str> = entries
        .filter_map(|entry| entry["local"].as_str())
        .filter(|address| network.contains(address))
        .collect();
    Ok(addresses.into_iter().map(str::to_owned).collect())
}

/// Makes the target's sshd print its settings for a connection between two addresses, and evaluates them.
fn test_tunnel(
    node: &Node,
    own_name: &str,
    from: &str,
    name: &str,
    to: &str,
) -> anyhow::Result<Option<Obstacle>> {
    // The addresses are parsed so that nothing else can reach the shell.
    let source: IpAddr = from.parse()?;
    let target: IpAddr = to.parse()?;
    let command =
        format!("/usr/sbin/sshd -T -C {}", sshd::connection_spec(&source.to_string(), &target.to_string()));
    Ok(match log_in(node, own_name, name, to, &command)? {
        Err(obstacle) => Some(obstacle),
        Ok(output) if !output.is_success() => Some(Obstacle::on_target(
            format!("its sshd does not report whether it forwards the tunnel: {}", last_line(&output)),
            format!("correct sshd_config on {name}, because sshd cannot start again with it"),
        )),
        Ok(output) => sshd::parse(&output.stdout).forwarding_restriction.map(|setting| {
            Obstacle::on_target(
                format!("its sshd is configured with {setting}"),
                format!("in sshd_config on {name}, allow local forwarding for root from the other members, and reload ssh"),
            )
        }),
    })
}

/// Runs a command on the target. Returns the command's own output, or the reason why the login is not fit for a
/// migration.
fn log_in(
    node: &Node,
    own_name: &str,
    name: &str,
    address: &str,
    command: &str,
) -> anyhow::Result<Result<Output, Obstacle>> {
    let marker = format!("{MARKER}\n");
    let command = format!("echo {MARKER}; {command}");
    let attempt = || match member_ssh::run_at(node, name, address, &[command.as_str()], LOGIN_TIMEOUT) {
        Err(error) if matches!(error.downcast_ref::<RunError>(), Some(RunError::TimedOut { .. })) => {
            Ok(Output { stderr: TIMED_OUT.to_owned(), ..Output::default() })
        }
        result => result,
    };
    let mut output = attempt()?;
    // Retry once, because sshd drops connections at random under load and while it reloads. A rejected key is not
    // offered again, because sshd blocks a source after a few failures (sshd_config(5), `PerSourcePenalties`).
    if output.code == Some(SSH_FAILED) && !output.stderr.contains("Permission denied") {
        output = attempt()?;
    }
    let works_without_config = || {
        member_ssh::run_without_config(node, name, address, &["echo", MARKER], COMPARISON_TIMEOUT)
            .is_ok_and(|other| other.stdout.contains(&marker))
    };
    Ok(match output.stdout.split_once(&marker) {
        Some(("", stdout)) => {
            Ok(Output { code: output.code, stdout: stdout.to_owned(), stderr: output.stderr.clone() })
        }
        Some((login_output, _)) => {
            let first_line = login_output.trim().lines().next().unwrap_or_default();
            Err(Obstacle::on_target(
                format!("the root login prints {first_line:?}, which breaks the tunnel"),
                format!("change /root/.bashrc on {name} so that it prints only in interactive shells"),
            ))
        }
        None if works_without_config() => Err(Obstacle {
            problem: format!(
                "the SSH client configuration of {own_name} breaks the login: {}",
                last_line(&output)
            ),
            hint: format!(
                "on {own_name}, correct /root/.ssh/config or /etc/ssh/ssh_config, or exclude the members' addresses \
                 from the setting"
            ),
            is_local: true,
        }),
        None => Err(Obstacle::on_target(
            format!("the root login failed: {}", last_line(&output)),
            login_remedy(&output.tail(), name),
        )),
    })
}

fn last_line(output: &Output) -> String {
    output.tail().lines().last().unwrap_or_default().to_owned()
}

/// Returns the remedy for an error message of `ssh`.
fn login_remedy(error: &str, name: &str) -> String {
    let mentions = |texts: &[&str]| texts.iter().any(|text| error.contains(*text));
    if mentions(&["Host key verification failed", "no matching host key"]) {
        format!(
            "Proxmox VE identifies {name} by its RSA host key: configure sshd on that node to offer \
             /etc/ssh/ssh_host_rsa_key (HostKey, HostKeyAlgorithms); if that key is new, run sddc.pve.trust"
        )
    } else if mentions(&["No route to host", "Network is unreachable", TIMED_OUT]) {
        format!(
            "repair the network to {name}, and open its TCP port 22 to the members; if its address has changed, set \
             its pve_address and run sddc.pve.site"
        )
    } else {
        format!(
            "allow root to log in with a key on port 22 of {name} (ListenAddress, PermitRootLogin, AllowUsers), \
             and run sddc.pve.trust"
        )
    }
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
                let (code, stdout) = if cmd.args.contains(&"root@10.89.0.11".to_owned()) {
                    (SSH_FAILED, String::new())
                } else {
                    (0, format!("{MARKER}\n{address_json}\n"))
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
        let finding = run_with("", |cmd| {
            if cmd.line().contains("-F /dev/null") {
                Ok(output(0, "sddc-pve\n", ""))
            } else {
                Ok(output(255, "", "ssh: connect to host 10.88.0.11 port 2222: Connection refused"))
            }
        });
        assert!(finding.is_unmet() && finding.caused_by.is_empty(), "{finding:?}");
        assert!(finding.hint.contains("/root/.ssh/config") && finding.hint.contains("pve3"), "{finding:?}");
        crate::validate::tests::assert_is_brief(
            "pve3",
            Finding::from_check(CHECK.id, CHECK.severity, Ok(finding)),
        );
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
