//! Whose turn it is to join over the API. A node that is not a member can take no lock of the cluster, but root@pam may create a group,
//! and of two with one name Proxmox VE creates one (PVE/API2/Group.pm, under `lock_user_config`). The group has neither members
//! nor rights. Pure.

const PREFIX: &str = "sddc-pve-join-";
const JOINS: &str = " is joining the cluster. This group is obsolete after the Unix time ";

/// One such group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinTurn {
    /// One more than that of any group that was there, so that nobody deletes an obsolete one to take its place.
    pub number: u32,
    /// The node that joins.
    pub node: String,
    /// Seconds since 1970 on the member's clock.
    pub until: u64,
}

impl JoinTurn {
    /// Reads a group; nothing for any other one.
    pub fn parse(group: &str, comment: &str) -> Option<Self> {
        let (node, until) = comment.split_once(JOINS)?;
        let number = group.strip_prefix(PREFIX)?.parse().ok()?;
        let turn = Self { number, node: node.to_owned(), until: until.trim().parse().ok()? };
        (turn.group() == group).then_some(turn)
    }

    /// Those in /etc/pve/user.cfg, whose lines of groups are `group:NAME:MEMBERS:COMMENT:`.
    pub fn all_in(user_config: &str) -> Vec<Self> {
        let of_line = |line: &str| match line.split(':').collect::<Vec<_>>()[..] {
            ["group", group, _, comment, ..] => Self::parse(group, comment),
            _ => None,
        };
        user_config.lines().filter_map(of_line).collect()
    }

    /// The one that comes after these.
    pub fn after(turns: &[Self], node: &str, until: u64) -> Self {
        let last = turns.iter().map(|turn| turn.number).max().unwrap_or(0);
        Self { number: last.wrapping_add(1), node: node.to_owned(), until }
    }

    /// Name of its group.
    pub fn group(&self) -> String {
        format!("{PREFIX}{}", self.number)
    }

    /// Comment of its group.
    pub fn comment(&self) -> String {
        format!("{}{JOINS}{}", self.node, self.until)
    }

    /// Whether a node of this name has to wait for it.
    pub fn holds_up(&self, name: &str, now: u64) -> bool {
        self.node != name && now < self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_is_read_from_its_group_and_no_other_group_is_one() {
        let text = "user:root@pam:1:0:::::\n\ngroup:ops:a@pve:On call%3A 100%25:\ngroup:sddc-pve-join-1::somebody's own:\n\
                    group:sddc-pve-join-2::pve3 is joining the cluster. This group is obsolete after the Unix time 1795359840:\n";
        let turn = JoinTurn { number: 2, node: "pve3".to_owned(), until: 1_795_359_840 };
        assert_eq!(JoinTurn::all_in(text), std::slice::from_ref(&turn));
        assert_eq!(JoinTurn::parse(&turn.group(), &turn.comment()), Some(turn.clone()));
        assert_eq!(JoinTurn::parse("sddc-pve-join-02", &turn.comment()), None);
        assert_eq!(JoinTurn::after(&[turn], "pve4", 0).group(), "sddc-pve-join-3");
    }

    #[test]
    fn it_holds_up_other_nodes_until_it_is_obsolete() {
        let turn = JoinTurn::after(&[], "pve3", 100);
        let held = [turn.holds_up("pve4", 99), turn.holds_up("pve4", 100), turn.holds_up("pve3", 99)];
        assert_eq!(held, [true, false, false]);
    }
}
