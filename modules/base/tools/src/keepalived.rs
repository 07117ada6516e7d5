//! keepalived, which moves the one address of the cluster's API from node to node (keepalived.conf(5)). It has a configuration and a
//! unit of its own, beside any that somebody else has.

use std::fmt::Write;
use std::net::Ipv4Addr;

use host::Node;

/// Its configuration.
pub const CONF: &str = "/etc/keepalived/sddc-pve.conf";
/// The label by which the address is known not to be the node's own.
pub const LABEL: &str = "sddc:api";

/// One node's part.
#[derive(Clone, Debug)]
pub struct Instance {
    /// The address that moves.
    pub address: Ipv4Addr,
    /// Where it is added.
    pub interface: String,
    /// The node's own address there.
    pub own: String,
    /// Those of the other nodes.
    pub peers: Vec<String>,
}

impl Instance {
    /// The configuration; `check` is the command that fails while this node must not have the address.
    ///
    /// Unicast, so that routers that speak VRRP in the same network never hear it. A /32 brings no route, so the node's own traffic
    /// never comes from it. Without preemption it moves only when it must.
    pub fn conf(&self, check: &str) -> String {
        let Self { address, interface, own, .. } = self;
        let (router, mut peers) = (address.octets()[3].max(1), String::new());
        for peer in &self.peers {
            let _ = writeln!(peers, "    {peer}");
        }
        format!(
            r#"# Written by sddc.pve
global_defs {{
  script_user root
  enable_script_security
  vrrp_version 3
  vrrp_garp_master_refresh 60
}}
vrrp_script api {{
  script "{check}"
  interval 2
  timeout 6
  fall 2
  rise 2
  init_fail
}}
vrrp_instance api {{
  state BACKUP
  nopreempt
  interface {interface}
  virtual_router_id {router}
  unicast_src_ip {own}
  check_unicast_src
  unicast_peer {{
{peers}  }}
  virtual_ipaddress {{
    {address}/32 label {LABEL}
  }}
  track_script {{
    api
  }}
}}
"#
        )
    }
}

/// The address that this node may get at any time.
pub fn address(node: &Node) -> anyhow::Result<Option<Ipv4Addr>> {
    let conf = node.read(CONF)?.unwrap_or_default();
    Ok(conf.lines().find_map(|line| line.trim().strip_suffix(LABEL)?.split('/').next()?.parse().ok()))
}
