//! The schema of the answer file for the Proxmox VE automatic installer (pve-installer 9.2). `draft` builds such a
//! file, and `check` validates it.

use std::collections::BTreeMap;

use secrecy::SecretString;
use serde::Deserialize;

/// A parsed answer file. The field names match the keys in the file.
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
    /// Selects the NIC: udev properties, each with a pattern for its value.
    #[serde(default)]
    pub filter: BTreeMap<String, String>,
    pub interface_name_pinning: Option<Pinning>,
}

/// Pins NIC names, so that they do not depend on the names that the kernel assigns.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Pinning {
    #[serde(rename = "enabled")]
    pub _enabled: bool,
    /// Interface names by MAC address.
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
    /// Selects disks by their kernel names.
    #[serde(default)]
    pub disk_list: Vec<String>,
    /// Selects disks by their udev properties.
    #[serde(default)]
    pub filter: BTreeMap<String, String>,
    /// Whether a disk must match `any` or `all` of the properties.
    pub filter_match: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Zfs {
    pub raid: Option<String>,
    pub ashift: Option<u32>,
    /// Maximum ARC size in MiB. Sizes whose unit is not stated are in GiB.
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
    /// Installers before 9.2 reject an answer file that contains this key.
    #[serde(rename = "auth-token")]
    pub _auth_token: Option<SecretString>,
}

/// An executable that runs when the node first boots.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FirstBoot {
    pub source: String,
    pub ordering: Option<String>,
    pub url: Option<String>,
    pub cert_fingerprint: Option<String>,
}
