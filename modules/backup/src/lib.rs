//! The worst day: an archive of all that makes the cluster, the cluster again from it, and members that were installed again.
//!
//! A restore gives one node the archive, with a list of all members. The others then are reinstalled members like any other.

pub mod archive;
mod capture;
mod identity;
mod keys;
mod locks;
pub mod modules;
mod parts;
mod password;
mod reinstate;
mod restore;
#[cfg(test)]
mod tests;
