//! `pve_update`: updates the packages of this node, and returns whether it has to be rebooted.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use host::Node;
use module_support::session::Session;
use operation::Operation;
use serde_json::json;
use tools::ceph;

use crate::maintenance::update::{self, Due, Request};
use crate::maintenance::{self, idle, reboots};
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::requirements::on_proxmox(call, run) };

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    // Who only looks waits for nobody, and settles nothing.
    let is_look = is_check || args.state == State::Looked;
    let mut session = Session::begin(node, args.timeout, is_look, Request::KIND, update::target)?;
    session.audit = args.audit;
    let own = session.facts.node.clone();
    session.describe_attempt(&args.cluster_name, None, vec![own.clone()]);
    if args.state == State::Idle {
        let deadline = session.deadline();
        session.inspect("wait until all has settled", |node| idle::wait_until_idle(node, deadline))?;
        return Ok(session.outcome(false, "HA and Ceph are idle"));
    }
    let limit = Duration::from_secs(args.timeout);
    let due = session.inspect("look for updates", |node| {
        crate::upgrade::ensure_not_under_way(node)?;
        update::look(node, limit)
    })?;
    let is_out =
        session.inspect("look at the node", |node| Ok(maintenance::in_maintenance(node)?.contains(&own)))?;
    let has_monitor = session
        .inspect("look at Ceph", |node| Ok(ceph::local_daemons(node)?.iter().any(|daemon| daemon.starts_with("mon."))))?;
    for reason in &due.reboot.vain {
        session.warnings.push(format!(
            "{own} was rebooted, but the reason remains: {reason}. \"cat /proc/cmdline\" shows what it booted, and \
             \"Host Bootloader\" in the manual of Proxmox VE how to change that"
        ));
    }
    if !due.kept_back.is_empty() {
        session.warnings.push(format!(
            "apt leaves packages of {own} at an old version: {}. \"apt-mark showhold\" lists held packages, \"apt-get \
             --simulate install {}\" says what else is in the way",
            due.kept_back.join(", "),
            due.kept_back[0]
        ));
    }
    let unsettled = session.unfinished.take();
    let is_behind = !due.packages.is_empty() || !due.unfinished.is_empty() || unsettled.is_some();
    let is_due = is_behind || !due.reboot.due.is_empty() || is_out;
    let with_fields = |outcome: Outcome, due: &Due, reboot: &serde_json::Value| {
        outcome
            .with("packages", json!(due.packages))
            .with("reboot", reboot)
            .with("reboot_after", &due.reboot_after)
            .with("unfinished", &due.unfinished)
            .with("is_due", is_due)
            .with("has_monitor", has_monitor)
            .with("is_in_maintenance", is_out)
    };
    if args.state == State::Looked || !is_behind || is_check {
        let msg = match (due.packages.len(), unsettled) {
            (_, Some(text)) => text,
            (0, None) if is_behind => {
                format!("packages of {own} are not configured: {}", due.unfinished.join(", "))
            }
            (0, None) => format!("{own} is up to date"),
            (count, None) => format!("{count} packages of {own} have updates"),
        };
        if args.state == State::Present && !is_check {
            session.inspect("record the reasons for the reboot", |node| reboots::expect(node, &due.reboot))?;
        }
        let is_changed = args.state == State::Present && (is_behind || session.attached.is_some());
        return Ok(with_fields(session.outcome(is_changed, msg), &due, &json!(due.reboot.due)));
    }
    let request = Request { cluster_name: args.cluster_name, own: own.clone() };
    let result = session.perform(request)?;
    Ok(with_fields(session.outcome(true, format!("{own} is updated")), &due, &result["reboot"]))
}

#[cfg(test)]
mod tests {
    use fake::harness::{run_module, fields, invocation};
    use fake::{Fake, golden};
    use host::Output;
    use serde_json::Value;

    use super::*;
    use crate::modules::pve_update_info;

    /// A member with one update, which dpkg applies when it is told to.
    fn member() -> Fake {
        let fake = Fake::member(
            "pve3",
            "10.88.0.13",
            &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"),
        );
        fake.on(|machine, cmd| {
            let line = cmd.line();
            let is_it = cmd.program == "env" && (line.contains(" apt-get ") || line.contains(" dpkg "));
            let is_there = machine.path("/updated").exists();
            let stdout = match line.contains("--simulate") && !is_there {
                true => "Inst pve-manager [9.1.9] (9.1.10 P [all])\n".to_owned(),
                false => String::new(),
            };
            if line.contains("--yes") && line.ends_with("dist-upgrade") {
                machine.write("/updated", "");
                machine.write("/run/reboot-required", "");
            }
            is_it.then_some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
        });
        fake
    }

    fn call(fake: &Fake, state: &str) -> serde_json::Map<String, Value> {
        let args = json!({"cluster_name": "oracle", "state": state});
        fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
    }

    #[test]
    fn packages_are_updated_once_and_a_reboot_is_reported() {
        let fake = member();
        let looked = call(&fake, "looked");
        assert_eq!((&looked["changed"], &looked["is_due"]), (&json!(false), &json!(true)), "{looked:?}");
        assert_eq!(looked["packages"], json!([{"name": "pve-manager", "from": "9.1.9", "to": "9.1.10"}]));
        let asked = invocation(&pve_update_info::MODULE, json!({"cluster_name": "oracle"}));
        let info = fields(run_module(pve_update_info::run, &fake.node(), &asked));
        assert_eq!((&info["changed"], &info["packages"]), (&json!(false), &looked["packages"]));
        let updated = call(&fake, "present");
        assert_eq!(
            (&updated["changed"], &updated["reboot"]),
            (&json!(true), &json!(["a package asks for it"]))
        );
        let again = call(&fake, "present");
        assert_eq!((&again["changed"], &again["is_due"]), (&json!(false), &json!(true)));
        std::fs::remove_file(fake.path("/run/reboot-required")).unwrap();
        assert_eq!(call(&fake, "looked")["is_due"], false);
        assert_eq!(call(&fake, "idle")["changed"], false);
    }

    #[test]
    fn the_former_state_settled_means_idle() {
        assert_eq!(call(&member(), "settled")["msg"], "HA and Ceph are idle");
    }
}
