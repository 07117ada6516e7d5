//! Installs Proxmox VE on new hosts: answer files for the installer, and the web server that provides them.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod modules;
pub mod provision;
mod web;
