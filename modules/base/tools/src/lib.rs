//! Wrappers for the programs and services on a node. Each file runs or queries one of them and parses its output.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod api;
pub mod apt;
pub mod apt_dry_run;
pub mod apt_get;
pub mod calendar;
pub mod ceph;
pub mod cfgtool;
pub mod cloud_init;
pub mod cmapctl;
pub mod corosync_log;
mod corosync_query;
pub mod disks;
pub mod efi;
pub mod grub;
pub mod guests;
pub mod ha_manager;
pub mod keepalived;
pub mod links;
pub mod lrm;
pub mod mail;
pub mod member_ssh;
pub mod mounts;
pub mod names;
pub mod network;
pub mod nic_names;
pub mod packages;
pub mod packet_filter;
pub mod pmxcfs;
pub mod pve_firewall;
pub mod pveproxy;
pub mod pvesh;
pub mod pvesm;
pub mod quorumtool;
pub mod reboot_required;
pub mod root_access;
pub mod sdn;
pub mod services;
pub mod ssh_keys;
pub mod sshd;
pub mod systemd_boot;
pub mod tasks;
pub mod time_sync;
pub mod upgrade_checklist;
pub mod zfs;
