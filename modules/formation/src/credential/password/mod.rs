//! A temporary root password for one join.
//!
//! Root's hash in /etc/shadow is saved and replaced. It is restored when the join finishes, when the password expires
//! (by a timer), at the next boot (by a unit), or on request. The original hash is written to disk before the temporary
//! one is set. It is restored only if the temporary hash is still in place, so a change made by an administrator takes
//! precedence.

use std::time::Duration;

use anyhow::{Context, ensure};
use host::paths::{RUNTIME_DIR, STATE_DIR};
use host::{Cmd, Deadline, FileMode, Node};
use operation::Deferred;
use operation::audit::{self, Entry, format_utc};
use result_docs::Documented;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use tools::names;
use zeroize::Zeroizing;

use super::{Kind, ticket, unix_time};

/// The `pve` subcommand that restores root's password.
pub const COMMAND: &str = "__restore-password";
/// The file that stores root's original and temporary password hashes.
pub const STATE: &str = "/var/lib/sddc-pve/temporary-password.json";
const SHADOW: &str = "/etc/shadow";
/// The units that restore the password. The service is retried because another process may hold the password lock (vipw
/// holds it for a whole editing session).
const RESTORE: Deferred = Deferred {
    unit: "sddc-pve-restore-password",
    command: COMMAND,
    service_description: "Put root's password back",
    timer_description: "End of root's temporary password",
    unit_lines: "Before=ssh.service pvedaemon.service pveproxy.service\n",
    service_lines: "Type=oneshot\nRestartSec=15\n",
};
const LOCK: &str = "/run/sddc-pve/password.lock";
const TIMEOUT: Duration = Duration::from_secs(20);
const PASSWORD_LENGTH: usize = 24;

/// The state saved while a temporary password is set. It must never be displayed, because a hash can be cracked given
/// enough time.
#[derive(Deserialize, Serialize)]
struct SavedState {
    id: String,
    #[serde(rename = "old")]
    original_hash: Zeroizing<String>,
    #[serde(rename = "ours")]
    temporary_hash: Zeroizing<String>,
    expires: u64,
}

impl SavedState {
    /// If `current` still contains the temporary hash, returns the `!` characters in front of it. They are present if
    /// the account has been locked since, and `passwd --unlock` removes them.
    fn lock_prefix<'a>(&self, current: &'a str) -> Option<&'a str> {
        current
            .strip_suffix(self.temporary_hash.as_str())
            .filter(|prefix| prefix.bytes().all(|byte| byte == b'!'))
    }
}

/// A temporary password that has just been set.
pub struct Issued {
    /// The ID that identifies the password in the audit log.
    pub id: String,
    /// The password in plain text.
    pub text: SecretString,
    /// The expiry time, as a Unix timestamp.
    pub expires: u64,
}

/// The outcome of restoring root's password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreOutcome {
    /// No temporary password was set.
    NotSet,
    /// Root's original password was restored.
    OriginalRestored,
    /// Root's password has been changed since the temporary one was set, and that change was kept.
    ChangeKept,
}

/// The current temporary password as it appears in listings, without the secret.
#[derive(Clone, Debug, Serialize, Documented)]
pub struct PasswordInfo {
    /// ID of the temporary password.
    pub id: String,
    /// Time at which the temporary password expires, in UTC.
    pub expires: String,
    /// The expiry time, as a Unix timestamp.
    #[serde(skip)]
    pub expires_at: u64,
}

/// Returns the problems that prevent a temporary password from being issued on this node.
pub fn problems(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut problems = Vec::new();
    if let Some(problem) = tools::root_access::api_problem(node)? {
        problems.push(format!("{problem}, so its password would be refused: {}", ticket::ENABLE_ROOT));
    } else if !ticket::second_factors(node)?.is_empty() {
        problems.push(
            "root@pam has a second factor, so a password alone is not enough: use the join method \"ticket\", which \
             needs no second factor"
                .to_owned(),
        );
    }
    if let Some(saved) = read_state(node)?
        && saved.lock_prefix(&root_hash(node)?).is_some()
    {
        problems.push(format!(
            "temporary password {} is in place until {}, and only one can be set at a time: wait for that join to \
             finish, or revoke the password with state=absent",
            saved.id,
            format_utc(saved.expires)
        ));
    }
    Ok(problems)
}

