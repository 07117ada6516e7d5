//! The audit trail as modules write it: they ask before a change whether it takes a line, and write the line after it. A
//! line that can't be written is an error or a warning, never nothing.

use ansible_module::Choices;
use host::Node;
pub use operation::audit::Entry;
use operation::audit::{Origin, append, ensure_writable, not_audited};
use serde::{Deserialize, Serialize};
use tools::names;

/// What an audit trail that can't be written means.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Audit {
    /// Nothing is done.
    #[default]
    Required,
    /// It is done with a warning.
    BestEffort,
}

impl Audit {
    /// Before a change: an error where the trail must have a line of it and would take none.
    pub fn ensure_writable(self, node: &Node) -> anyhow::Result<()> {
        match self {
            Self::Required => ensure_writable(node),
            // Whether the trail takes the line shows when it is written.
            Self::BestEffort => Ok(()),
        }
    }

    /// Writes a line of what only counts with it.
    pub fn record(self, node: &Node, entry: Entry, warnings: &mut Vec<String>) -> anyhow::Result<()> {
        match (write(node, entry), self) {
            (Err(text), Self::Required) => Err(anyhow::Error::msg(text)),
            (written, _) => {
                warnings.extend(written.err());
                Ok(())
            }
        }
    }

    /// Writes down how a change ended, and returns that. Where the change failed, its error is the one that counts, and a
    /// line that is lacking is a warning.
    pub fn close<T>(
        self,
        node: &Node,
        entry: Entry,
        ended: anyhow::Result<T>,
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<T> {
        match ended {
            Ok(value) => {
                let entry = Entry { result: "succeeded".to_owned(), ..entry };
                self.record(node, entry, warnings).map(|()| value)
            }
            Err(error) => {
                note(node, Entry { result: "failed".to_owned(), ..entry }, warnings);
                Err(error)
            }
        }
    }
}

/// Writes a line of what stands with or without it.
pub fn note(node: &Node, entry: Entry, warnings: &mut Vec<String>) {
    warnings.extend(write(node, entry).err());
}

/// Adds where it was done and who asked for it. The error is a sentence for people.
fn write(node: &Node, entry: Entry) -> Result<(), String> {
    let own = names::own_name(node).unwrap_or_default();
    let entry = Entry { node: own, who: Origin::of(node), ..entry };
    append(node, entry).map_err(|error| not_audited(&error))
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use operation::audit::LOG;

    use super::*;

    /// A directory in the place of the trail: it takes no line.
    fn without_trail() -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        std::fs::create_dir_all(fake.path(LOG)).unwrap();
        fake
    }

    #[test]
    fn a_trail_that_takes_no_line_is_an_error_before_a_change_only_where_it_is_required() {
        let fake = without_trail();
        assert!(Audit::Required.ensure_writable(&fake.node()).is_err());
        assert!(Audit::BestEffort.ensure_writable(&fake.node()).is_ok());
    }

    #[test]
    fn a_line_that_is_lacking_is_an_error_or_a_warning() {
        let fake = without_trail();
        let close = |audit: Audit, ended: anyhow::Result<u8>| {
            let mut warnings = Vec::new();
            let ended = audit.close(&fake.node(), Entry::default(), ended, &mut warnings);
            (ended.map_err(|error| error.to_string()), warnings)
        };
        let (ended, warnings) = close(Audit::Required, Ok(7));
        assert!(ended.unwrap_err().starts_with("not audited") && warnings.is_empty());
        let (ended, warnings) = close(Audit::BestEffort, Ok(7));
        assert!(ended == Ok(7) && warnings.concat().starts_with("not audited"), "{warnings:?}");
        for audit in [Audit::Required, Audit::BestEffort] {
            let (ended, warnings) = close(audit, Err(anyhow::anyhow!("the disk burns")));
            assert_eq!((ended, warnings.len()), (Err("the disk burns".to_owned()), 1), "{audit:?}");
        }
    }

    #[test]
    fn a_line_says_where_it_was_done_and_how_it_ended() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let mut warnings = Vec::new();
        Audit::Required.close(&node, Entry::default(), Ok(()), &mut warnings).unwrap();
        Audit::Required
            .close::<()>(&node, Entry::default(), Err(anyhow::anyhow!("no")), &mut warnings)
            .unwrap_err();
        let trail = operation::audit::trail::read(&node).unwrap();
        let lines: Vec<_> = trail.entries.iter().map(|entry| (&entry["node"], &entry["result"])).collect();
        assert_eq!(lines, [(&"pve1".into(), &"succeeded".into()), (&"pve1".into(), &"failed".into())]);
        assert_eq!(warnings, [""; 0]);
    }
}
