//! The desired installation of a node according to the inventory, and the answer file that is generated from it.

use std::net::IpAddr;

use formats::ceph::CephFacts;
use formats::facts::NodeFacts;
use host::https::Fingerprint;
use ipnet::IpNet;
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde_json::Value;
use toml::Table;

use super::disks::{Selection, select};
use super::draft::Draft;
use super::locales::Locales;
use super::{check, machine};

/// A node from the inventory. The installation settings are only required for nodes that are to be installed.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct DesiredNode {
    /// Name of the node.
    pub name: String,
    /// Inventory host name.
    pub host: Option<String>,
    /// IP address that the node has or will receive.
    pub address: String,
    /// Facts about the node, if it could be inspected.
    pub info: Option<Box<NodeFacts>>,
    /// Ceph facts about the node, if it could be inspected.
    pub ceph: Option<CephFacts>,
    /// MAC address of the NIC that receives the node's address.
    pub mac: Option<String>,
    /// Serial number or UUID of the machine.
    pub serial: Option<String>,
    /// Name of the NIC, used if its MAC address is not known.
    pub interface: Option<String>,
    /// Network that contains the node's address.
    pub network: Option<String>,
    /// Default gateway.
    pub gateway: Option<String>,
    /// DNS server.
    pub dns: Option<String>,
    /// Domain, for an inventory host name that has none.
    pub domain: Option<String>,
    /// The installation disks, by name or by an identifying udev property.
    pub disks: Value,
    /// Contents of an answer file. The other fields take precedence over it.
    pub answer: Option<SecretString>,
    /// File system for the installation disks.
    pub filesystem: Option<String>,
    /// RAID level.
    pub raid: Option<String>,
    /// Keyboard layout.
    pub keyboard: Option<String>,
    /// Country code.
    pub country: Option<String>,
    /// Time zone.
    pub timezone: Option<String>,
    /// Email address that receives root's mail.
    pub mail: Option<String>,
    /// Public SSH keys that may log in as root.
    pub ssh_keys: Vec<String>,
    /// Hash of the root password.
    pub password_hash: Option<SecretString>,
    /// Root password, for logging in without an SSH key.
    pub password: Option<SecretString>,
}

/// A complete, validated answer file.
pub struct AnswerFile {
    /// Contents of the file.
    pub text: SecretString,
    /// Whether the machine keeps the address that it gets from DHCP.
    pub uses_dhcp: bool,
    /// Warnings about the file, such as settings that are overridden.
    pub warnings: Vec<String>,
}

/// Where and how a machine reports that its installation has finished.
#[derive(Clone, Debug)]
pub struct ReportTarget {
    /// Host and port of the service, in URL notation.
    pub server: String,
    /// Fingerprint of the service's certificate.
    pub fingerprint: Fingerprint,
    /// Token that the report must contain.
    pub token: SecretString,
    /// Whether the installer supports tokens, as version 9.2 and later do. Otherwise the token is part of the URL.
    pub supports_token: bool,
    /// Whether someone other than the machine could obtain the answer file. If so, the file contains no usable
    /// password.
    pub is_medium_public: bool,
}

/// Prefix of the placeholder hash that matches no password. The `provision` role looks for it and sets the real
/// password over the first connection.
const NO_PASSWORD_PREFIX: &str = "$6$sddc.pve$";

impl DesiredNode {
    /// Builds the node's answer file, or returns every problem that prevents this.
    pub fn answer(
        &self,
        node: &host::Node,
        report: &ReportTarget,
        locales: &Locales,
    ) -> Result<AnswerFile, Vec<String>> {
        let parsed = self.answer.as_ref().map(|text| Draft::parse(text.expose_secret())).transpose();
        let mut draft = parsed.map_err(|problem| vec![problem])?.unwrap_or_default();
        let mut problems: Vec<String> = self.identity_problem().into_iter().collect();
        self.fill_global(&mut draft);
        if let Err(problem) = self.fill_network(&mut draft) {
            problems.push(problem);
            // Fall back to DHCP, because any further network errors would only be consequences of this one.
            draft.set("network", "source", "from-dhcp");
        }
        let disk_count = self.fill_disks(&mut draft).map_err(|problem| problems.push(problem)).ok();
        let mut warnings = Vec::new();
        if draft.remove_section("post-installation-webhook") {
            warnings.push(
                "the post-installation-webhook in the answer file is ignored, because the provisioning service \
                 receives the installer's report".to_owned(),
            );
        }
        self.fill_webhook(&mut draft, report);
        let answer = draft.to_answer().map_err(|errors| problems.extend(errors)).ok();
        if let (Some(answer), Some(disk_count)) = (&answer, disk_count) {
            problems.extend(check::validate(answer, disk_count, locales));
            warnings.extend(check::selection_warning(&answer.disk_setup, disk_count));
            problems.extend(self.login_problem(&answer.global.root_ssh_keys, report.is_medium_public));
        }
        let Some(answer) = answer.filter(|_| problems.is_empty()) else { return Err(problems) };
        if report.is_medium_public {
            // The hash is random, so no password is known to match it.
            let hash = format!("{NO_PASSWORD_PREFIX}{}", node.random().text(86));
            draft.remove("global", &["root-password"]);
            draft.set("global", "root-password-hashed", hash);
        }
        Ok(AnswerFile { text: draft.to_toml(), uses_dhcp: answer.network.source == "from-dhcp", warnings })
    }