/// Returns the current temporary password's ID and expiry time, if there is one.
pub fn current(node: &Node) -> anyhow::Result<Option<PasswordInfo>> {
    Ok(read_state(node)?.map(|saved| PasswordInfo {
        id: saved.id,
        expires: format_utc(saved.expires),
        expires_at: saved.expires,
    }))
}

/// Sets a random root password that is valid for `ttl` seconds.
pub fn issue(node: &Node, ttl: u64) -> anyhow::Result<Issued> {
    let _lock = lock(node)?;
    let problems = problems(node)?;
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    // Clean up leftover state, from a crash before the temporary hash was set or from an administrator replacing that
    // hash.
    restore_locked(node)?;
    let id = node.random().text(10);
    let text = Zeroizing::new(node.random().text(PASSWORD_LENGTH));
    let cmd = Cmd::new("openssl", ["passwd", "-6", "-stdin"], TIMEOUT);
    let output = node.run_ok(&cmd.stdin(format!("{}\n", text.as_str()).into()))?;
    let temporary_hash = Zeroizing::new(output.stdout.trim().to_owned());
    ensure!(
        temporary_hash.starts_with("$6$") && !temporary_hash.contains(':'),
        "openssl did not return a valid hash for the new password"
    );
    let expires = unix_time(node) + ttl;
    let saved = SavedState { id: id.clone(), original_hash: root_hash(node)?, temporary_hash, expires };
    let bytes =
        Zeroizing::new(serde_json::to_vec(&saved).context("cannot serialise root's original password hash")?);
    // The restore units are set up first, so that a crash at any point cannot leave a hash that is never cleaned up.
    let outcome = RESTORE.schedule(node, expires, ttl).and_then(|()| {
        node.create_private_dir(STATE_DIR)?;
        node.write(STATE, &bytes, FileMode::Private)?;
        set_root_hash(node, &saved.original_hash, &saved.temporary_hash)
    });
    if let Err(error) = outcome {
        restore_locked(node)
            .context("the rollback failed too, so root's entry in /etc/shadow may not have been restored")?;
        return Err(error);
    }
    Ok(Issued { id, text: SecretString::from(text.as_str()), expires })
}

/// Returns whether the state file or the restore units exist, either for an active temporary password or as leftovers
/// from a crash.
pub fn has_leftovers(node: &Node) -> bool {
    node.exists(STATE) || RESTORE.is_scheduled(node)
}

/// Restores root's original password, and removes the timer, the service and the state file.
pub fn restore(node: &Node) -> anyhow::Result<RestoreOutcome> {
    if !has_leftovers(node) {
        return Ok(RestoreOutcome::NotSet);
    }
    let _lock = lock(node)?;
    restore_locked(node)
}

fn restore_locked(node: &Node) -> anyhow::Result<RestoreOutcome> {
    let outcome = match read_state(node)? {
        None => RestoreOutcome::NotSet,
        Some(saved) => {
            let current = root_hash(node)?;
            if let Some(prefix) = saved.lock_prefix(&current) {
                let original_hash = Zeroizing::new(format!("{prefix}{}", saved.original_hash.as_str()));
                set_root_hash(node, &current, &original_hash)?;
                RestoreOutcome::OriginalRestored
            } else if current == saved.original_hash {
                RestoreOutcome::NotSet
            } else {
                RestoreOutcome::ChangeKept
            }
        }
    };
    // An interrupted write may have left a temporary file that contains every hash.
    node.remove_temp_files(SHADOW)?;
    node.remove_with_temp_files(STATE)?;
    RESTORE.clear(node)?;
    Ok(outcome)
}

/// The entry point of the restore service, which runs when the password expires or the node boots. Returns a message
/// that describes the outcome.
pub fn restore_as_unit(node: &Node) -> anyhow::Result<String> {
    let password = current(node).ok().flatten();
    let outcome = restore(node)?;
    if let Some(password) = password {
        audit_password_end(node, password.id, outcome);
    }
    Ok(match outcome {
        RestoreOutcome::NotSet => "no temporary password was set".to_owned(),
        RestoreOutcome::OriginalRestored => "root's original password was restored".to_owned(),
        RestoreOutcome::ChangeKept => {
            "root's password was changed while a temporary one was set, so the change was kept".to_owned()
        }
    })
}

