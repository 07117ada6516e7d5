//! The files in which a node's name is replaced. Only the settings that hold node names are changed, because the name may
//! also be an ordinary word.

use formation::credential::authorized_keys;
use formats::etc_pve::Subject;
use formats::{known_hosts, root_keys};
use host::Node;
use repair::trust::member_keys;
use tools::sshd;

use super::Rename;
use crate::admin_user;
use crate::edit::{self, Edit};
use formats::text::{self, replace_lines, replace_name};

pub const HOSTS: &str = "/etc/hosts";
pub const POSTFIX_CONF: &str = "/etc/postfix/main.cf";
pub const REPLICATION_STATE: &str = "/var/lib/pve-manager/pve-replication-state.json";
/// The keys of a removed node are found and revoked by the comment `root@NAME`.
const ROOT_AT: &str = " root@";
const ADMIN_FROM: &str = " from ";

impl Rename {
    /// Returns the edits of the cluster's configuration in /etc/pve.
    pub(super) fn shared_edits(&self, node: &Node) -> anyhow::Result<Vec<Edit<'_>>> {
        let mut edits =
            edit::of_mentions(node, Subject::Node, |name| (name == self.from).then(|| self.to.clone()))?;
        edits.extend([
            self.host_names(known_hosts::CLUSTER_FILE),
            self.key_comments(root_keys::SHARED, ROOT_AT).with_lock(authorized_keys::LOCK),
            Edit::new(member_keys::RECORD_PATH, |text| {
                replace_lines(text, |line| self.with_new_suffix(line, " "))
            }),
        ]);
        Ok(edits)
    }

    /// Returns the edits of the files in which the renamed node stores its own name. The host keys keep their comments,
    /// because a subscription can be bound to the hash of the whole file (proxmox-subscription, `get_hardware_address`).
    pub(super) fn own_edits(&self) -> Vec<Edit<'_>> {
        let everywhere = |path| Edit::new(path, |text| replace_name(text, &self.from, &self.to));
        let postfix = Edit::new(POSTFIX_CONF, |text| {
            replace_lines(text, |line| {
                let (key, value) = line.split_once('=')?;
                ["myhostname", "mydestination", "myorigin"]
                    .contains(&key.trim())
                    .then(|| format!("{key}={}", replace_name(value, &self.from, &self.to)))
            })
        });
        vec![
            everywhere("/etc/hostname"),
            everywhere("/etc/mailname"),
            postfix,
            self.key_comments("/root/.ssh/id_rsa.pub", ROOT_AT),
            self.key_comments(admin_user::PUBLIC_KEY, ADMIN_FROM),
        ]
    }

    /// Returns the edits of the files that every member has its own copy of.
    pub(super) fn member_edits(&self) -> Vec<Edit<'_>> {
        let hosts = Edit::new(HOSTS, |text| text::keep_only_translations(text, |line| self.in_hosts(line)));
        // Each job's state is stored under its target (PVE/ReplicationState.pm).
        let replication = Edit::new(REPLICATION_STATE, |text| {
            let replace = |text: String, before: &str| {
                text.replace(&format!("{before}{}\"", self.from), &format!("{before}{}\"", self.to))
            };
            ["\"local/", "\"last_node\":\""].into_iter().fold(text.to_owned(), replace)
        });
        let known_hosts = known_hosts::FILES.into_iter().filter(|path| !edit::is_shared(path));
        let others = [
            hosts,
            replication,
            self.key_comments(sshd::OWN_KEYS, ROOT_AT),
            self.key_comments(admin_user::AUTHORIZED_KEYS, ADMIN_FROM),
            self.host_names(admin_user::KNOWN_HOSTS),
        ];
        others.into_iter().chain(known_hosts.map(|path| self.host_names(path))).collect()
    }

    /// Translates a line of /etc/hosts. A line that lacks the short name is left alone, because a storage or a link may
    /// depend on a name such as `pve1.storage.example.com`.
    pub(super) fn in_hosts(&self, line: &str) -> String {
        let mut names = line.split('#').next().unwrap_or_default().split_whitespace().skip(1);
        if names.any(|name| name.eq_ignore_ascii_case(&self.from)) {
            replace_name(line, &self.from, &self.to)
        } else {
            line.to_owned()
        }
    }

    /// Returns an edit of the host names in a known_hosts file.
    pub(super) fn host_names(&self, path: &str) -> Edit<'_> {
        Edit::new(path, |text| {
            replace_lines(text, |line| {
                let (names, key) = line.split_once(' ').filter(|_| !line.starts_with('|'))?;
                Some(format!("{} {key}", replace_name(names, &self.from, &self.to)))
            })
        })
    }

    /// Returns an edit of the comments of SSH keys that end with `before` and the name.
    fn key_comments(&self, path: &str, before: &'static str) -> Edit<'_> {
        Edit::new(path, move |text| replace_lines(text, |line| self.with_new_suffix(line.trim_end(), before)))
    }

    fn with_new_suffix(&self, line: &str, before: &str) -> Option<String> {
        let start = line.strip_suffix(&self.from).filter(|start| start.ends_with(before))?;
        Some(format!("{start}{}", self.to))
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;
    use crate::name::example;

    /// Each file, with `@@` where the name must be replaced. The name is `pve`, which is also a realm and a volume group.
    const FILES: [(&str, &str); 13] = [
        ("/etc/pve/storage.cfg", "lvmthin: pve\n\tvgname pve\n\tnodes pve2,@@,pve-3\n"),
        (
            "/etc/pve/sdn/.running-config",
            r#"{"zones":{"ids":{"pve":{"ipam":"pve","nodes":{"@@":1}}}},"controllers":{"ids":{"a":{"node":"@@"}}}}"#,
        ),
        (admin_user::KNOWN_HOSTS, "@@,10.0.0.1 ssh-rsa AAAA\n"),
        (admin_user::PUBLIC_KEY, "ssh-ed25519 AAAA admin from @@\n"),
        (admin_user::AUTHORIZED_KEYS, "restrict ssh-ed25519 AAAA admin from @@\nrestrict ssh-rsa BBBB pve\n"),
        (
            "/etc/pve/priv/authorized_keys",
            "ssh-rsa AAAA root@@@\nssh-rsa BBBB alice@pve\nssh-rsa CCCC root@pve2\n",
        ),
        ("/etc/pve/priv/sddc-pve/member-keys", "SHA256:pve @@\n"),
        ("/etc/hosts", "10.0.0.1 @@.example.com @@\n10.5.0.1 pve.storage.example.com\n"),
        ("/etc/hostname", "@@\n"),
        ("/etc/ssh/ssh_host_rsa_key.pub", "ssh-rsa AAAA root@pve\n"),
        (POSTFIX_CONF, "myhostname=@@.example.com\nrelayhost = pve\n"),
        ("/etc/ssh/ssh_known_hosts2", "@@,10.0.0.1 ssh-rsa AA/pve/AA\n|1|/pve/=|x ssh-rsa AAAA\n"),
        (
            REPLICATION_STATE,
            r#"{"100":{"local/@@":{"last_node":"pve2"},"local/pve2":{"last_node":"@@","storeid_list":["pve"]}}}"#,
        ),
    ];

    #[test]
    fn name_is_replaced_only_where_it_means_the_node() {
        let (fake, rename) = (Fake::standalone("pve", "10.0.0.1"), example("pve", "new"));
        let with_name =
            |text: &str, name: &str| text.replace("root@@@", &format!("root@{name}")).replace("@@", name);
        FILES.iter().for_each(|(path, text)| fake.write(path, with_name(text, "pve")));
        let edits: Vec<_> =
            [rename.shared_edits(&fake.node()).unwrap(), rename.own_edits(), rename.member_edits()]
                .into_iter()
                .flatten()
                .collect();
        let node = fake.node();
        let deadline = host::Deadline::after(&node, std::time::Duration::from_secs(5));
        edit::apply_all(&node, &edits, deadline).unwrap();
        for (path, text) in FILES {
            assert_eq!(node.read(path).unwrap().unwrap(), with_name(text, "new"), "{path}");
        }
        assert_eq!(edit::apply_all(&node, &edits, deadline).unwrap(), [""; 0]);
    }
}
