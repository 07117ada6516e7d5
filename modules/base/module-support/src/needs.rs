//! What a module needs of its host, said before it does anything: in a role of somebody else, no check of ours comes first.

use ansible_module::{Failure, Invocation, Options, Outcome};
use host::Node;
use tools::packages::{self, SUPPORTED};

/// What a module does on a node, given its arguments and whether it only checks.
pub type Run<A> = fn(&Node, A, bool) -> Result<Outcome, Failure>;

/// Runs a module that needs Proxmox VE on this host.
pub fn on_proxmox<A: Options>(call: &Invocation, run: Run<A>) -> Result<Outcome, Failure> {
    let node = Node::real();
    with_proxmox(&node, || run(&node, call.args()?, call.check_mode))
}

/// Does work that needs Proxmox VE on this node.
pub fn with_proxmox(
    node: &Node,
    work: impl FnOnce() -> Result<Outcome, Failure>,
) -> Result<Outcome, Failure> {
    let needs = format!("this module needs Proxmox VE {} to {}", SUPPORTED.start(), SUPPORTED.end());
    match packages::unpacked(node, "pve-manager")? {
        None => Err(Failure::new(format!(
            "Proxmox VE is not installed on this host: {needs}. Run it on a node, or install one with sddc.pve.provision"
        ))),
        Some(version) if packages::major(&version).is_some_and(|major| SUPPORTED.contains(&major)) => work(),
        // Users may ignore the check pve-version-supported.
        Some(version) => {
            let warning = format!("{needs}, and this host has {version}");
            work().map(|outcome| outcome.warn(&warning)).map_err(|failure| failure.warn(&warning))
        }
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use fake::harness::fields;
    use serde_json::{Map, Value, json};

    use super::*;

    fn with(status: &str, version: &str) -> Map<String, Value> {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let text = format!(
            "Package: apt\nStatus: install ok installed\nVersion: 3\n\nPackage: pve-manager\nStatus: {status}\nVersion: {version}\n"
        );
        fake.write("/var/lib/dpkg/status", text);
        fields(with_proxmox(&fake.node(), || Ok(Outcome::unchanged("ran"))))
    }

    #[test]
    fn a_host_without_proxmox_ve_is_refused_and_another_version_named() {
        let refused = with("deinstall ok config-files", "9.1.9");
        assert!(refused["msg"].to_string().contains("needs Proxmox VE 7 to 9") && refused["failed"] == true);
        let other = with("install ok installed", "10.0.1");
        assert_eq!(
            other["warnings"],
            json!(["this module needs Proxmox VE 7 to 9, and this host has 10.0.1"])
        );
    }

    #[test]
    fn a_node_in_the_middle_of_an_upgrade_is_a_node() {
        for status in
            ["install ok installed", "install reinstreq half-installed", "install ok triggers-pending"]
        {
            assert_eq!(Value::from(with(status, "9.1.9")), json!({"changed": false, "msg": "ran"}));
        }
    }
}
