//! A node as the inventory wants it installed, and the answer that follows from it.

use std::net::IpAddr;

use formats::ceph::CephFacts;
use formats::facts::NodeFacts;
use host::https::Fingerprint;
use ipnet::IpNet;
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde_json::Value;
use toml::Table;

use super::disks::{Choice, choose};
use super::draft::Draft;
use super::places::Places;
use super::unit::random;
use super::{check, machine};

/// A node of the inventory. What is about its installation is needed of those only that are to be installed.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Wanted {
    /// Node name.
    pub name: String,
    /// Its name in the inventory.
    pub host: Option<String>,
    /// The address that it has, or gets.
    pub address: String,
    /// What was found on it, if somebody could look.
    pub info: Option<Box<NodeFacts>>,
    /// The same of Ceph.
    pub ceph: Option<CephFacts>,
    /// MAC address of the card that its address goes on.
    pub mac: Option<String>,
    /// Serial number or UUID of its machine.
    pub serial: Option<String>,
    /// Name of the card, where its MAC address is not known.
    pub interface: Option<String>,
    /// Network of its address.
    pub network: Option<String>,
    /// Its gateway.
    pub gateway: Option<String>,
    /// Its name server.
    pub dns: Option<String>,
    /// Its domain, where its name in the inventory has none.
    pub domain: Option<String>,
    /// Names of disks, or a property that identifies them.
    pub disks: Value,
    /// Text of an answer file, which the other fields go before.
    pub answer: Option<SecretString>,
    /// File system of the disks.
    pub filesystem: Option<String>,
    /// RAID level.
    pub raid: Option<String>,
    /// Keyboard layout.
    pub keyboard: Option<String>,
    /// Country.
    pub country: Option<String>,
    /// Time zone.
    pub timezone: Option<String>,
    /// Who gets root's mail.
    pub mail: Option<String>,
    /// Who may log in as root.
    pub ssh_keys: Vec<String>,
    /// Hash of root's password.
    pub password_hash: Option<SecretString>,
    /// Root's password, by which one logs in who has no key.
    pub password: Option<SecretString>,
}

/// An answer that would work.
pub struct Made {
    /// Its text.
    pub text: SecretString,
    /// Whether its machine keeps the address that DHCP gives it.
    pub is_by_dhcp: bool,
    /// What of the answer file is done otherwise.
    pub remarks: Vec<String>,
}

/// Where a machine reports that it is installed.
#[derive(Clone, Debug)]
pub struct Report {
    /// Address and port of the service, as a URL has them.
    pub server: String,
    /// Its certificate.
    pub fingerprint: Fingerprint,
    /// What the report must show.
    pub token: SecretString,
    /// Whether the installer knows tokens: from 9.2 on. Else the token is part of the address.
    pub is_token_known: bool,
    /// Whether others than the machine could get the answer. It has no password then that anybody has.
    pub is_open: bool,
}

/// Begins the hash that stands for no password. The role `provision` looks for it, and sets the real one over the first connection.
const NO_PASSWORD: &str = "$6$sddc.pve$";

impl Wanted {
    /// Its answer, or everything that prevents it.
    pub fn answer(&self, report: &Report, places: &Places) -> Result<Made, Vec<String>> {
        let read = self.answer.as_ref().map(|text| Draft::read(text.expose_secret())).transpose();
        let mut draft = read.map_err(|fault| vec![fault])?.unwrap_or_default();
        let mut faults: Vec<String> = self.machine_fault().into_iter().collect();
        self.fill_global(&mut draft);
        if let Err(fault) = self.fill_network(&mut draft) {
            faults.push(fault);
            // What else is wrong with it would only follow from that.
            draft.set("network", "source", "from-dhcp");
        }
        let disks = self.fill_disks(&mut draft).map_err(|fault| faults.push(fault)).ok();
        let mut remarks = Vec::new();
        if draft.drop_section("post-installation-webhook") {
            remarks.push(
                "its post-installation-webhook is not called: the service itself takes the installer's report".to_owned(),
            );
        }
        self.fill_report(&mut draft, report);
        let answer = draft.answer().map_err(|found| faults.extend(found)).ok();
        if let (Some(answer), Some(disks)) = (&answer, disks) {
            faults.extend(check::faults(answer, disks, places));
            remarks.extend(check::remark(&answer.disk_setup, disks));
            faults.extend(self.login_fault(&answer.global.root_ssh_keys, report.is_open));
        }
        let Some(answer) = answer.filter(|_| faults.is_empty()) else { return Err(faults) };
        if report.is_open {
            // Nobody knows what it would be the hash of.
            let hash = format!("{NO_PASSWORD}{}", random(86).expose_secret());
            draft.remove("global", &["root-password"]);
            draft.set("global", "root-password-hashed", hash);
        }
        Ok(Made { text: draft.to_toml(), is_by_dhcp: answer.network.source == "from-dhcp", remarks })
    }

