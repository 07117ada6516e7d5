//! keepalived, which moves the cluster's floating API address between the nodes (keepalived.conf(5)). It runs with its
//! own configuration file and unit, independently of any other keepalived instance.

use std::fmt::Write;
use std::net::Ipv4Addr;

use host::Node;

/// The path of our keepalived configuration.
pub const CONF: &str = "/etc/keepalived/sddc-pve.conf";
/// The address label that distinguishes the floating address from the node's own addresses.
pub const LABEL: &str = "sddc:api";

/// The VRRP instance of one node.
#[derive(Clone, Debug)]
pub struct Instance {
    /// The floating address.
    pub address: Ipv4Addr,
    /// The interface to which the address is added.
    pub interface: String,
    /// The node's own address on that interface.
    pub own_address: String,
    /// The addresses of the other nodes.
    pub peers: Vec<String>,
}

impl Instance {
    /// Renders the configuration. `check` is a command that fails while this node must not hold the address.
    ///
    /// VRRP uses unicast, so routers running VRRP on the same network never receive its packets. The address is a
    /// /32, which adds no route, so it is never the source of the node's own traffic. Preemption is off, so the address
    /// moves only when necessary.
    pub fn conf(&self, check: &str) -> String {
        let Self { address, interface, own_address, .. } = self;
        let (router_id, mut peers) = (address.octets()[3].max(1), String::new());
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
  virtual_router_id {router_id}
  unicast_src_ip {own_address}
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

/// Returns the configured floating address, which this node may take over at any time.
pub fn address(node: &Node) -> anyhow::Result<Option<Ipv4Addr>> {
    let conf = node.read(CONF)?.unwrap_or_default();
    Ok(conf.lines().find_map(|line| line.trim().strip_suffix(LABEL)?.split('/').next()?.parse().ok()))
}
