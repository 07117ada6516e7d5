//! Types for the file formats of Proxmox VE, corosync and SSH, and for the data that this collection passes between
//! nodes. This crate performs no I/O.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod apt_sources;
pub mod base64;
pub mod boolean;
pub mod capacity;
pub mod ceph;
pub mod ceph_conf;
pub mod certificate;
pub mod certificate_validation;
pub mod check;
pub mod corosync_conf;
pub mod dates;
pub mod disk;
pub mod encoding;
pub mod etc_pve;
pub mod excerpts;
pub mod facts;
pub mod finding;
pub mod firewall_file;
pub mod guest_config;
pub mod guest_file;
pub mod ha_config;
pub mod host_key;
pub mod hosts_file;
pub mod interfaces;
pub mod inventory;
pub mod jobs;
pub mod join_lock;
pub mod known_hosts;
pub mod list;
pub mod mappings;
pub mod network;
pub mod options_file;
pub mod package;
pub mod package_version;
pub mod pasted_text;
pub mod plural;
pub mod pmxcfs;
pub mod processor;
pub mod property_string;
pub mod replication;
pub mod root_keys;
pub mod section_file;
mod setting_line;
pub mod storages;
pub mod text;
pub mod timeouts;
pub mod user_config;
pub mod votequorum;
pub mod vzdump_cron;