    /// Returns whether the installation medium must contain a first-boot script. This is evaluated for all nodes,
    /// because the medium is prepared before any node is armed.
    pub fn needs_script(&self) -> bool {
        let draft = self.answer.as_ref().and_then(|text| Draft::parse(text.expose_secret()).ok());
        draft.is_some_and(|draft| draft.get_str("first-boot", "source") == Some("from-iso"))
    }

    /// Returns a problem if the node's machine cannot be identified unambiguously.
    fn identity_problem(&self) -> Option<String> {
        if let Some(serial) =
            self.serial.as_ref().filter(|serial| machine::normalise_serial(serial).is_none())
        {
            return Some(format!(
                "serial number {serial:?} is a placeholder that many machines share, so the wrong machine could be \
                 wiped: set pve_install_mac instead"
            ));
        }
        match &self.mac {
            Some(mac) if machine::normalise_mac(mac).is_none() => Some(format!(
                "{mac:?} is not a MAC address: use the form \"52:54:00:12:00:01\", including the quotes in YAML"
            )),
            None if self.serial.is_none() => {
                Some("the machine cannot be identified: set pve_install_mac or pve_install_serial".to_owned())
            }
            _ => None,
        }
    }

    /// Returns a problem if Ansible could not log in to configure the installed node.
    fn login_problem(&self, keys: &[String], is_medium_public: bool) -> Option<String> {
        let has_password = self.password.is_some();
        if is_medium_public && !has_password && self.password_hash.is_none() {
            return Some(
                "others can read the installation medium, so the playbook sets the root password after the \
                 installation: set pve_install_password"
                    .to_owned(),
            );
        }
        (keys.is_empty() && (is_medium_public || !has_password)).then(|| {
            let alternative = if is_medium_public {
                ""
            } else {
                ", or set pve_install_password to the password that you log in with"
            };
            format!(
                "no SSH key is set, so the node could not be configured after the installation: set \
                 pve_install_ssh_keys{alternative}"
            )
        })
    }

