//! What the modules of all areas share: words of their options, their steps, the audit trail, and how they run an operation.
//! Knows no area.

pub mod audit;
pub mod commas;
pub mod limits;
pub mod needs;
pub mod operating;
pub mod settings;
pub mod steps;
pub mod vocabulary;
