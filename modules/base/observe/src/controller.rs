//! Recognises the host on which Ansible runs, so that a playbook does not reboot or stop it. The action plugin describes
//! that host in an environment variable (`plugin_utils/_controller.py`), because the type of the connection and its
//! source address do not identify it: a node can be reached from itself over SSH, and a guest through a router.

use formats::guest_config::GuestConfig;
use host::Node;
use operation::audit;

/// Holds the controller's boot ID, host name and MAC addresses, separated by commas.
const VARIABLE: &str = "SDDC_PVE_CONTROLLER";

/// The controller, as seen from a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Controller {
    /// Whether it is this node, or an application container on this node.
    pub is_this_node: bool,
    /// Its MAC addresses, and the IP and MAC address from which it connects, in lower case.
    pub addresses: Vec<String>,
}

impl Controller {
    /// Returns the controller that started this process.
    pub fn detect(node: &Node) -> anyhow::Result<Self> {
        let description = node.env_var(VARIABLE).unwrap_or_default();
        Self::from_description(node, &description, &audit::ssh_connection(node).unwrap_or_default())
    }

    /// Returns whether Ansible runs in the guest or connects through it.
    pub fn is_in(&self, guest: &GuestConfig) -> bool {
        guest.addresses.iter().any(|address| self.addresses.contains(address))
    }

    fn from_description(node: &Node, description: &str, ssh_connection: &str) -> anyhow::Result<Self> {
        let mut fields = description.split(',');
        let mut next_field_equals = |path: &str| {
            let field = fields.next().filter(|field| !field.is_empty());
            anyhow::Ok(field.is_some() && field == node.read(path)?.as_deref().map(str::trim))
        };
        let shares_kernel = next_field_equals("/proc/sys/kernel/random/boot_id")?;
        let has_same_name = next_field_equals("/proc/sys/kernel/hostname")?;
        // The reboot of a node that is itself a container, as in the lab, does not affect others on the same kernel.
        let is_this_node = shares_kernel && (has_same_name || !node.exists("/run/systemd/container"));
        let mut addresses: Vec<_> = fields.map(str::to_lowercase).collect();
        if let Some(client) = ssh_connection.split_whitespace().next() {
            addresses.push(client.to_lowercase());
            // See proc(5), `net/arp`.
            for line in node.read("/proc/net/arp")?.unwrap_or_default().lines() {
                let mut columns = line.split_whitespace();
                if columns.next() == Some(client) {
                    addresses.extend(columns.nth(2).map(str::to_lowercase));
                }
            }
        }
        Ok(Self { is_this_node, addresses })
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use formats::guest_config;

    use super::*;

    #[test]
    fn controller_is_this_node_if_a_reboot_would_end_it() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/proc/sys/kernel/random/boot_id", "b1\n");
        fake.write("/proc/sys/kernel/hostname", "pve1\n");
        let answers = || {
            ["b1,pve1", "b1,awx", "b2,pve1", ",pve1", ""].map(|description| {
                Controller::from_description(&fake.node(), description, "").unwrap().is_this_node
            })
        };
        assert_eq!(answers(), [true, true, false, false, false]);
        fake.write("/run/systemd/container", "docker\n");
        assert_eq!(answers(), [true, false, false, false, false]);
    }

    #[test]
    fn guest_is_recognised_by_its_own_nic_or_by_the_source_of_the_connection() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(
            "/proc/net/arp",
            "10.88.0.5 0x1 0x2 bc:24:11:00:00:05 * vmbr0\n10.88.0.6 0x1 0x2 bc:24:11:00:00:06 * vmbr0\n",
        );
        let controller = Controller::from_description(
            &fake.node(),
            "b2,admin,bc:24:11:00:00:01",
            "10.88.0.5 4711 10.88.0.11 22",
        )
        .unwrap();
        let is_in = |nic: &str| {
            controller.is_in(&guest_config::parse(
                formats::guest_file::Kind::Lxc,
                &format!("net0: name=eth0,{nic}\n"),
            ))
        };
        assert!(
            is_in("hwaddr=BC:24:11:00:00:01")
                && is_in("hwaddr=BC:24:11:00:00:05")
                && is_in("ip=10.88.0.5/24")
        );
        assert!(!is_in("hwaddr=BC:24:11:00:00:06"));
    }
}
