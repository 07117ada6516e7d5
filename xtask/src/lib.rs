//! Code that the project's tools share: paths, running programs, and everything that must be built before a playbook
//! can run. Apart from the lab number, it is independent of the lab and of what is tested.

pub mod build;
pub mod cannot_run;
mod docs;
pub mod duration;
pub mod lab_number;
mod licences;
pub mod long_tests;
pub mod newcomer;
pub mod package;
pub mod pages;
pub mod project;
pub mod reference;
pub mod report;
mod role_options;
pub mod stage;
pub mod tool;
pub mod tree;
pub mod venv;

pub use command;
