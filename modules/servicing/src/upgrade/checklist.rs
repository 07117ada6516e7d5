//! The messages of Proxmox's checklists as findings, each with an id by which a person accepts it. Pure.

use formats::finding::{Finding, Severity, Status};
use tools::upgrade_checklist::{Level, Message};

use super::releases::{Release, Topic};

/// Words of a message that make its id.
const WORDS: usize = 5;

/// A warning stops the upgrade as a failure does: most of what leaves a node unbootable is only a warning there.
pub(super) fn findings(
    release: &Release,
    program: &str,
    messages: &[Message],
    accepted: &[String],
) -> Vec<Finding> {
    let finding = |message: &Message| {
        let id = id(release, program, message)?;
        let mut found = Finding::error(&id, &message.text);
        if message.level == Level::Notice {
            found.severity = Severity::Warning;
        } else if accepted.contains(&id) {
            found.status = Status::Ignored;
        }
        Some(found)
    };
    messages.iter().filter_map(finding).collect()
}

/// Whether a message of a checklist may have this id.
pub(super) fn has_id(release: &Release, id: &str) -> bool {
    [release.checklist, release.backup_checklist].iter().any(|program| id.starts_with(&format!("{program}-")))
        || release.topics.iter().any(|topic| topic.id == Some(id))
}

/// That of its topic; else its first plain words, as in `pve8to9-storage-enabled-but-not-active`.
fn id(release: &Release, program: &str, Message { level, text }: &Message) -> Option<String> {
    let is_about = |topic: &&Topic| {
        topic.words.iter().any(|part| text.contains(part))
            && (topic.id.is_none() || topic.is_failure == (*level == Level::Fail))
    };
    if let Some(topic) = release.topics.iter().find(is_about) {
        return topic.id.map(str::to_owned);
    }
    let words = text.split(' ').map(|word| word.trim_end_matches(['.', ',', ':', '!', '?']));
    let plain =
        words.filter(|word| !word.is_empty() && word.chars().all(|letter| letter.is_ascii_alphabetic()));
    // The first words of a failure may be those of a warning.
    let end = if *level == Level::Fail { "-failure" } else { "" };
    Some(format!("{program}-{}{end}", plain.take(WORDS).collect::<Vec<_>>().join("-").to_lowercase()))
}
