//! Generates the configuration snippet that makes a tool use its login. The snippet refers to the file that holds the
//! secret, and never contains the secret itself. This module performs no I/O.

use serde_json::json;

use super::spec::{Tool, ToolLogin};
use crate::access::{self, TOKEN_NAME};

/// The location of the API and of the files that a snippet refers to.
pub(super) struct SnippetContext<'a> {
    pub(super) host: &'a str,
    pub(super) directory: &'a str,
    pub(super) uses_vault: bool,
    /// Whether the API serves a certificate that was not signed by the cluster CA.
    pub(super) has_custom_certificate: bool,
}

/// Returns the snippet for one login.
pub(super) fn snippet(tool_login: &ToolLogin, context: &SnippetContext<'_>) -> String {
    let name = &tool_login.login.name;
    let directory = context.directory.trim_end_matches('/');
    let (file, ca_file) = (format!("{directory}/{name}.token"), format!("{directory}/authority.pem"));
    let host =
        if context.host.contains(':') { format!("[{}]", context.host) } else { context.host.to_owned() };
    let url = format!("https://{host}:8006");
    let secret =
        format!("\"$({} {})\"", if context.uses_vault { "ansible-vault view" } else { "cat" }, quoted(&file));
    let token = access::token(name);
    // Go's `SystemCertPool` honours this variable on systems other than macOS.
    let ca_setting = format!(
        "export SSL_CERT_FILE={}\n# macOS ignores SSL_CERT_FILE: open the file in Keychain Access instead, and trust \
         it for SSL.",
        quoted(&ca_file)
    );
    let tool_from_name = || serde_json::from_value(json!(name)).unwrap_or(Tool::Ansible);
    let (mut lines, ca_setting) = match tool_login.tool.unwrap_or_else(tool_from_name) {
        Tool::Ansible => {
            // Ansible does not interpret escape sequences in the string literals of a template, so use the other quote
            // character.
            let quote = if file.contains('\'') { '"' } else { '\'' };
            let lookup = format!("{{{{ lookup('ansible.builtin.file', {quote}{file}{quote}) }}}}");
            let lines = vec![
                format!("# {name}: add this to a play that uses community.proxmox"),
                "module_defaults:".to_owned(),
                "  group/community.proxmox.proxmox:".to_owned(),
                format!("    api_host: {}", json!(host)),
                format!("    api_user: {}", access::user(name)),
                format!("    api_token_id: {TOKEN_NAME}"),
                format!("    api_token_secret: {}", json!(lookup)),
                // Before community.proxmox 2.0, validation is disabled by default, and `ca_path` is then ignored.
                "    validate_certs: true".to_owned(),
            ];
            (lines, format!("    ca_path: {}", json!(ca_file)))
        }
        Tool::Opentofu => {
            let lines = vec![
                format!(
                    "# {name}: paste this into the shell that runs OpenTofu or Terraform with the bpg/proxmox \
                     provider"
                ),
                format!("export PROXMOX_VE_ENDPOINT={}", quoted(&format!("{url}/"))),
                format!("export PROXMOX_VE_API_TOKEN='{token}='{secret}"),
            ];
            (lines, ca_setting)
        }
        Tool::Packer => {
            let lines = vec![
                format!("# {name}: paste this into the shell that runs Packer"),
                format!("export PROXMOX_URL={}", quoted(&format!("{url}/api2/json"))),
                format!("export PROXMOX_USERNAME='{token}'"),
                format!("export PROXMOX_TOKEN={secret}"),
            ];
            (lines, ca_setting)
        }
    };
    if !context.has_custom_certificate {
        lines.push(ca_setting);
    }
    lines.join("\n") + "\n"
}

/// Quotes the text as a single shell word.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
