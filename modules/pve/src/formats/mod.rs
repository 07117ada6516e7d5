//! Texts and data as types: the files of PVE, corosync and ssh, and what this product hands from one node to the next. Pure.

pub mod apt_sources;
pub mod base64;
pub mod ceph;
pub mod certificate;
pub mod check;
pub mod corosync_conf;
pub mod dates;
pub mod facts;
pub mod finding;
pub mod guest_config;
pub mod ha_config;
pub mod host_key;
pub mod hosts_file;
pub mod inventory;
pub mod known_hosts;
pub mod mappings;
pub mod network;
pub mod package;
pub mod pasted;
pub mod pmxcfs;
pub mod replication;
pub mod root_keys;
pub mod sound_certificate;
pub mod storages;
pub mod user_config;
pub mod votequorum;
