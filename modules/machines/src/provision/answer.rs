//! The answer file of Proxmox VE's automatic installer (pve-installer 9.2): what may stand in it. How one comes about is for `draft`,
//! whether it would work for `check`.

use std::collections::BTreeMap;

use secrecy::SecretString;
use serde::Deserialize;

/// What a machine is to become. The names are those of the file.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Answer {
    pub global: Global,
    pub network: Network,
    pub disk_setup: Disks,
    pub post_installation_webhook: Option<Webhook>,
    pub first_boot: Option<FirstBoot>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Global {
    pub keyboard: String,
    pub country: String,
    pub fqdn: String,
    pub mailto: Option<String>,
    pub timezone: String,
    pub root_password: Option<SecretString>,
    pub root_password_hashed: Option<SecretString>,
    #[serde(default)]
    pub root_ssh_keys: Vec<String>,
    #[serde(default, rename = "reboot-on-error")]
    pub _reboot_on_error: bool,
    pub reboot_mode: Option<String>,
    pub subscription_key: Option<SecretString>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Network {
    pub source: String,
    pub cidr: Option<String>,
    pub gateway: Option<String>,
    pub dns: Option<String>,
    /// A property that udev knows of the network card, and a pattern for its value.
    #[serde(default)]
    pub filter: BTreeMap<String, String>,
    pub interface_name_pinning: Option<Pinning>,
}

/// Names that network cards keep, whatever the kernel calls them.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Pinning {
    #[serde(rename = "enabled")]
    pub _enabled: bool,
    /// By MAC address.
    #[serde(default)]
    pub mapping: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Disks {
    pub filesystem: String,
    pub zfs: Option<Zfs>,
    pub btrfs: Option<Btrfs>,
    pub lvm: Option<Lvm>,
    /// By the kernel's names.
    #[serde(default)]
    pub disk_list: Vec<String>,
    /// By properties that udev knows of them.
    #[serde(default)]
    pub filter: BTreeMap<String, String>,
    /// Whether a disk must fit `any` or `all` of the properties.
    pub filter_match: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Zfs {
    pub raid: Option<String>,
    pub ashift: Option<u32>,
    /// In MiB; sizes without a unit are in GiB.
    pub arc_max: Option<u32>,
    pub checksum: Option<String>,
    pub compress: Option<String>,
    pub copies: Option<u32>,
    pub hdsize: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Btrfs {
    pub raid: Option<String>,
    pub compress: Option<String>,
    pub hdsize: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Lvm {
    pub hdsize: Option<f64>,
    pub swapsize: Option<f64>,
    pub maxroot: Option<f64>,
    pub maxvz: Option<f64>,
    pub minfree: Option<f64>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Webhook {
    pub url: SecretString,
    pub cert_fingerprint: Option<String>,
    /// Installers before 9.2 refuse an answer that has it.
    #[serde(rename = "auth-token")]
    pub _auth_token: Option<SecretString>,
}

/// A program that runs when the node first boots.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FirstBoot {
    pub source: String,
    pub ordering: Option<String>,
    pub url: Option<String>,
    pub cert_fingerprint: Option<String>,
}