    fn fill_global(&self, draft: &mut Draft) {
        fill(draft, "global", "keyboard", self.keyboard.as_deref(), "en-us");
        fill(draft, "global", "country", self.country.as_deref(), "us");
        fill(draft, "global", "timezone", self.timezone.as_deref(), "UTC");
        let name = self.fqdn(draft);
        draft.set("global", "fqdn", name);
        if let Some(mail) = &self.mail {
            draft.set("global", "mailto", mail.clone());
        }
        let mut keys: Vec<String> = self.ssh_keys.iter().map(|key| key.trim().to_owned()).collect();
        let file_keys = draft.get("global", "root-ssh-keys").and_then(toml::Value::as_array);
        let file_keys =
            file_keys.into_iter().flatten().filter_map(|key| Some(key.as_str()?.trim().to_owned()));
        // A template that has not been filled in contains an empty key.
        for key in file_keys.filter(|key| !key.is_empty()).collect::<Vec<_>>() {
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        draft.set("global", "root-ssh-keys", keys);
        let passwords = [("root-password-hashed", &self.password_hash), ("root-password", &self.password)];
        if let Some((key, Some(password))) = passwords.into_iter().find(|(_, password)| password.is_some()) {
            draft.remove("global", &["root-password", "root-password-hashed"]);
            draft.set("global", key, password.expose_secret());
        }
        if draft.get("global", "reboot-on-error").is_none() {
            // Rebooting after an error would only start the machine's previous system, or the installer again.
            draft.set("global", "reboot-on-error", false);
        }
    }

    /// Fills in the network section. Without any network settings, the installer makes the DHCP configuration
    /// permanent.
    fn fill_network(&self, draft: &mut Draft) -> Result<(), String> {
        let Ok(address) = self.address.parse::<IpAddr>() else {
            return Err(format!("address {:?} is not an IP address: set pve_address", self.address));
        };
        let settings = [("gateway", &self.gateway), ("dns", &self.dns)];
        let has_static_settings = self.network.is_some() || settings.iter().any(|(_, value)| value.is_some());
        if !has_static_settings
            && draft.get_str("network", "source").is_none_or(|source| source == "from-dhcp")
        {
            draft.remove("network", &["cidr", "gateway", "dns", "filter"]);
            draft.set("network", "source", "from-dhcp");
            return Ok(());
        }
        if has_static_settings {
            draft.set("network", "source", "from-answer");
        }
        for (key, value) in settings {
            if let Some(value) = value {
                draft.set("network", key, value.clone());
            }
        }
        let nic_filter = match (&self.mac, &self.interface) {
            // udev also derives a name for each NIC from its MAC address.
            (Some(mac), _) => {
                let mac = machine::normalise_mac(mac).unwrap_or_default().replace(':', "");
                Some(("ID_NET_NAME_MAC", format!("*{mac}")))
            }
            (None, Some(interface)) => Some(("INTERFACE", interface.clone())),
            (None, None) => None,
        };
        if let Some((property, pattern)) = nic_filter {
            draft.set("network", "filter", Table::from_iter([(property.to_owned(), pattern.into())]));
        }
        let network = self.network.as_deref().or(draft.get_str("network", "cidr"));
        let Some(network) = network else { return Ok(()) };
        let Ok(network) = network.parse::<IpNet>() else {
            return Err(format!("{network:?} is not a network: use the form \"10.10.1.0/24\""));
        };
        if !network.contains(&address) {
            return Err(format!("address {address} is outside the network {}", network.trunc()));
        }
        draft.set("network", "cidr", format!("{address}/{}", network.prefix_len()));
        Ok(())
    }

    /// Fills in the disk setup. Returns the number of selected disks, if known.
    fn fill_disks(&self, draft: &mut Draft) -> Result<Option<usize>, String> {
        fill(draft, "disk-setup", "filesystem", self.filesystem.as_deref(), "ext4");
        let file_disks = || draft.get("disk-setup", "disk-list")?.clone().try_into::<Value>().ok();
        let specification = if self.disks.is_null() { file_disks() } else { Some(self.disks.clone()) };
        let inspected = self.ceph.as_ref().map_or(&[][..], |ceph| &ceph.disks);
        let mut count = None;
        if let Some(specification) = specification
            .filter(|specification| specification.as_array().is_none_or(|names| !names.is_empty()))
        {
            let selection = select(&specification, inspected)?;
            draft.remove("disk-setup", &["disk-list", "filter", "filter-match"]);
            match selection {
                Selection::Names(names) => {
                    count = Some(names.len());
                    draft.set("disk-setup", "disk-list", names);
                }
                Selection::Filter(filter, selected_count) => {
                    count = selected_count;
                    let filter = filter.into_iter().map(|(name, pattern)| (name, pattern.into()));
                    draft.set("disk-setup", "filter", filter.collect::<Table>());
                }
            }
        }
        let filesystem = draft.get_str("disk-setup", "filesystem").unwrap_or_default().to_owned();
        let options_key = if filesystem == "btrfs" { "btrfs" } else { "zfs" };
        let mut settings =
            draft.get("disk-setup", options_key).and_then(toml::Value::as_table).cloned().unwrap_or_default();
        let lacks_raid = ["zfs", "btrfs"].contains(&filesystem.as_str()) && !settings.contains_key("raid");
        let default_raid = match count {
            Some(1) => Some("raid0"),
            Some(2) => Some("raid1"),
            _ => None,
        };
        if let Some(raid) = self.raid.as_deref().or(default_raid.filter(|_| lacks_raid)) {
            settings.insert("raid".to_owned(), raid.into());
            draft.set("disk-setup", options_key, settings);
        }
        Ok(count)
    }

    fn fill_webhook(&self, draft: &mut Draft, report: &ReportTarget) {
        let section = "post-installation-webhook";
        let mut url = format!("https://{}/installed/{}", report.server, self.name);
        if report.supports_token {
            draft.set(section, "auth-token", report.token.expose_secret())
        } else {
            url = format!("{url}/{}", report.token.expose_secret())
        }
        draft.set(section, "url", url);
        draft.set(section, "cert-fingerprint", report.fingerprint.to_string());
    }

    /// Returns the node's FQDN. The node name from the inventory takes precedence over any other, because the cluster
    /// knows the node by that name.
    fn fqdn(&self, draft: &Draft) -> String {
        let host = self.host.as_deref().unwrap_or_default();
        let host_domain = host.strip_prefix(&self.name).and_then(|rest| rest.strip_prefix('.'));
        let file_domain = match draft.get("global", "fqdn") {
            Some(toml::Value::String(name)) => name.split_once('.').map(|(_, domain)| domain),
            Some(dhcp_settings) => dhcp_settings.get("domain").and_then(toml::Value::as_str),
            None => None,
        };
        match self.domain.as_deref().or(host_domain).or(file_domain) {
            Some(domain) => format!("{}.{domain}", self.name),
            None => self.name.clone(),
        }
    }
}

/// Sets a key to `value`. Without a value, keeps the one from the file, or sets the default if the file has none.
fn fill(draft: &mut Draft, section: &str, key: &str, value: Option<&str>, default: &str) {
    match value.filter(|value| !value.is_empty()) {
        Some(value) => draft.set(section, key, value),
        None if draft.get(section, key).is_none() => draft.set(section, key, default),
        None => {}
    }
}

#[cfg(test)]
mod tests;
