//! Turns bare-metal machines into nodes. A service sends each target machine its answer file exactly once,
//! and receives the machine's report when the installation has finished.
//!
//! `draft` holds an incomplete answer file, which `desired` completes with the settings from the inventory. `disks`
//! selects disks by stable properties, `check` rejects answer files that would not work, and `plan` decides which
//! nodes' disks may be wiped. Arming a node stores a `job` for it. The `service` responds according to these jobs once
//! `sender` has verified where a request came from, and `unit` runs the service under systemd.

mod answer;
mod check;
pub mod desired;
mod disks;
mod draft;
pub mod job;
mod locales;
mod machine;
pub mod plan;
mod sender;
mod service;
pub mod unit;

pub use locales::Locales;
