//! The files in which a node's name is replaced. Only the settings that hold node names are changed, because the name may
//! also be an ordinary word.

use formats::{known_hosts, root_keys};
use membership::credential::authorized_keys;
use membership::member_keys;
use serde_json::Value;
use tools::{sdn, sshd};

use super::Rename;
use crate::edit::{self, Edit};
use formats::text::{self, replace_lines, replace_name};

pub const HOSTS: &str = "/etc/hosts";
pub const POSTFIX_CONF: &str = "/etc/postfix/main.cf";
pub const REPLICATION_STATE: &str = "/var/lib/pve-manager/pve-replication-state.json";
const SDN_KEYS: &[&str] = &["node", "nodes", "exitnodes", "exitnodes-primary"];
/// The section files below /etc/pve, each with its keys whose value is a list of nodes. A file without a lock domain has
/// a lock of its own.
const NODE_LISTS: [(&str, &[&str], Option<&str>); 8] = [
    ("storage.cfg", &["nodes"], None),
    ("jobs.cfg", &["node"], None),
    ("replication.cfg", &["source", "target"], None),
    ("priv/acme/plugins.cfg", &["nodes"], None),
    ("ha/rules.cfg", &["nodes"], Some("domain-ha")),
    ("ha/groups.cfg", &["nodes"], Some("domain-ha")),
    ("sdn/zones.cfg", SDN_KEYS, Some("domain-sdn")),
    ("sdn/controllers.cfg", SDN_KEYS, Some("domain-sdn")),
];

