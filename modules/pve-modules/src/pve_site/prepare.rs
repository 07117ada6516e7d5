//! What a node gets before the cluster changes: what `node_prepare` supplies, and the corosync.conf that it missed while it was off.

use ansible_module::Failure;
use serde_json::{Value, json};

use super::plan::Job;
use super::step::{Fields, Step, fields};

/// New connections that are tried. One that gets in only once the node has gone back to its former rules puts the new ones on trial
/// again.
const CONNECTIONS: u32 = 2;

/// Supplies what the node lacks. New firewall rules hold only once a new connection got in: the step asks the controller for one.
pub(super) fn prepare(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part, connection) = (step.plan()?, step.part()?, step.args.connection);
    let job = if connection == 0 { Job::Prepare } else { Job::ConfirmPorts };
    let mut result = step.apply(part, job, json!({ "nodes": plan.nodes }))?.unwrap_or_default();
    let Some(on_trial) = result.get("on_trial").and_then(Value::as_str).filter(|text| !text.is_empty())
    else {
        return Ok(result);
    };
    let blocked = format!(
        "{} lets no new connection in since its ports were changed, and loads its former rules again within two minutes. Its \
         other rules drop {on_trial}: allow that there (see \"iptables -S\" or the datacenter firewall), and run this again",
        part.host
    );
    if connection >= CONNECTIONS {
        return Err(Failure::new(format!("{blocked}\n  the connection is still the old one")));
    }
    result.extend(fields(json!({ "unless_reconnected": blocked })));
    Ok(result)
}

/// A member that was off while nodes joined or left has an older corosync.conf, with which corosync keeps it out.
pub(super) fn bring_back(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, part) = (step.plan()?, step.part()?);
    Ok(step.apply(part, Job::Return, json!({ "nodes": plan.facts }))?.unwrap_or_default())
}
