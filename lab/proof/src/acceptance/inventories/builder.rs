//! An inventory that can be modified before it is written as INI or YAML. The mistakes that scenarios introduce are
//! defined elsewhere.

use std::fmt::Write as _;

use crate::lab::{LINKS, Node};

/// Variable names and their literal values.
type Vars = Vec<(String, String)>;

/// An inventory with a single group.
pub struct InventoryBuilder {
    /// The name of the group that contains the nodes.
    pub group: String,
    /// The hosts and their variables.
    pub hosts: Vec<(String, Vars)>,
    /// The group variables.
    pub vars: Vars,
    /// Additional command-line arguments for `site.yml`.
    pub args: Vec<String>,
}

impl InventoryBuilder {
    /// Returns a valid inventory for the given nodes.
    pub fn valid(nodes: &[Node]) -> InventoryBuilder {
        let host = |node: &Node| (node.name(), vec![("ansible_host".to_owned(), node.address(LINKS[0]))]);
        let vars = [("ansible_user", "root"), ("cluster_name", "homelab")];
        InventoryBuilder {
            group: "proxmox_nodes".to_owned(),
            hosts: nodes.iter().map(host).collect(),
            vars: vars.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            args: Vec::new(),
        }
    }

    /// Sets a host variable.
    pub fn set(&mut self, host: usize, name: &str, value: impl Into<String>) {
        put(&mut self.hosts[host].1, name, value.into());
    }

    /// Sets a group variable.
    pub fn set_for_all(&mut self, name: &str, value: &str) {
        put(&mut self.vars, name, value.to_owned());
    }

    /// Returns a host variable, or an empty string if it is not set.
    pub fn get(&self, host: usize, name: &str) -> String {
        let entry = self.hosts[host].1.iter().find(|(existing, _)| existing == name);
        entry.map(|(_, value)| value.clone()).unwrap_or_default()
    }

    /// Returns the name and the content of the Ansible inventory file.
    pub fn file(&self, is_yaml: bool) -> (&'static str, String) {
        if is_yaml { ("hosts.yml", self.yaml()) } else { ("hosts.ini", self.ini()) }
    }

    fn ini(&self) -> String {
        let mut text = format!("[{}]\n", self.group);
        for (host, vars) in &self.hosts {
            text.push_str(host);
            for (name, value) in vars {
                let _ = write!(text, " {name}={}", if value.is_empty() { "\"\"" } else { value });
            }
            text.push('\n');
        }
        let _ = write!(text, "\n[{}:vars]\n", self.group);
        for (name, value) in &self.vars {
            let _ = writeln!(text, "{name}={value}");
        }
        text
    }

    fn yaml(&self) -> String {
        let literal = |value: &String| if value.is_empty() { "\"\"".to_owned() } else { value.clone() };
        let mut text = format!("{}:\n  hosts:\n", self.group);
        for (host, vars) in &self.hosts {
            let vars: Vec<String> =
                vars.iter().map(|(name, value)| format!("{name}: {}", literal(value))).collect();
            let _ = writeln!(text, "    {host}: {{{}}}", vars.join(", "));
        }
        text.push_str("  vars:\n");
        for (name, value) in &self.vars {
            let _ = writeln!(text, "    {name}: {}", literal(value));
        }
        text
    }
}

fn put(vars: &mut Vars, name: &str, value: String) {
    vars.retain(|(existing, _)| existing != name);
    vars.push((name.to_owned(), value));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inventory_is_written_as_ini_and_as_yaml() {
        let mut inventory = InventoryBuilder::valid(&Node::first(2));
        inventory.set(1, "pve_nodeid", "0");
        assert_eq!(
            inventory.file(false).1,
            "[proxmox_nodes]\npve1 ansible_host=10.88.0.11\npve2 ansible_host=10.88.0.12 pve_nodeid=0\n\n\
             [proxmox_nodes:vars]\nansible_user=root\ncluster_name=homelab\n"
        );
        assert_eq!(
            inventory.file(true).1,
            "proxmox_nodes:\n  hosts:\n    pve1: {ansible_host: 10.88.0.11}\n    \
             pve2: {ansible_host: 10.88.0.12, pve_nodeid: 0}\n  vars:\n    ansible_user: root\n    cluster_name: homelab\n"
        );
    }
}
