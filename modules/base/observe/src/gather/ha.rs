//! Gathers the HA facts of a node: whether losing quorum would fence it, and which resources are configured.

use formats::facts::Ha;
use formats::ha_config;
use host::Node;
use tools::lrm::{self, ManagerStatus};

pub(super) fn read(node: &Node, name: &str) -> anyhow::Result<Ha> {
    let resources = node.pmxcfs().read_bytes("/etc/pve/ha/resources.cfg")?.unwrap_or_default();
    Ok(Ha {
        active: lrm::is_armed(node, name, &ManagerStatus::read(node)?)?,
        resources: ha_config::resources(&resources).iter().map(ha_config::Section::sid).collect(),
    })
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn ha_is_active_if_losing_quorum_would_fence_the_node() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let ha = |fake: &Fake| read(&fake.node(), "pve1").unwrap();
        assert_eq!(ha(&fake), Ha::default());
        // The HA manager (CRM) is also a client of watchdog-mux, but does not fence the node.
        std::fs::create_dir_all(fake.path("/run/watchdog-mux.active")).unwrap();
        assert!(!ha(&fake).active);
        fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"mode":"active","state":"active"}"#);
        assert!(ha(&fake).active);
    }

    #[test]
    fn resources_are_parsed_from_the_section_headings() {
        let text = "vm: 100\n\tstate started\n\tcomment a: b\n\nct: 101\n\tgroup all\n";
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write("/etc/pve/ha/resources.cfg", text);
        assert_eq!(read(&fake.node(), "pve1").unwrap().resources, ["vm:100", "ct:101"]);
    }
}