/// Records the end of a temporary password in the audit log. A failure is ignored because there is no caller to report
/// it to.
fn audit_password_end(node: &Node, id: String, outcome: RestoreOutcome) {
    let result = if outcome == RestoreOutcome::ChangeKept { "changed_by_others" } else { "succeeded" };
    let entry = Entry {
        node: names::own_name(node).unwrap_or_default(),
        operation: "end_temporary_password".to_owned(),
        method: Some(Kind::TemporaryPassword.as_str().to_owned()),
        credential: Some(id),
        result: result.to_owned(),
        ..Entry::default()
    };
    let _ = audit::append(node, entry);
}

fn read_state(node: &Node) -> anyhow::Result<Option<SavedState>> {
    let Some(bytes) = node.read_bytes(STATE)?.map(Zeroizing::new) else { return Ok(None) };
    let text = std::str::from_utf8(&bytes).unwrap_or_default();
    // The serde error is discarded because it could quote the hashes.
    let saved = serde_json::from_str(text).ok();
    Ok(Some(saved.with_context(|| {
        format!(
            "{STATE:?} is damaged: compare root's entries in /etc/shadow and /etc/shadow-, then remove it"
        )
    })?))
}

fn lock(node: &Node) -> anyhow::Result<(host::Lock, host::Lock)> {
    node.create_private_dir(RUNTIME_DIR)?;
    let deadline = Deadline::after(node, Duration::from_secs(10));
    // The first lock excludes a second controller. The system lock excludes passwd, chpasswd and useradd (lckpwdf(3)).
    Ok((node.lock(LOCK, deadline)?, node.lock_passwords(deadline)?))
}

fn root_hash(node: &Node) -> anyhow::Result<Zeroizing<String>> {
    let text = Zeroizing::new(node.read(SHADOW)?.unwrap_or_default());
    let line = text.lines().find(|line| line.starts_with("root:"));
    let hash = line.and_then(|line| line.split(':').nth(1));
    Ok(Zeroizing::new(hash.with_context(|| format!("{SHADOW:?} has no entry for root"))?.to_owned()))
}

/// Replaces only root's hash. The password ageing fields (see chage) and the file's owner and mode are preserved.
fn set_root_hash(node: &Node, old_hash: &str, new_hash: &str) -> anyhow::Result<()> {
    let text = Zeroizing::new(node.read_bytes(SHADOW)?.with_context(|| format!("{SHADOW:?} is missing"))?);
    let mut is_replaced = false;
    let mut new_content = Zeroizing::new(Vec::with_capacity(text.len() + 200));
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        match line.strip_prefix(b"root:").and_then(|rest| rest.strip_prefix(old_hash.as_bytes())) {
            Some(ageing_fields) if !is_replaced && ageing_fields.starts_with(b":") => {
                new_content.extend_from_slice(b"root:");
                new_content.extend_from_slice(new_hash.as_bytes());
                new_content.extend_from_slice(ageing_fields);
                is_replaced = true;
            }
            _ => new_content.extend_from_slice(line),
        }
    }
    ensure!(
        is_replaced,
        "root's password was changed concurrently by another process, so it was left untouched"
    );
    let meta = node.files().metadata(SHADOW).with_context(|| format!("cannot access {SHADOW:?}"))?;
    let copy_owner_and_mode = |file: &dyn host::File| {
        file.set_owner(meta.uid, meta.gid)?;
        file.set_mode(meta.mode)
    };
    node.replace(SHADOW, &new_content, 0o600, copy_owner_and_mode)
        .with_context(|| format!("cannot write {SHADOW:?}"))?;
    ensure!(
        root_hash(node)?.as_str() == new_hash,
        "{SHADOW:?} does not contain the hash that was just written to it"
    );
    Ok(())
}

#[cfg(test)]
mod tests;
