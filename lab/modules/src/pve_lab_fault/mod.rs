//! `pve_lab_fault`: one fault of one node.

pub mod spec;

use ansible_module::{Module, Outcome};
use anyhow::{Context, Result, ensure};
use lab_nodes::layout::{Link, Node};
use lab_nodes::{Fault, Lab, lock};

use crate::place;
use spec::Args;

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| Ok(run(&call.args()?, call.check_mode)?) };

fn run(args: &Args, is_check: bool) -> Result<Outcome> {
    let (node, fault): (Node, Fault) = (args.node.parse()?, fault(args)?);
    let directory = place::choose(args.number, &args.engine, args.directory.as_deref())
        .context("this module runs where the lab is: use delegate_to: localhost")?;
    ensure!(
        Lab::nodes()?.contains(&node),
        "the lab has no {node}: start it with sddc.pve.pve_lab, and give the same number here"
    );
    let lab = Lab::at(&directory, place::recipe());
    lab.check_ours()?;
    let _lock = lock::take(&directory)?;
    let is_wanted = args.state == "present";
    let msg = format!("{node} {} the fault {}", if is_wanted { "has" } else { "does not have" }, args.fault);
    if lab.is_so(node, &fault, is_wanted)? {
        return Ok(Outcome::unchanged(msg));
    }
    if !is_check {
        lab.set(node, &fault, is_wanted)?;
        ensure!(
            lab.is_so(node, &fault, is_wanted)?,
            "{node} did not change: take the lab down and start it again"
        );
    }
    Ok(Outcome::changed(msg))
}

fn fault(args: &Args) -> Result<Fault> {
    let given = [
        ("link", args.link.is_some(), "cable_out"),
        ("path", args.path.is_some(), "disk_full"),
        ("disk", args.disk.is_some(), "disk_broken"),
        ("vmid", args.vmid.is_some(), "guest_stuck"),
    ];
    for (option, is_given, of) in given {
        ensure!(!is_given || args.fault == of, "option {option:?} belongs to the fault {of}: remove it");
    }
    Ok(match args.fault.as_str() {
        "power_off" => Fault::PowerOff,
        "cable_out" => Fault::CableOut(args.link.map(Link)),
        "disk_full" => {
            let path = args.path.as_deref().unwrap_or("/");
            ensure!(path.starts_with('/'), "option \"path\" is {path:?}: give an absolute path");
            Fault::DiskFull(path.to_owned())
        }
        "disk_broken" => Fault::DiskBroken(args.disk.unwrap_or(1)),
        _ => Fault::GuestStuck(args.vmid.context("the fault guest_stuck needs the option \"vmid\"")?),
    })
}