    /// Whether its medium must have a script for the first boot. Asked of all nodes: a medium is prepared before any of them is armed.
    pub fn needs_script(&self) -> bool {
        let draft = self.answer.as_ref().and_then(|text| Draft::read(text.expose_secret()).ok());
        draft.is_some_and(|draft| draft.text("first-boot", "source") == Some("from-iso"))
    }

    /// Which machine it is must be known.
    fn machine_fault(&self) -> Option<String> {
        if let Some(serial) = self.serial.as_ref().filter(|serial| machine::serial(serial).is_none()) {
            return Some(format!(
                "serial number {serial:?} is one that many machines have, and another one could be wiped: set pve_install_mac instead"
            ));
        }
        match &self.mac {
            Some(mac) if machine::mac(mac).is_none() => Some(format!(
                "{mac:?} is not a MAC address: write it as in \"52:54:00:12:00:01\", in YAML with the quotes"
            )),
            None if self.serial.is_none() => {
                Some("its machine is not identified: set pve_install_mac or pve_install_serial".to_owned())
            }
            _ => None,
        }
    }

    /// Who configures the node must get in.
    fn login_fault(&self, keys: &[String], is_open: bool) -> Option<String> {
        let has_password = self.password.is_some();
        if is_open && !has_password && self.password_hash.is_none() {
            return Some(
                "others can read the medium, so that root gets its password from the play: set pve_install_password".to_owned(),
            );
        }
        (keys.is_empty() && (is_open || !has_password)).then(|| {
            let or = if is_open { "" } else { ", or pve_install_password to the password by which you log in" };
            format!("no ssh key is given, so nobody could log in to configure the node: set pve_install_ssh_keys{or}")
        })
    }