impl Rename {
    /// Returns the edits of the cluster's configuration in /etc/pve.
    pub(super) fn shared_edits(&self) -> Vec<Edit<'_>> {
        let by_line = |file: &str, replace: fn(&Self, &str) -> Option<String>| {
            Edit::new(format!("/etc/pve/{file}"), move |text| replace_lines(text, |line| replace(self, line)))
        };
        let mut edits = Vec::from_iter(NODE_LISTS.map(|(file, keys, domain)| {
            let edit = Edit::new(format!("/etc/pve/{file}"), move |text| {
                replace_lines(text, |line| self.in_setting(line, keys, |value| self.in_list(value)))
            });
            match domain {
                Some(lock) => edit.with_lock(lock),
                None => edit.with_file_lock(),
            }
        }));
        let mappings = ["mapping/directory.cfg", "mapping/pci.cfg", "mapping/usb.cfg"];
        edits.extend(mappings.map(|file| by_line(file, Self::in_mapping).with_file_lock()));
        edits.extend([
            by_line("user.cfg", Self::in_permission).with_file_lock(),
            by_line("vzdump.cron", Self::in_backup_command).with_file_lock(),
            Edit::json(sdn::APPLIED, |config| self.in_applied_sdn(config)).with_lock("domain-sdn"),
            self.host_names(known_hosts::CLUSTER_FILE),
            self.key_comments(root_keys::SHARED).with_lock(authorized_keys::LOCK),
            Edit::new(member_keys::RECORD_PATH, |text| {
                replace_lines(text, |line| self.with_new_suffix(line, " "))
            }),
        ]);
        edits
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
            self.key_comments("/root/.ssh/id_rsa.pub"),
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
        let others = [hosts, replication, self.key_comments(sshd::OWN_KEYS)];
        others.into_iter().chain(known_hosts.map(|path| self.host_names(path))).collect()
    }

    /// Translates a line of /etc/hosts. A line that lacks the short name is left alone, because a storage or a link may
    /// depend on a name such as `pve1.storage.example.com`.
    pub(super) fn in_hosts(&self, line: &str) -> String {
        let mut names = line.split('#').next().unwrap_or_default().split_whitespace().skip(1);
        match names.any(|name| name.eq_ignore_ascii_case(&self.from)) {
            true => replace_name(line, &self.from, &self.to),
            false => line.to_owned(),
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

    /// Returns an edit of the comments `root@NAME`, by which the keys of a removed node are found and revoked.
    fn key_comments(&self, path: &str) -> Edit<'_> {
        Edit::new(path, |text| replace_lines(text, |line| self.with_new_suffix(line.trim_end(), " root@")))
    }

    fn with_new_suffix(&self, line: &str, before: &str) -> Option<String> {
        let start = line.strip_suffix(&self.from).filter(|start| start.ends_with(before))?;
        Some(format!("{start}{}", self.to))
    }

    /// Translates the value of a setting in a section file, if it has one of the keys.
    fn in_setting(&self, line: &str, keys: &[&str], translate: impl Fn(&str) -> String) -> Option<String> {
        let (key, value) = line.strip_prefix([' ', '\t'])?.trim_start().split_once([' ', '\t'])?;
        keys.contains(&key).then(|| format!("{}{}", &line[..line.len() - value.len()], translate(value)))
    }

    /// Translates a list of nodes, in which each may have a priority, as in `pve1:2,pve2`.
    fn in_list(&self, list: &str) -> String {
        let translate = |entry: &str| match entry.strip_prefix(&self.from) {
            Some(rest) if rest.is_empty() || rest.starts_with([':', ',', ';', ' ']) => {
                format!("{}{rest}", self.to)
            }
            _ => entry.to_owned(),
        };
        list.split_inclusive([',', ';', ' ']).map(translate).collect()
    }

    /// Replaces those of the comma-separated entries that consist of `prefix` and the name.
    fn in_entries(&self, entries: &str, prefix: &str) -> String {
        let translate = |entry: &str| match entry.strip_prefix(prefix) == Some(&self.from) {
            true => format!("{prefix}{}", self.to),
            false => entry.to_owned(),
        };
        Vec::from_iter(entries.split(',').map(translate)).join(",")
    }

    fn in_mapping(&self, line: &str) -> Option<String> {
        self.in_setting(line, &["map"], |value| self.in_entries(value, "node="))
    }

    /// Translates a line such as `acl:1:/nodes/pve1:alice@pve:PVEAuditor:`.
    fn in_permission(&self, line: &str) -> Option<String> {
        let (propagate, rest) = line.strip_prefix("acl:")?.split_once(':')?;
        let (paths, rest) = rest.split_once(':')?;
        Some(format!("acl:{propagate}:{}:{rest}", self.in_entries(paths, "/nodes/")))
    }

    fn in_backup_command(&self, line: &str) -> Option<String> {
        let (start, rest) = line.split_once(" --node ")?;
        let rest = rest.strip_prefix(&self.from).filter(|rest| rest.is_empty() || rest.starts_with(' '))?;
        Some(format!("{start} --node {}{rest}", self.to))
    }

    /// Translates the applied SDN configuration, from which each node generates its interfaces. It is JSON, and a list of
    /// nodes is either a string or the keys of an object.
    fn in_applied_sdn(&self, config: &mut Value) {
        for kind in ["zones", "controllers"] {
            let objects = config.pointer_mut(&format!("/{kind}/ids")).and_then(Value::as_object_mut);
            let settings = objects
                .into_iter()
                .flat_map(|ids| ids.values_mut())
                .filter_map(Value::as_object_mut)
                .flatten();
            for (_, value) in settings.filter(|(key, _)| SDN_KEYS.contains(&key.as_str())) {
                match value {
                    Value::String(list) => *list = self.in_list(list),
                    Value::Object(nodes) => {
                        *nodes =
                            nodes.iter().map(|(name, value)| (self.in_list(name), value.clone())).collect();
                    }
                    _ => {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;
    use crate::name::example;

    /// Each file, with `@@` where the name must be replaced. The name is `pve`, which is also a realm and a volume group.
    const FILES: [(&str, &str); 18] = [
        ("/etc/pve/storage.cfg", "lvmthin: pve\n\tvgname pve\n\tnodes pve2,@@,pve-3\n"),
        ("/etc/pve/jobs.cfg", "vzdump: daily\n\tcomment pve\n\tnode @@\n"),
        (
            "/etc/pve/vzdump.cron",
            "0 2 * * 6 root vzdump --node @@ --storage pve\n0 3 * * 6 root vzdump --node pve2\n",
        ),
        ("/etc/pve/replication.cfg", "local: 100-0\n\ttarget @@\n\tsource pve2\n"),
        ("/etc/pve/ha/rules.cfg", "node-affinity: pve\n\tnodes @@:2,pve2:1\n\tresources vm:100\n"),
        ("/etc/pve/sdn/zones.cfg", "evpn: pve\n\texitnodes @@,pve2\n\texitnodes-primary @@\n\tipam pve\n"),
        (
            "/etc/pve/sdn/.running-config",
            r#"{"zones":{"ids":{"pve":{"ipam":"pve","nodes":{"@@":1}}}},"controllers":{"ids":{"a":{"node":"@@"}}}}"#,
        ),
        ("/etc/pve/mapping/directory.cfg", "pve\n\tmap node=@@,path=/mnt/pve\n\tmap node=pve2,path=/x\n"),
        (
            "/etc/pve/user.cfg",
            "user:alice@pve:1:0::::::\nacl:1:/nodes/@@,/nodes/pve2:alice@pve:PVEAuditor:\n",
        ),
        ("/etc/pve/priv/acme/plugins.cfg", "dns: pve\n\tnodes @@\n"),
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
        let edits = Vec::from_iter(
            [rename.shared_edits(), rename.own_edits(), rename.member_edits()].into_iter().flatten(),
        );
        let node = fake.node();
        let deadline = host::Deadline::after(&node, std::time::Duration::from_secs(5));
        edit::apply_all(&node, &edits, deadline).unwrap();
        for (path, text) in FILES {
            assert_eq!(node.read(path).unwrap().unwrap(), with_name(text, "new"), "{path}");
        }
        assert_eq!(edit::apply_all(&node, &edits, deadline).unwrap(), [""; 0]);
    }
}
