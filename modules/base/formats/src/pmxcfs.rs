//! The status files of pmxcfs: `.members`, `.vmlist` (pve-cluster `src/pmxcfs/status.c` writes
//! them). Parsing only; whether /etc/pve is mounted is seen from `.members` being there.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::facts::Guest;

/// The settings of the whole cluster.
pub const DATACENTER: &str = "/etc/pve/datacenter.cfg";

const REMEDY: &str = "run this again, and if the error remains, \"systemctl restart pve-cluster\"";

/// `/etc/pve/.members`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Members {
    /// This node's name.
    pub nodename: String,
    /// The cluster; absent on a node that is in none.
    pub cluster: Option<MembersCluster>,
    /// Nodes by name; empty on a node that is in no cluster.
    #[serde(default)]
    pub nodelist: BTreeMap<String, Member>,
}

/// The cluster in `.members`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct MembersCluster {
    /// Cluster name.
    pub name: String,
    /// Config version pmxcfs works with.
    pub version: u64,
    /// Number of nodes.
    pub nodes: u32,
    /// 1 with quorum.
    pub quorate: u8,
}

/// A node in `.members`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub struct Member {
    /// Node id.
    pub id: u32,
    /// 1 when pmxcfs on it takes part.
    pub online: u8,
    /// Its address, once it has reported it.
    pub ip: Option<String>,
}

impl Members {
    /// Reads `.members`.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        serde_json::from_str(text)
            .map_err(|error| anyhow::anyhow!("/etc/pve/.members is not as expected: {error}: {REMEDY}"))
    }

    /// Names of the nodes that are online, sorted.
    pub fn online(&self) -> Vec<String> {
        self.nodelist.iter().filter(|(_, node)| node.online == 1).map(|(name, _)| name.clone()).collect()
    }

    /// Whether pmxcfs has quorum; `None` on a node in no cluster.
    pub fn is_quorate(&self) -> Option<bool> {
        self.cluster.as_ref().map(|cluster| cluster.quorate == 1)
    }
}

/// All guests of `/etc/pve/.vmlist`, by the directory in /etc/pve/nodes that holds their configuration.
pub fn guests_by_node(text: &str) -> anyhow::Result<BTreeMap<String, Vec<Guest>>> {
    #[derive(Deserialize)]
    struct List {
        #[serde(default)]
        ids: BTreeMap<u32, Entry>,
    }
    #[derive(Deserialize)]
    struct Entry {
        node: String,
        #[serde(rename = "type")]
        kind: String,
    }
    let list: List = serde_json::from_str(text)
        .map_err(|error| anyhow::anyhow!("/etc/pve/.vmlist is not as expected: {error}: {REMEDY}"))?;
    let mut nodes: BTreeMap<String, Vec<Guest>> = BTreeMap::new();
    for (vmid, entry) in list.ids {
        nodes.entry(entry.node).or_default().push(Guest { vmid, kind: entry.kind });
    }
    Ok(nodes)
}

/// A node has its certificate since it became a member.
pub fn certificate(name: &str) -> String {
    format!("/etc/pve/nodes/{name}/pve-ssl.pem")
}

#[cfg(test)]
mod tests {
    use fake::golden;

    use super::*;

    #[test]
    fn members_of_every_state() {
        let standalone = Members::parse(&golden::stdout("01-standalone/files/members")).unwrap();
        assert_eq!((standalone.nodename.as_str(), standalone.is_quorate()), ("pve1", None));
        let three = Members::parse(&golden::stdout("12-three-nodes/pve1-files/members")).unwrap();
        assert_eq!(
            (three.online(), three.is_quorate()),
            (vec!["pve1".into(), "pve2".into(), "pve3".into()], Some(true))
        );
        let lost = Members::parse(&golden::stdout("15-no-quorum/members")).unwrap();
        assert_eq!((lost.online(), lost.is_quorate()), (vec!["pve1".to_owned()], Some(false)));
        assert_eq!(lost.cluster.unwrap().version, 10);
    }

    #[test]
    fn a_member_that_has_not_reported_its_address_reads_too() {
        let text = r#"{"nodename": "a", "version": 4, "cluster": {"name": "c", "version": 2, "nodes": 2, "quorate": 0},
                      "nodelist": {"a": {"id": 1, "online": 1, "ip": "10.0.0.1"}, "b": {"id": 2, "online": 0}}}"#;
        assert_eq!(Members::parse(text).unwrap().nodelist["b"].ip, None);
    }

    #[test]
    fn guests_are_those_of_the_node() {
        let none = golden::stdout("01-standalone/files/vmlist");
        assert!(guests_by_node(&none).unwrap().is_empty());
        let text = r#"{"version": 3, "ids": {
            "100": { "node": "pve1", "type": "qemu", "version": 2 },
            "101": { "node": "pve2", "type": "lxc", "version": 2 }}}"#;
        assert_eq!(guests_by_node(text).unwrap()["pve1"], [Guest { vmid: 100, kind: "qemu".into() }]);
    }

    #[test]
    fn garbage_is_an_error_that_names_the_file() {
        assert!(
            Members::parse("{").unwrap_err().to_string().starts_with("/etc/pve/.members is not as expected")
        );
    }
}
