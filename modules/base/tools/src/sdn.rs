//! Software-defined networking (SDN) on this node. The applied configuration is cluster-wide, but each node generates its own
//! interfaces from it, and only when its network is reloaded (pve-manager `PVE/API2/Network.pm`). A join does not reload it.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::interfaces::{Interfaces, family};
use host::{Cmd, Node};
use serde_json::Value;

use super::{names, network, pvesh};

/// The applied configuration. The other files in that directory may have pending changes.
pub const APPLIED: &str = "/etc/pve/sdn/.running-config";
/// What this node has generated from it.
pub const GENERATED: &str = "/etc/network/interfaces.d/sdn";
const INTERFACES: &str = "/etc/network/interfaces";
const PENDING: &str = "/etc/network/interfaces.new";
const RELOAD: Duration = Duration::from_secs(180);

/// The applied configuration, unless it defines no network.
fn applied(node: &Node) -> anyhow::Result<Option<Value>> {
    let text = node.pmxcfs().read(APPLIED)?.unwrap_or_default();
    if text.trim().is_empty() {
        return Ok(None);
    }
    let config: Value =
        serde_json::from_str(&text).with_context(|| format!("{APPLIED} is not valid JSON"))?;
    Ok((has_any(&config, "vnets") || needs_frr(&config)).then_some(config))
}

fn has_any(config: &Value, kind: &str) -> bool {
    config[kind]["ids"].as_object().is_some_and(|ids| !ids.is_empty())
}

fn needs_frr(config: &Value) -> bool {
    has_any(config, "controllers") || has_any(config, "fabrics")
}

/// Whether the cluster has an applied configuration that this node has not loaded (pve-network `PVE/Network/SDN/Zones.pm`, `status`).
pub fn is_outdated(node: &Node) -> anyhow::Result<bool> {
    let Some(config) = applied(node)? else { return Ok(false) };
    let wanted = format!("#version:{}", config["version"].to_string().trim_matches('"'));
    if node.read(GENERATED)?.unwrap_or_default().lines().next() != Some(&wanted) {
        return Ok(true);
    }
    // A reload writes that file first, and exits with 0 even if it fails afterwards, as when dnsmasq is missing.
    let own = names::own_name(node)?;
    let is_here = |vnet: &Value| {
        let nodes = &config["zones"]["ids"][vnet["zone"].as_str().unwrap_or_default()]["nodes"];
        nodes.is_null() || !nodes[&own].is_null()
    };
    let mut vnets = config["vnets"]["ids"].as_object().into_iter().flatten();
    Ok(vnets.any(|(name, vnet)| is_here(vnet) && !node.exists(&format!("/sys/class/net/{name}"))))
}

/// Loads the applied configuration on this node only, so that no pending SDN change takes effect. Returns whether there is one.
pub fn load(node: &Node) -> anyhow::Result<bool> {
    let Some(config) = applied(node)? else { return Ok(false) };
    let own = names::own_name(node)?;
    reload(node, &own, &config).map(|()| true).map_err(|error| {
        anyhow::anyhow!(
            "{own} has not loaded the cluster's SDN configuration, so guests on VNets can't start there: {error:#}. After \
             correcting that, run \"pvesh set /nodes/{own}/network\""
        )
    })
}

fn reload(node: &Node, own: &str, config: &Value) -> anyhow::Result<()> {
    ensure_safe(node, config)?;
    let path = format!("/nodes/{own}/network");
    let mut args = vec!["set", &path];
    // Releases without this parameter always regenerate FRR's configuration; the first ones with it do so only on request.
    let has_parameter = || {
        anyhow::Ok(
            node.read("/usr/share/perl5/PVE/API2/Network.pm")?
                .is_some_and(|code| code.contains("regenerate-frr")),
        )
    };
    if needs_frr(config) && has_parameter()? {
        args.extend(["--regenerate-frr", "1"]);
    }
    let output = node.run(&Cmd::new("pvesh", args, RELOAD))?;
    ensure!(
        output.is_success() && !is_outdated(node)?,
        "the network reload failed: {}",
        pvesh::reason(&output)
    );
    Ok(())
}

/// A reload also applies every other difference between the node's files and its running network.
fn ensure_safe(node: &Node, config: &Value) -> anyhow::Result<()> {
    ensure!(!node.exists(PENDING), "a reload would also apply the pending changes in {PENDING}");
    let file = Interfaces::parse(&node.read(INTERFACES)?.unwrap_or_default())?;
    let includes = |pattern: &String| {
        let pattern = pattern.trim_start_matches("/etc/network/");
        ["interfaces.d/*", "interfaces.d/sdn"].contains(&pattern)
    };
    ensure!(
        file.sources().iter().any(includes),
        "{INTERFACES} lacks the line that sources /etc/network/interfaces.d/*"
    );
    let generated = Interfaces::parse(&node.read(GENERATED)?.unwrap_or_default())?;
    for own in network::addresses(node, RELOAD)?.iter().filter(|own| !own.address.starts_with("fe80:")) {
        // A node that joins may use an SDN network of its own.
        ensure!(
            !generated.all.contains_key(&own.interface) || !config["vnets"]["ids"][&own.interface].is_null(),
            "a reload may remove {}, which has the address {} and is not a VNet of the cluster",
            own.interface,
            own.address
        );
        let (Ok(address), Some(interface)) = (own.address.parse::<IpAddr>(), file.all.get(&own.interface))
        else {
            continue;
        };
        // DHCP, or SLAAC with its prefix of 64 bits.
        let is_automatic = interface.methods[family(address)].is_some()
            || address.is_ipv6() && own.prefix == 64 && interface.addresses[family(address)].is_empty();
        if !is_automatic && file.owner(address).is_none() {
            bail!(
                "a reload would remove the address {address} from {}, because it is not in {INTERFACES}",
                own.interface
            );
        }
    }
    Ok(())
}
