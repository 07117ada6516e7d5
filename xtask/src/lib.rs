//! What the tools of the project share: paths, running programs, and what has to be built before a playbook can be played.
//! Knows nothing of the lab but its number, and nothing of what is tested.

pub mod build;
mod docs;
pub mod duration;
pub mod lab_number;
mod licences;
pub mod long_tests;
pub mod newcomer;
pub mod package;
mod pages;
pub mod project;
pub mod reference;
pub mod report;
pub mod stage;
pub mod tool;
pub mod tree;
pub mod unable;
pub mod venv;

pub use command;
