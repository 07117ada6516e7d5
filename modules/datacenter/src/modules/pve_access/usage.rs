//! What a person pastes so that a tool uses its login. It names the file with the secret, never the secret. Pure.

use serde_json::json;

use super::spec::{Tool, ToolLogin};
use crate::access::{self, TOKEN};

/// Where the API and the files are.
pub(super) struct Place<'a> {
    pub(super) host: &'a str,
    pub(super) directory: &'a str,
    pub(super) is_vault: bool,
    /// The cluster's authority has not signed what the API shows.
    pub(super) has_own_certificate: bool,
}

/// The text for one login.
pub(super) fn of(wanted: &ToolLogin, place: &Place<'_>) -> String {
    let name = &wanted.login.name;
    let directory = place.directory.trim_end_matches('/');
    let (file, authority) = (format!("{directory}/{name}.token"), format!("{directory}/authority.pem"));
    let host = if place.host.contains(':') { format!("[{}]", place.host) } else { place.host.to_owned() };
    let url = format!("https://{host}:8006");
    let secret =
        format!("\"$({} {})\"", if place.is_vault { "ansible-vault view" } else { "cat" }, quoted(&file));
    let token = access::token(name);
    // Go's `SystemCertPool` reads the variable everywhere else.
    let trusted = format!(
        "export SSL_CERT_FILE={}\n# macOS ignores that: there, open this file in Keychain Access, and trust it for SSL.",
        quoted(&authority)
    );
    let by_name = || serde_json::from_value(json!(name)).unwrap_or(Tool::Ansible);
    let (mut lines, trusted) = match wanted.tool.unwrap_or_else(by_name) {
        Tool::Ansible => {
            // Ansible reads no escapes in the texts of a template.
            let mark = if file.contains('\'') { '"' } else { '\'' };
            let lookup = format!("{{{{ lookup('ansible.builtin.file', {mark}{file}{mark}) }}}}");
            let lines = vec![
                format!("# {name}: into a play that uses community.proxmox"),
                "module_defaults:".to_owned(),
                "  group/community.proxmox.proxmox:".to_owned(),
                format!("    api_host: {}", json!(host)),
                format!("    api_user: {}", access::user(name)),
                format!("    api_token_id: {TOKEN}"),
                format!("    api_token_secret: {}", json!(lookup)),
                // Before community.proxmox 2.0 it is off by default, and `ca_path` is then ignored.
                "    validate_certs: true".to_owned(),
            ];
            (lines, format!("    ca_path: {}", json!(authority)))
        }
        Tool::Opentofu => {
            let lines = vec![
                format!(
                    "# {name}: into the shell that runs OpenTofu or Terraform with the provider bpg/proxmox"
                ),
                format!("export PROXMOX_VE_ENDPOINT={}", quoted(&format!("{url}/"))),
                format!("export PROXMOX_VE_API_TOKEN='{token}='{secret}"),
            ];
            (lines, trusted)
        }
        Tool::Packer => {
            let lines = vec![
                format!("# {name}: into the shell that runs Packer"),
                format!("export PROXMOX_URL={}", quoted(&format!("{url}/api2/json"))),
                format!("export PROXMOX_USERNAME='{token}'"),
                format!("export PROXMOX_TOKEN={secret}"),
            ];
            (lines, trusted)
        }
    };
    if !place.has_own_certificate {
        lines.push(trusted);
    }
    lines.join("\n") + "\n"
}

/// One word of a shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
