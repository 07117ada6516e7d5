//! Scenario for deploy.yml on three plain Debian servers, whose networks are configured by ifupdown, netplan and DHCP
//! respectively. The servers are containers in which a script replaces GRUB. A fourth container is the hosting
//! provider's DHCP server.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed, ensure_refused};
use crate::acceptance::network::interfaces::{PRINT_NETWORK, assert_no_trial};
use crate::acceptance::play::{Play, Run};
use crate::acceptance::quorum::qdevice::inventory;
use crate::lab::{LINKS, Node};

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "debian",
    description: "plain Debian servers become a cluster; a server rolls back if a package or a reboot makes it unreachable, \
         and a killed run resumes",
    run: rented_servers,
}];

const MIRROR: &str = "file:/srv/proxmox";
const PRINT_KEY_CHECKSUM: &str = "sha256sum /srv/proxmox/*.gpg | cut -c-64";
const PRINT_KERNEL: &str = "cat /proc/sys/kernel/osrelease";
const BLOCK_SSH: &str = "nft 'add table inet lab; add chain inet lab in { type filter hook input priority 0; tcp dport 22 reject; }'";

struct Servers<'a> {
    ctx: &'a ScenarioContext<'a>,
    nodes: &'a [Node],
    inventory: PathBuf,
    variables: Value,
}

impl Servers<'_> {
    fn play(&self, playbook: &str, label: &str, args: &[&str]) -> Result<Run> {
        // The absolute path skips the comparison with docs/security.md, because these nodes run additional services.
        let (project, log) = (self.ctx.project, self.ctx.dir().join(format!("{label}.log")));
        let play = Play::new(project, project.path(&format!("playbooks/{playbook}")), log);
        let play = play.inventory(self.inventory.clone());
        play.args(["-e", &self.variables.to_string()]).args(args.iter().copied()).run()
    }
}

fn rented_servers(ctx: &ScenarioContext<'_>) -> Result<()> {
    ctx.lab.down(false)?;
    let ctx = &ctx.with_debian()?;
    let all_nodes = ctx.fresh(4)?;
    let (nodes, provider) = (&all_nodes[..3], all_nodes[3]);
    configure_like_providers(ctx, nodes, provider)?;
    let variables = json!({
        "pve_mirror": MIRROR,
        "pve_mirror_key_checksum": ctx.sh(provider, PRINT_KEY_CHECKSUM)?.trim(),
        "pve_install_domain": "example.com",
        "pve_debian_ignore": ["debian-machine"],
        "pve_convert": nodes.iter().map(|node| node.name()).collect::<Vec<_>>().join(","),
        "pve_debian_undo_after": 60,
        "pve_networks": [{"name": "nic1", "address": "{{ pve_link1 }}/24"}],
    });
    let servers =
        Servers { ctx, nodes, inventory: inventory(ctx, "servers", "hoster", nodes, provider)?, variables };
    refusals(&servers)?;
    rolls_back(&servers)?;

    let run = servers.play("deploy.yml", "deploy", &[])?;
    ensure!(run.is_success, "deploy.yml failed: {}", run.messages());
    ctx.await_healthy(nodes)?;
    assert_no_trial(ctx, nodes)?;
    reboot(ctx, nodes)?;
    ctx.await_healthy(nodes)?;
    for node in nodes {
        let expected = format!("6.17.2-1-pve\n{node}.example.com\n{}\n", node.address(LINKS[0]));
        ensure_eq(
            "kernel, host name and address",
            &expected,
            &ctx.sh(
                *node,
                &format!("{PRINT_KERNEL}; hostname -f; getent hosts {node} | head -1 | cut -d' ' -f1"),
            )?,
        )?;
        let no_leftovers = "! ls /boot/*amd64 && ! command -v os-prober && ! pgrep 'dhcpcd|systemd-network' && ! ip address | grep dynamic";
        ctx.sh(
            *node,
            &format!(
                "{no_leftovers} && apt-get update --error-on=any && grep -q 'nameserver {}' /etc/resolv.conf",
                LINKS[0].gateway()
            ),
        )?;
        let state = ctx.sh(*node, PRINT_NETWORK)?;
        let route = format!("198.51.100.0/24 via {} dev vmbr0", LINKS[0].gateway());
        ensure!(state.contains(&route) && state.contains("default via"), "{node} has lost routes:\n{state}");
    }
    ctx.sh(
        nodes[0],
        "systemctl is-active shop && grep -q kept /srv/shop && ip address show vmbr0 | grep fd00:42::11/64",
    )?;
    let simulated_install = ctx
        .sh(nodes[0], "apt-get --simulate --install-recommends install proxmox-kernel-6.17.4-1-pve-signed")?;
    ensure!(
        !simulated_install.contains("Inst grub"),
        "a newer kernel would install another boot loader:\n{simulated_install}"
    );
    let second_run = servers.play("deploy.yml", "again", &[])?;
    ensure!(second_run.is_success, "the second run failed: {}", second_run.messages());
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    ctx.lab.down(false)
}

fn reboot(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        ctx.lab.stop(*node)?;
    }
    ctx.lab.up(4).map(drop)
}

