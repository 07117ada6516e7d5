//! `pve_lab_fault`: injects or clears one fault on one node.

pub mod spec;

use ansible_module::{Module, Outcome};
use anyhow::{Context, Result, ensure};
use lab_nodes::layout::{Link, Node};
use lab_nodes::{Fault, Lab, lock};

use crate::selection;
use spec::Args;

/// The `pve_lab_fault` module.
pub static MODULE: Module<(), ()> =
    Module { spec: &spec::SPEC, run: |(), call| Ok(run(&call.args()?, call.check_mode)?) };

fn run(args: &Args, check_mode: bool) -> Result<Outcome<()>> {
    let (node, fault): (Node, Fault) = (args.node.parse()?, fault_from_args(args)?);
    let directory = selection::select(args.number, &args.engine, args.directory.as_deref())
        .context("this module must run on the lab host: use delegate_to: localhost")?;
    ensure!(
        Lab::nodes()?.contains(&node),
        "the lab has no node {node}: start it with sddc.pve.pve_lab, and specify the same lab number here"
    );
    let lab = Lab::at(&directory, selection::recipe());
    lab.check_ownership()?;
    let _lock = lock::acquire(&directory)?;
    let is_present = args.state == "present";
    let msg = format!("{node} {} the fault {}", if is_present { "has" } else { "does not have" }, args.fault);
    if lab.fault_state_is(node, &fault, is_present)? {
        return Ok(Outcome::unchanged(msg));
    }
    if !check_mode {
        lab.set_fault(node, &fault, is_present)?;
        ensure!(
            lab.fault_state_is(node, &fault, is_present)?,
            "the fault state of {node} did not change: take the lab down and start it again"
        );
    }
    Ok(Outcome::changed(msg))
}

fn fault_from_args(args: &Args) -> Result<Fault> {
    let fault_options = [
        ("link", args.link.is_some(), "cable_out"),
        ("path", args.path.is_some(), "disk_full"),
        ("disk", args.disk.is_some(), "disk_broken"),
        ("vmid", args.vmid.is_some(), "guest_stuck"),
    ];
    for (option, is_given, fault_name) in fault_options {
        ensure!(
            !is_given || args.fault == fault_name,
            "option {option:?} applies only to the fault {fault_name}: remove it"
        );
    }
    Ok(match args.fault.as_str() {
        "power_off" => Fault::PowerOff,
        "cable_out" => Fault::CableUnplugged(args.link.map(Link)),
        "disk_full" => {
            let path = args.path.as_deref().unwrap_or("/");
            ensure!(path.starts_with('/'), "option \"path\" is {path:?}: specify an absolute path");
            Fault::DiskFull(path.to_owned())
        }
        "disk_broken" => Fault::DiskBroken(args.disk.unwrap_or(1)),
        _ => Fault::GuestStuck(args.vmid.context("the fault guest_stuck requires the option \"vmid\"")?),
    })
}
