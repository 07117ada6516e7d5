//! A model of three nodes with ZFS, one guest and its replication jobs, and a generator of histories for it. The model
//! knows which data each copy of a disk holds. It is written from the sources of OpenZFS and Proxmox VE, and must know
//! nothing about how the modules compare copies.
//!
//! `modules/zfs/tests/histories` judges the modules by this model, and the scenario `zfs` compares it with OpenZFS.

mod cluster;
mod history;
mod jobs;
pub mod zfs;

pub use cluster::{Cluster, Guest, Kind, Maker, NODES, VMID};
pub use history::{Event, History};
pub use jobs::{Fault, Job, Removal};