/// Configures the servers as hosting providers deliver them: the first with ifupdown and a running service, the second
/// with netplan, and the third with DHCP and cloud-init.
fn configure_like_providers(ctx: &ScenarioContext<'_>, nodes: &[Node], provider: Node) -> Result<()> {
    let (gateway, leased_address) = (LINKS[0].gateway(), nodes[2].address(LINKS[0]));
    ctx.sh(provider, &format!(
        "systemd-run --quiet dnsmasq --keep-in-foreground --port=0 --dhcp-range={leased_address},{leased_address},5m --dhcp-option=3,{gateway} \
         --dhcp-option=6,{gateway} --dhcp-option=121,198.51.100.0/24,{gateway},0.0.0.0/0,{gateway} --no-ping"
    ))?;
    let service_unit = "[Service]\nExecStart=dnsmasq --keep-in-foreground --port=5353 --listen-address=127.0.0.1 --bind-interfaces\n\
                [Install]\nWantedBy=multi-user.target";
    ctx.lab.write(nodes[0], "/etc/systemd/system/shop.service", service_unit)?;
    ctx.sh(nodes[0], "systemctl enable --quiet --now shop; echo kept >/srv/shop")?;
    let netplan = json!({"network": {"version": 2, "ethernets": {"nic0": {
        "addresses": [format!("{}/24", nodes[1].address(LINKS[0])), "192.0.2.7/32"],
        "routes": [{"to": "default", "via": gateway}, {"to": "198.51.100.0/24", "via": gateway}],
    }}}});
    ctx.sh(nodes[1], "dpkg --purge ifupdown; rm -rf /etc/network/interfaces /etc/network/interfaces.d; mkdir -p /etc/netplan")?;
    ctx.sh(nodes[1], &format!("umask 077; echo '{netplan}' >/etc/netplan/50-cloud-init.yaml"))?;
    ctx.lab.write(nodes[2], "/etc/network/interfaces", "source /etc/network/interfaces.d/*")?;
    let dhcp = "auto lo\niface lo inet loopback\n\nauto nic0\niface nic0 inet dhcp";
    ctx.lab.write(nodes[2], "/etc/network/interfaces.d/50-cloud-init", dhcp)?;
    reboot(ctx, &nodes[1..])
}

fn refusals(servers: &Servers<'_>) -> Result<()> {
    let before = servers.ctx.baseline(servers.nodes)?;
    let invalid_variables = json!({"pve_debian_ignore": [], "pve_convert": [], "pve_mirror_key_checksum": "0".repeat(64), "pve_networks": [{"name": "vmbr0", "ports": ["eno1"]}]});
    let run = servers.play("provision.yml", "refused", &["-e", &invalid_variables.to_string()])?;
    let reasons = [
        "the host is a container",
        "has ports opened by dnsmasq (5353)",
        "cannot download the signing key or verify its checksum",
        "no NIC named eno1",
    ];
    ensure_refused(&run, &reasons)?;
    let run = servers.play("deploy.yml", "check", &["--check", "--diff"])?;
    ensure!(run.is_success, "the run with --check failed: {}", run.messages());
    for fragment in [
        "+\tbridge-ports nic0",
        "+\tpost-up ip address replace 192.0.2.7/32 dev vmbr0",
        "dnsmasq (5353), /srv",
        "will become static",
    ] {
        ensure!(run.output.contains(fragment), "--check does not show {fragment:?}");
    }
    servers.ctx.ensure_unchanged(&before)
}

/// Makes the second server unreachable three times: with the new kernel, through a package script, and with the new
/// network configuration. It must roll back each time. In between, dpkg is killed once.
fn rolls_back(servers: &Servers<'_>) -> Result<()> {
    let (ctx, node) = (servers.ctx, servers.nodes[1]);
    let play = |label: &str| servers.play("provision.yml", label, &["--limit", &node.name()]);
    let block_ssh_at_boot_if = |condition: &str| {
        ctx.lab.write(node, "/var/lib/pve-lab/at-boot", &format!("if {condition}; then {BLOCK_SSH}; fi"))
    };
    let state = ctx.sh(node, PRINT_NETWORK)?;
    block_ssh_at_boot_if("grep -q pve /run/osrelease")?;
    ensure_failed(
        &play("kernel-blocks-ssh")?,
        &["no new connection was made", "rolled back to the Debian kernel"],
    )?;
    ensure_eq("kernel", &"6.12.48+deb13-amd64\n", &ctx.sh(node, PRINT_KERNEL)?.as_str())?;

    block_ssh_at_boot_if("test -L /etc/systemd/system/systemd-networkd.service")?;
    ctx.lab.write(node, "/etc/dpkg/dpkg.cfg.d/strike", "status-logger=/root/strike")?;
    let hook = "#!/bin/sh\nif grep -q 'corosync.*half-configured'; then rm /etc/dpkg/dpkg.cfg.d/strike; \
                  systemctl kill --signal=KILL sddc-pve-operation; fi";
    ctx.lab.write(node, "/root/strike", hook)?;
    ctx.sh(node, "chmod +x /root/strike")?;
    ensure_failed(&play("killed")?, &["stopped unexpectedly"])?;
    ctx.lab.write(node, "/etc/dpkg/dpkg.cfg.d/strike", "status-logger=/root/strike")?;
    let hook = format!(
        "#!/bin/sh\nif grep -q 'proxmox-ve.*half-configured'; then rm /etc/dpkg/dpkg.cfg.d/strike; {BLOCK_SSH}; fi; cat >/dev/null"
    );
    ctx.lab.write(node, "/root/strike", &hook)?;
    ctx.sh(node, "chmod +x /root/strike")?;
    ensure_failed(
        &play("package-blocks-ssh")?,
        &["after the packages were installed", "rolled back to its previous network"],
    )?;
    ensure_eq("network state", &state, &ctx.sh(node, PRINT_NETWORK)?)?;
    ensure_failed(&play("network-blocks-ssh")?, &["rolled back to its previous network configuration"])?;
    ensure_eq("network state", &state, &ctx.sh(node, PRINT_NETWORK)?)?;
    ctx.sh(node, "systemctl is-active systemd-networkd && rm /var/lib/pve-lab/at-boot").map(drop)
}
