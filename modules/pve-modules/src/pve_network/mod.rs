//! `pve_network`: has a node have further networks and bridges.

mod spec;

use ansible_module::{Diff, Failure, Invocation, Module, Outcome};
use pve::Node;
use pve::prepare::interfaces::{self, FILE};
use pve::tools::names;

use crate::audit::Entry;
use crate::ranges;
use crate::steps::Steps;
use spec::Args;

/// The module.
pub static MODULE: Module = Module { spec: &spec::SPEC, run: |call| run(&Node::real(), call) };

fn run(node: &Node, call: &Invocation) -> Result<Outcome, Failure> {
    let args: Args = ranges::args(call)?;
    let mut steps = Steps::start(node);
    let ended = have(node, call, &args, &mut steps);
    steps.close(node, ended)
}

fn have(node: &Node, call: &Invocation, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    names::is_root(node)?;
    let before = node.read(FILE)?.unwrap_or_default();
    let (after, missing) = interfaces::plan(&before, &args.interfaces)?;
    if missing.is_empty() {
        return Ok(Outcome::unchanged("the node has all networks"));
    }
    interfaces::ensure_settled(node)?;
    if !call.check_mode {
        args.audit.ensure_writable(node)?;
        let done = steps.attempt(node, "set up the networks", || {
            interfaces::apply(node, &before, &after, &args.interfaces)
        });
        let entry = Entry {
            cluster: args.cluster_name.clone(),
            operation: "network".to_owned(),
            subjects: missing.clone(),
            duration: steps.elapsed(node),
            ..Entry::default()
        };
        args.audit.close(node, entry, done, &mut steps.warnings)?;
    }
    let verb = if call.check_mode { "it would get" } else { "it got" };
    let outcome = Outcome::new(true, format!("{verb} {}", missing.join(", ")));
    Ok(outcome.diff(Diff::text(FILE, before, after)))
}

#[cfg(test)]
mod tests {
    use pve::Output;
    use pve::fake::Fake;
    use serde_json::{Map, Value, json};

    use super::*;
    use crate::calling::{fields, invocation};
    use crate::forming::{assert_unchanged, checked, state};

    const INSTALLED: &str =
        "auto vmbr0\niface vmbr0 inet static\n\taddress 10.88.0.11/24\n\tbridge-ports eno1\n";

    /// A node whose `ifreload` brings up a bridge, or does not.
    fn node(brings: bool) -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(FILE, INSTALLED);
        fake.on(move |machine, cmd| {
            if cmd.program != "ifreload" {
                return None;
            }
            if brings {
                machine.write("/sys/class/net/vmbr1/flags", "0x1003\n");
                machine.write("/sys/class/net/vmbr1/operstate", "up\n");
            }
            Some(Ok(Output { code: Some(0), ..Output::default() }))
        });
        fake
    }

    fn wanted() -> Value {
        json!({"cluster_name": "oracle", "interfaces": [{"name": "vmbr1", "ports": ["eno2"]}]})
    }

    fn call(fake: &Fake) -> Map<String, Value> {
        fields(run(&fake.node(), &invocation(&MODULE, wanted())))
    }

    #[test]
    fn a_bridge_is_set_up_once() {
        let fake = node(true);
        let before = state(&fake);
        assert!(run(&fake.node(), &checked(invocation(&MODULE, wanted()), true)).unwrap().changed);
        assert_unchanged(&fake, &before);
        let first = call(&fake);
        assert_eq!((&first["changed"], &first["msg"]), (&json!(true), &json!("it got vmbr1")), "{first:?}");
        assert_eq!(call(&fake)["changed"], false);
    }

    #[test]
    fn changes_that_wait_for_a_boot_are_settled_first() {
        let fake = node(true);
        fake.write("/etc/network/interfaces.new", INSTALLED);
        let before = state(&fake);
        assert!(call(&fake)["msg"].to_string().contains("apply or revert them first"));
        assert_unchanged(&fake, &before);
    }

    #[test]
    fn a_network_that_does_not_come_up_is_undone() {
        let fake = node(false);
        let msg = call(&fake)["msg"].to_string();
        assert!(
            msg.contains("previous network configuration was restored")
                && msg.contains("vmbr1 did not come up"),
            "{msg}"
        );
        assert_eq!(fake.machine().read(FILE), INSTALLED);
    }
}
