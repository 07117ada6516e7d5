//! Audit logging for modules. A module checks that the log is writable before a change, and appends an entry
//! afterwards. A failure to write an entry is always reported, as an error or a warning.

use ansible_module::Choices;
use host::Node;
pub use operation::audit::Entry;
use operation::audit::{Origin, append, ensure_writable, not_audited_message};
use serde::{Deserialize, Serialize};
use tools::names;

/// What to do if the audit log cannot be written.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum AuditPolicy {
    /// Refuse to make the change.
    #[default]
    Required,
    /// Make the change and issue a warning.
    BestEffort,
}

impl AuditPolicy {
    /// Fails if auditing is required and the log is not writable. Call this before making a change.
    pub fn ensure_writable(self, node: &Node) -> anyhow::Result<()> {
        match self {
            Self::Required => ensure_writable(node),
            // Any problem is reported when the entry is written.
            Self::BestEffort => Ok(()),
        }
    }

    /// Appends an entry. A write failure is an error if auditing is required, and a warning otherwise.
    pub fn record(self, node: &Node, entry: Entry, warnings: &mut Vec<String>) -> anyhow::Result<()> {
        match (write(node, entry), self) {
            (Err(text), Self::Required) => Err(anyhow::Error::msg(text)),
            (written, _) => {
                warnings.extend(written.err());
                Ok(())
            }
        }
    }

    /// Records the result of a change and returns that result. If the change failed, its error takes precedence, and a
    /// failure to write the entry is only a warning.
    pub fn record_result<T>(
        self,
        node: &Node,
        entry: Entry,
        result: anyhow::Result<T>,
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<T> {
        match result {
            Ok(value) => {
                let entry = Entry { result: "succeeded".to_owned(), ..entry };
                self.record(node, entry, warnings).map(|()| value)
            }
            Err(error) => {
                record_or_warn(node, Entry { result: "failed".to_owned(), ..entry }, warnings);
                Err(error)
            }
        }
    }
}

/// Appends an entry for an event that proceeds whether or not it can be audited. A write failure is only a warning.
pub fn record_or_warn(node: &Node, entry: Entry, warnings: &mut Vec<String>) {
    warnings.extend(write(node, entry).err());
}

/// Appends an entry after adding the node name and the caller's identity. The error is a message for the administrator.
fn write(node: &Node, entry: Entry) -> Result<(), String> {
    let node_name = names::own_name(node).unwrap_or_default();
    let entry = Entry { node: node_name, caller: Origin::detect(node), ..entry };
    append(node, entry).map_err(|error| not_audited_message(&error))
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use operation::audit::LOG;

    use super::*;

    /// Creates a node whose audit log is unwritable because a directory is in its place.
    fn node_with_unwritable_log() -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        std::fs::create_dir_all(fake.path(LOG)).unwrap();
        fake
    }

    #[test]
    fn an_unwritable_log_blocks_a_change_only_if_auditing_is_required() {
        let fake = node_with_unwritable_log();
        assert!(AuditPolicy::Required.ensure_writable(&fake.node()).is_err());
        assert!(AuditPolicy::BestEffort.ensure_writable(&fake.node()).is_ok());
    }

    #[test]
    fn a_failure_to_write_an_entry_is_an_error_or_a_warning() {
        let fake = node_with_unwritable_log();
        let record = |policy: AuditPolicy, result: anyhow::Result<u8>| {
            let mut warnings = Vec::new();
            let result = policy.record_result(&fake.node(), Entry::default(), result, &mut warnings);
            (result.map_err(|error| error.to_string()), warnings)
        };
        let (result, warnings) = record(AuditPolicy::Required, Ok(7));
        assert!(result.unwrap_err().starts_with("not audited") && warnings.is_empty());
        let (result, warnings) = record(AuditPolicy::BestEffort, Ok(7));
        assert!(result == Ok(7) && warnings.concat().starts_with("not audited"), "{warnings:?}");
        for policy in [AuditPolicy::Required, AuditPolicy::BestEffort] {
            let (result, warnings) = record(policy, Err(anyhow::anyhow!("the disk failed")));
            assert_eq!((result, warnings.len()), (Err("the disk failed".to_owned()), 1), "{policy:?}");
        }
    }

    #[test]
    fn an_entry_records_the_node_and_the_result() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let mut warnings = Vec::new();
        AuditPolicy::Required.record_result(&node, Entry::default(), Ok(()), &mut warnings).unwrap();
        AuditPolicy::Required
            .record_result::<()>(&node, Entry::default(), Err(anyhow::anyhow!("no")), &mut warnings)
            .unwrap_err();
        let audit_log = operation::audit::log::read(&node).unwrap();
        let lines: Vec<_> =
            audit_log.entries.iter().map(|entry| (&entry["node"], &entry["result"])).collect();
        assert_eq!(lines, [(&"pve1".into(), &"succeeded".into()), (&"pve1".into(), &"failed".into())]);
        assert_eq!(warnings, [""; 0]);
    }
}
