//! Disaster recovery: archiving a cluster's configuration, restoring the cluster from an archive, and reinstating
//! reinstalled members.
//!
//! A restore writes the archive to one node, with a node list that contains all members. The other nodes then join like
//! any other reinstalled member.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod archive;
mod capture;
mod identity;
mod keys;
mod locks;
mod member_files;
pub mod modules;
mod password;
mod reinstate;
mod restore;
mod selective;
mod subscription;
#[cfg(test)]
mod tests;
