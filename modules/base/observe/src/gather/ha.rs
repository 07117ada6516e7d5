//! High availability on this node: would losing quorum fence it, and what is configured?

use formats::facts::Ha;
use host::Node;
use tools::lrm::{self, Manager};

pub(super) fn read(node: &Node, name: &str) -> anyhow::Result<Ha> {
    let resources = node.pmxcfs().read("/etc/pve/ha/resources.cfg")?.unwrap_or_default();
    Ok(Ha { active: lrm::is_armed(node, name, &Manager::read(node)?)?, resources: sections(&resources) })
}

/// Headings of a section configuration file: `vm: 100`, as `vm:100`.
fn sections(text: &str) -> Vec<String> {
    let headings =
        text.lines().filter(|line| !line.starts_with(char::is_whitespace) && !line.starts_with('#'));
    headings
        .filter_map(|line| line.split_once(": ").map(|(kind, id)| format!("{kind}:{}", id.trim())))
        .collect()
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_node_that_losing_quorum_would_fence_is_active() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let ha = |fake: &Fake| read(&fake.node(), "pve1").unwrap();
        assert_eq!(ha(&fake), Ha::default());
        // The HA manager (CRM) is a client of watchdog-mux too, and does not fence.
        std::fs::create_dir_all(fake.path("/run/watchdog-mux.active")).unwrap();
        assert!(!ha(&fake).active);
        fake.write("/etc/pve/nodes/pve1/lrm_status", r#"{"mode":"active","state":"active"}"#);
        assert!(ha(&fake).active);
    }

    #[test]
    fn resources_are_the_headings() {
        let text = "vm: 100\n\tstate started\n\tcomment a: b\n\nct: 101\n\tgroup all\n";
        assert_eq!(sections(text), ["vm:100", "ct:101"]);
    }
}
