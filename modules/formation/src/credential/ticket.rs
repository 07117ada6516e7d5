//! API tickets for root, created on a member with Proxmox VE's own library (pve-access-control,
//! `PVE::AccessControl::assemble_ticket`).
//!
//! A ticket needs no password or second factor and is not stored in any file. It expires after two hours.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::section_file::{Dialect, SectionFile};
use host::{Cmd, Node};
use secrecy::SecretString;
use sha2::{Digest, Sha256};
use tools::root_access;

/// The lifetime of a ticket, in seconds. A ticket cannot be revoked earlier.
pub const LIFETIME_SECS: u64 = 7200;
/// The remedy to suggest if root@pam cannot log in to the API.
pub const ENABLE_ROOT: &str = "use the join method \"brokered\", which does not need that account, or run \"pveum user modify root@pam \
     --enable 1 --expire 0\" on a member";
const PERL_SCRIPT: &str = r#"print PVE::AccessControl::assemble_ticket("root\@pam")"#;

/// An API ticket for root, with its ID.
pub struct Ticket {
    /// The ticket itself, which is a secret.
    pub text: SecretString,
    /// The ID that identifies the ticket in the audit log.
    pub id: String,
}

/// Creates a ticket for root@pam.
pub fn mint(node: &Node) -> anyhow::Result<Ticket> {
    if let Some(problem) = root_access::api_problem(node)? {
        bail!("{problem}, so its ticket would be refused: {ENABLE_ROOT}");
    }
    let cmd = Cmd::new("perl", ["-MPVE::AccessControl", "-e", PERL_SCRIPT], Duration::from_secs(20));
    let output = node.run(&cmd)?;
    let text = zeroize::Zeroizing::new(output.stdout);
    ensure!(
        output.code == Some(0) && text.starts_with("PVE:root@pam:") && !text.contains('\n'),
        "Proxmox VE did not create a ticket for root@pam: {}",
        output.stderr.trim()
    );
    // The ID is derived from a hash of the signed ticket, so it identifies the ticket without granting access.
    let digest = Sha256::digest(text.as_bytes());
    let id = digest.iter().take(5).map(|byte| format!("{byte:02x}")).collect();
    Ok(Ticket { text: SecretString::from(text.as_str()), id })
}

/// Returns the second factors that root needs to log in to this cluster: those configured for root
/// (/etc/pve/priv/tfa.cfg), and the one that its realm requires of all users (`tfa` in /etc/pve/domains.cfg).
pub fn second_factors(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut factors = root_factors(node)?;
    let realms = SectionFile::parse(Dialect::Realms, &node.read("/etc/pve/domains.cfg")?.unwrap_or_default());
    factors.extend(realms.get("pam").and_then(|realm| realm.value("tfa")).map(|_| "realm pam".to_owned()));
    Ok(factors)
}

fn root_factors(node: &Node) -> anyhow::Result<Vec<String>> {
    let text = node.read("/etc/pve/priv/tfa.cfg")?.unwrap_or_default();
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let config: serde_json::Value =
        serde_json::from_str(&text).context("cannot read \"/etc/pve/priv/tfa.cfg\"")?;
    let kinds = config["users"]["root@pam"].as_object().into_iter().flatten();
    let configured = kinds.filter(|(_, entries)| entries.as_array().is_none_or(|list| !list.is_empty()));
    Ok(configured.map(|(kind, _)| kind.clone()).collect())
}

#[cfg(test)]
mod tests {
    #[test]
    fn second_factor_required_by_the_pam_realm_is_detected() {
        let realms = |option: &str, realm: &str| {
            let (pam, pve) = if realm == "pam" { (option, "") } else { ("", option) };
            format!("pam: pam\n\tcomment Linux PAM\n#\n{pam}\npve: pve\n\tcomment tfa\n{pve}")
        };
        let is_required = |text: &str| {
            let fake = fake::Fake::standalone("pve1", "10.88.0.11");
            fake.write("/etc/pve/domains.cfg", text);
            super::second_factors(&fake.node()).unwrap() == ["realm pam"]
        };
        assert!(is_required(&realms("\ttfa type=oath,digits=6\n", "pam")));
        assert!(!is_required(&realms("\ttfa type=oath,digits=6\n", "pve")));
        assert!(!is_required(&realms("", "pam")) && !is_required(""));
    }
}
