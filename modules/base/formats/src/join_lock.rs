//! The lock that serialises joins over the API.
//!
//! A node that is not yet a member cannot take a cluster lock. However, root@pam can create a user group, and if two
//! requests create the same group, only one succeeds (PVE/API2/Group.pm, under `lock_user_config`). The lock is
//! therefore a group without members or permissions.

use crate::user_config::UserConfig;

const GROUP_PREFIX: &str = "sddc-pve-join-";
const COMMENT_TEXT: &str = " is joining the cluster. This group is obsolete after the Unix time ";

/// A join lock, stored as a user group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinLock {
    /// A sequence number one higher than that of any existing lock, so that a node never has to delete an expired lock
    /// to replace it.
    pub number: u32,
    /// The joining node that holds the lock.
    pub node: String,
    /// The expiry time, as a Unix time on the member's clock.
    pub expires_at: u64,
}

impl JoinLock {
    /// Parses a group's name and comment. Returns `None` if the group is not a join lock.
    pub fn parse(group: &str, comment: &str) -> Option<Self> {
        let (node, expires_at) = comment.split_once(COMMENT_TEXT)?;
        let number = group.strip_prefix(GROUP_PREFIX)?.parse().ok()?;
        let lock = Self { number, node: node.to_owned(), expires_at: expires_at.trim().parse().ok()? };
        (lock.group() == group).then_some(lock)
    }

    /// Returns all join locks in the content of user.cfg.
    pub fn parse_all(user_config: &str) -> Vec<Self> {
        let groups = UserConfig::parse(user_config).groups;
        groups.iter().filter_map(|(name, group)| Self::parse(name, &group.comment)).collect()
    }

    /// Creates the lock that follows the given ones.
    pub fn after(locks: &[Self], node: &str, expires_at: u64) -> Self {
        let highest = locks.iter().map(|lock| lock.number).max().unwrap_or(0);
        Self { number: highest.wrapping_add(1), node: node.to_owned(), expires_at }
    }

    /// Returns the name of the lock's group.
    pub fn group(&self) -> String {
        format!("{GROUP_PREFIX}{}", self.number)
    }

    /// Returns the comment of the lock's group.
    pub fn comment(&self) -> String {
        format!("{}{COMMENT_TEXT}{}", self.node, self.expires_at)
    }

    /// Returns whether the node `name` has to wait for this lock.
    pub fn blocks(&self, name: &str, now: u64) -> bool {
        self.node != name && now < self.expires_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_join_lock_groups_are_parsed_as_locks() {
        let text = "user:root@pam:1:0:::::\n\ngroup:ops:a@pve:On call%3A 100%25:\ngroup:sddc-pve-join-1::somebody's own:\n\
                    group:sddc-pve-join-2::pve3 is joining the cluster. This group is obsolete after the Unix time 1795359840:\n";
        let lock = JoinLock { number: 2, node: "pve3".to_owned(), expires_at: 1_795_359_840 };
        assert_eq!(JoinLock::parse_all(text), std::slice::from_ref(&lock));
        assert_eq!(JoinLock::parse(&lock.group(), &lock.comment()), Some(lock.clone()));
        assert_eq!(JoinLock::parse("sddc-pve-join-02", &lock.comment()), None);
        assert_eq!(JoinLock::after(&[lock], "pve4", 0).group(), "sddc-pve-join-3");
    }

    #[test]
    fn lock_blocks_other_nodes_until_it_expires() {
        let lock = JoinLock::after(&[], "pve3", 100);
        let blocked = [lock.blocks("pve4", 99), lock.blocks("pve4", 100), lock.blocks("pve3", 99)];
        assert_eq!(blocked, [true, false, false]);
    }
}