    fn fill_global(&self, draft: &mut Draft) {
        fill(draft, "global", "keyboard", self.keyboard.as_deref(), "en-us");
        fill(draft, "global", "country", self.country.as_deref(), "us");
        fill(draft, "global", "timezone", self.timezone.as_deref(), "UTC");
        let name = self.full_name(draft);
        draft.set("global", "fqdn", name);
        if let Some(mail) = &self.mail {
            draft.set("global", "mailto", mail.clone());
        }
        let mut keys: Vec<String> = self.ssh_keys.iter().map(|key| key.trim().to_owned()).collect();
        let listed = draft.get("global", "root-ssh-keys").and_then(toml::Value::as_array);
        let listed = listed.into_iter().flatten().filter_map(|key| Some(key.as_str()?.trim().to_owned()));
        // Templates that are not filled in have an empty one.
        for key in listed.filter(|key| !key.is_empty()).collect::<Vec<_>>() {
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        draft.set("global", "root-ssh-keys", keys);
        let given = [("root-password-hashed", &self.password_hash), ("root-password", &self.password)];
        if let Some((key, Some(password))) = given.into_iter().find(|(_, password)| password.is_some()) {
            draft.remove("global", &["root-password", "root-password-hashed"]);
            draft.set("global", key, password.expose_secret());
        }
        if draft.get("global", "reboot-on-error").is_none() {
            // It would boot what was there before, or install itself again.
            draft.set("global", "reboot-on-error", false);
        }
    }

    /// Where nobody says anything of its network, the installer writes down what DHCP gave it.
    fn fill_network(&self, draft: &mut Draft) -> Result<(), String> {
        let Ok(address) = self.address.parse::<IpAddr>() else {
            return Err(format!("its address {:?} is not an IP address: set pve_address", self.address));
        };
        let given = [("gateway", &self.gateway), ("dns", &self.dns)];
        let is_given = self.network.is_some() || given.iter().any(|(_, value)| value.is_some());
        if !is_given && draft.text("network", "source").is_none_or(|source| source == "from-dhcp") {
            draft.remove("network", &["cidr", "gateway", "dns", "filter"]);
            draft.set("network", "source", "from-dhcp");
            return Ok(());
        }
        if is_given {
            draft.set("network", "source", "from-answer");
        }
        for (key, value) in given {
            if let Some(value) = value {
                draft.set("network", key, value.clone());
            }
        }
        let card = match (&self.mac, &self.interface) {
            // udev names each after its MAC address, too.
            (Some(mac), _) => {
                let mac = machine::mac(mac).unwrap_or_default().replace(':', "");
                Some(("ID_NET_NAME_MAC", format!("*{mac}")))
            }
            (None, Some(interface)) => Some(("INTERFACE", interface.clone())),
            (None, None) => None,
        };
        if let Some((property, pattern)) = card {
            draft.set("network", "filter", Table::from_iter([(property.to_owned(), pattern.into())]));
        }
        let network = self.network.as_deref().or(draft.text("network", "cidr"));
        let Some(network) = network else { return Ok(()) };
        let Ok(network) = network.parse::<IpNet>() else {
            return Err(format!("{network:?} is not a network: write it as in \"10.10.1.0/24\""));
        };
        if !network.contains(&address) {
            return Err(format!("its address {address} is outside of the network {}", network.trunc()));
        }
        draft.set("network", "cidr", format!("{address}/{}", network.prefix_len()));
        Ok(())
    }

    /// How many disks are meant, if that is known.
    fn fill_disks(&self, draft: &mut Draft) -> Result<Option<usize>, String> {
        fill(draft, "disk-setup", "filesystem", self.filesystem.as_deref(), "ext4");
        let listed = || draft.get("disk-setup", "disk-list")?.clone().try_into::<Value>().ok();
        let wanted = if self.disks.is_null() { listed() } else { Some(self.disks.clone()) };
        let seen = self.ceph.as_ref().map_or(&[][..], |ceph| &ceph.disks);
        let mut count = None;
        if let Some(wanted) = wanted.filter(|wanted| wanted.as_array().is_none_or(|names| !names.is_empty()))
        {
            let choice = choose(&wanted, seen)?;
            draft.remove("disk-setup", &["disk-list", "filter", "filter-match"]);
            match choice {
                Choice::Names(names) => {
                    count = Some(names.len());
                    draft.set("disk-setup", "disk-list", names);
                }
                Choice::Filter(filter, known) => {
                    count = known;
                    let filter = filter.into_iter().map(|(name, pattern)| (name, pattern.into()));
                    draft.set("disk-setup", "filter", Table::from_iter(filter));
                }
            }
        }
        let system = draft.text("disk-setup", "filesystem").unwrap_or_default().to_owned();
        let own = if system == "btrfs" { "btrfs" } else { "zfs" };
        let mut settings =
            draft.get("disk-setup", own).and_then(toml::Value::as_table).cloned().unwrap_or_default();
        let is_lacking = ["zfs", "btrfs"].contains(&system.as_str()) && !settings.contains_key("raid");
        let usual = match count {
            Some(1) => Some("raid0"),
            Some(2) => Some("raid1"),
            _ => None,
        };
        if let Some(raid) = self.raid.as_deref().or(usual.filter(|_| is_lacking)) {
            settings.insert("raid".to_owned(), raid.into());
            draft.set("disk-setup", own, settings);
        }
        Ok(count)
    }

    fn fill_report(&self, draft: &mut Draft, report: &Report) {
        let section = "post-installation-webhook";
        let mut url = format!("https://{}/installed/{}", report.server, self.name);
        match report.is_token_known {
            true => draft.set(section, "auth-token", report.token.expose_secret()),
            false => url = format!("{url}/{}", report.token.expose_secret()),
        }
        draft.set(section, "url", url);
        draft.set(section, "cert-fingerprint", report.fingerprint.to_string());
    }

    /// The inventory's name of the node goes before any other, since the cluster knows it by that.
    fn full_name(&self, draft: &Draft) -> String {
        let host = self.host.as_deref().unwrap_or_default();
        let of_host = host.strip_prefix(&self.name).and_then(|rest| rest.strip_prefix('.'));
        let of_file = match draft.get("global", "fqdn") {
            Some(toml::Value::String(name)) => name.split_once('.').map(|(_, domain)| domain),
            Some(by_dhcp) => by_dhcp.get("domain").and_then(toml::Value::as_str),
            None => None,
        };
        match self.domain.as_deref().or(of_host).or(of_file) {
            Some(domain) => format!("{}.{domain}", self.name),
            None => self.name.clone(),
        }
    }
}

/// Puts a value in its place. Where there is none, that of the file stays, or the default comes.
fn fill(draft: &mut Draft, section: &str, key: &str, value: Option<&str>, default: &str) {
    match value.filter(|value| !value.is_empty()) {
        Some(value) => draft.set(section, key, value),
        None if draft.get(section, key).is_none() => draft.set(section, key, default),
        None => {}
    }
}

#[cfg(test)]
mod tests;
