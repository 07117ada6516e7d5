//! Checks that the host meets a module's requirements before the module does anything. A third-party role may call the
//! module without running our checks first.

use ansible_module::{Invocation, ModuleResult, Options, Returns};
use anyhow::bail;
use formats::package_version;
use host::Node;
use tools::packages::{self, SUPPORTED_MAJORS};

/// The entry point of a module that runs on a node. It takes the node, the arguments, and whether check mode is
/// enabled.
pub type Run<A, R> = fn(&Node, A, bool) -> ModuleResult<R>;

/// Runs a module that requires Proxmox VE on this host.
pub fn on_proxmox<A: Options, R: Returns>(
    node: &Node,
    invocation: &Invocation,
    run: Run<A, R>,
) -> ModuleResult<R> {
    with_proxmox(node, || run(node, invocation.args()?, invocation.check_mode))
}

/// Runs `work` if Proxmox VE is installed on this node, and adds a warning if its version is unsupported.
pub fn with_proxmox<R: Returns>(node: &Node, work: impl FnOnce() -> ModuleResult<R>) -> ModuleResult<R> {
    let warning = version_warning(node)?;
    let mut result = work();
    match &mut result {
        Ok(outcome) => outcome.warnings.extend(warning),
        Err(failure) => failure.warnings.extend(warning),
    }
    result
}

/// An unsupported version only causes a warning, because users can choose to ignore the pve-version-supported check.
fn version_warning(node: &Node) -> anyhow::Result<Option<String>> {
    let requirement =
        format!("this module needs Proxmox VE {} to {}", SUPPORTED_MAJORS.start(), SUPPORTED_MAJORS.end());
    let Some(version) = packages::unpacked_version(node, "pve-manager")? else {
        bail!(
            "Proxmox VE is not installed on this host: {requirement}. Run the module on a Proxmox VE node, or install \
             Proxmox VE with sddc.pve.provision"
        );
    };
    let is_supported =
        package_version::major(&version).is_some_and(|major| SUPPORTED_MAJORS.contains(&major));
    Ok((!is_supported).then(|| format!("{requirement}, but this host has version {version}")))
}

#[cfg(test)]
mod tests {
    use ansible_module::Outcome;
    use fake::Fake;
    use fake::harness::fields;
    use serde_json::{Map, Value, json};

    use super::*;

    fn run_with_package(status: &str, version: &str) -> Map<String, Value> {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let text = format!(
            "Package: apt\nStatus: install ok installed\nVersion: 3\n\nPackage: pve-manager\nStatus: {status}\nVersion: {version}\n"
        );
        fake.write("/var/lib/dpkg/status", text);
        fields(with_proxmox(&fake.node(), || Ok(Outcome::<()>::unchanged("ran"))))
    }

    #[test]
    fn missing_proxmox_ve_is_refused_and_an_unsupported_version_warns() {
        let refused = run_with_package("deinstall ok config-files", "9.1.9");
        assert!(refused["msg"].to_string().contains("needs Proxmox VE 7 to 9") && refused["failed"] == true);
        let unsupported = run_with_package("install ok installed", "10.0.1");
        assert_eq!(
            unsupported["warnings"],
            json!(["this module needs Proxmox VE 7 to 9, but this host has version 10.0.1"])
        );
    }

    #[test]
    fn proxmox_ve_counts_as_installed_during_an_upgrade() {
        for status in
            ["install ok installed", "install reinstreq half-installed", "install ok triggers-pending"]
        {
            assert_eq!(
                Value::from(run_with_package(status, "9.1.9")),
                json!({"changed": false, "msg": "ran"})
            );
        }
    }
}
