//! Converts the messages of the Proxmox upgrade checklists into findings, each with an ID by which the administrator
//! can accept it. Performs no I/O.

use formats::finding::{Finding, Severity, Status};
use tools::upgrade_checklist::{Level, Message};

use super::releases::{Release, Topic};

/// The number of words of a message that are used to derive its ID.
const ID_WORDS: usize = 5;

/// Converts messages into findings. A warning blocks the upgrade just as a failure does, because the checklist reports
/// most problems that leave a node unbootable only as warnings.
pub(super) fn findings(
    release: &Release,
    program: &str,
    messages: &[Message],
    accepted: &[String],
) -> Vec<Finding> {
    let to_finding = |message: &Message| {
        let id = finding_id(release, program, message)?;
        let mut finding = Finding::error(&id, &message.text);
        if message.level == Level::Notice {
            finding.severity = Severity::Warning;
        } else if accepted.contains(&id) {
            finding.status = Status::Ignored;
        }
        Some(finding)
    };
    messages.iter().filter_map(to_finding).collect()
}

/// Returns whether a checklist message can have this ID.
pub(super) fn has_id(release: &Release, id: &str) -> bool {
    [release.checklist, release.backup_checklist].iter().any(|program| id.starts_with(&format!("{program}-")))
        || release.topics.iter().any(|topic| topic.id == Some(id))
}

/// Returns the ID of the message's topic. A message without a topic gets an ID from its first alphabetic words, such as
/// `pve8to9-storage-enabled-but-not-active`.
fn finding_id(release: &Release, program: &str, Message { level, text }: &Message) -> Option<String> {
    let matches_topic = |topic: &&Topic| {
        topic.fragments.iter().any(|fragment| text.contains(fragment))
            && (topic.id.is_none() || topic.is_failure == (*level == Level::Fail))
    };
    if let Some(topic) = release.topics.iter().find(matches_topic) {
        return topic.id.map(str::to_owned);
    }
    let words = text.split(' ').map(|word| word.trim_end_matches(['.', ',', ':', '!', '?']));
    let alphabetic =
        words.filter(|word| !word.is_empty() && word.chars().all(|letter| letter.is_ascii_alphabetic()));
    // Failures get a suffix, because a failure and a warning may begin with the same words.
    let suffix = if *level == Level::Fail { "-failure" } else { "" };
    Some(format!(
        "{program}-{}{suffix}",
        alphabetic.take(ID_WORDS).collect::<Vec<_>>().join("-").to_lowercase()
    ))
}
