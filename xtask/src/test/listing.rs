//! `cargo xtask rota`: all tests, those of the rota by slice, with their last pass in this checkout.

use anyhow::{Result, ensure};
use xtask::rota::{self, Rota};

use super::layers::{LAYERS, When};
use super::record::Record;
use crate::project::Project;

/// The command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask rota");
    let record = Record::open(project);
    let last = |name| match record.last(name) {
        Some(pass) => format!("passed {} in {} s", pass.when, pass.seconds),
        None => "not yet in this checkout".to_owned(),
    };
    for (when, title) in [(When::Always, "every run"), (When::Ci, "every run with --ci")] {
        println!("{title}");
        for layer in LAYERS.iter().filter(|layer| layer.when == when) {
            println!("  {:32} {}", layer.name, last(layer.name));
        }
    }
    for (slice, number) in Rota::read()?.slices().iter().zip(1..) {
        println!(
            "slice {number}{}",
            if rota::seconds(slice) > rota::LONGEST { ", too long for --ci" } else { "" }
        );
        for entry in slice {
            println!("  {:25} {:4} s {}", entry.name, entry.seconds, last(entry.name));
        }
    }
    Ok(())
}
