//! The jobs of a join by each method: what the node does, and what the member does for it. Pure.

use serde_json::{Value, json};

use super::jobs::{Draft, merged};
use super::variables::{Cluster, Method};
use super::{Job, Phase};
use crate::pve_site::password::Login;
use crate::pve_site::step::fields;

/// Adds the jobs of this host's join, if it joins.
pub(super) fn add(draft: &mut Draft<'_>, variables: &Cluster) {
    let (decided, name) = (draft.situation.decided, &draft.host.name);
    if !decided.joins.contains(name) {
        return;
    }
    let (method, timeout) = (variables.pve_join_method, variables.pve_join_timeout);
    let node = decided.node(name);
    draft.part.is_joining = true;
    draft.part.needs_password = matches!(method, Method::Api | Method::Expect);
    if draft.part.needs_password {
        draft.part.login = login(draft, variables);
    }
    draft.part.newcomer = fields(
        json!({ "name": name, "address": node["address"], "links": node["links"], "nodeid": node["nodeid"], "votes": node["votes"] }),
    );
    // In check mode high availability is still armed, and the member would refuse.
    if draft.situation.is_check && decided.disarms_ha {
        return;
    }
    let credential = credential(variables, &node);
    // In check mode there may be no member yet that could admit, issue or be asked anything.
    let has_member = !(draft.situation.is_check && decided.is_creating());
    if !draft.part.needs_password {
        draft.add(Job::MakeKey, json!({ "state": "requested" }));
    }
    if has_member || method == Method::Brokered || credential.is_some() {
        let peer = decided.node(decided.primary.as_deref().unwrap_or_default());
        let args = merged(
            &way(variables, &node, &peer["address"]),
            &json!({ "links": node["links"], "timeout": timeout }),
        );
        draft.add(Job::Join, args);
    }
    draft.add(Job::SettleFailedJoin, json!({ "state": "settled", "timeout": timeout }));
    if !has_member {
        return;
    }
    draft.add(Job::Withdraw, json!({ "state": "absent", "only_pending": true, "timeout": timeout }));
    match method {
        Method::Brokered => draft.add(Job::Admit, json!({ "state": "present", "timeout": timeout })),
        // pvecm add has the member list its node and nothing else. An admission of ours takes outgrown quorum options out itself.
        Method::Api | Method::Expect | Method::Ticket | Method::Auto if !decided.outgrown.is_empty() => {
            draft.add(Job::Outgrow, json!({ "state": "prepared", "timeout": timeout }));
        }
        _ => {}
    }
    if let Some(credential) = credential {
        draft.add(Job::Issue, merged(&credential, &json!({ "node": name })));
        // Nothing can end a ticket earlier than Proxmox VE does.
        if method != Method::Ticket {
            draft.add(Job::Revoke, json!({ "type": credential["type"], "state": "absent" }));
        }
    }
}

/// Where the password can be tried. The user's script may set it; and what is wrong with a fingerprint is for the join to say.
fn login(draft: &Draft<'_>, variables: &Cluster) -> Option<Login> {
    let situation = draft.situation;
    let has_script_run = situation.passed.contains(&Phase::Ready) && !situation.is_check;
    if !has_script_run && situation.hosts.iter().any(|host| host.look.is_script_due) {
        return None;
    }
    let member =
        situation.hosts.iter().find(|host| Some(&host.name) == situation.decided.primary.as_ref())?;
    let fingerprint = variables.pve_join_fingerprint.as_str().or(member.facts.fingerprint.as_deref())?;
    Some(Login {
        member: member.name.clone(),
        address: situation.decided.node(&member.name)["address"].as_str()?.parse().ok()?,
        fingerprint: fingerprint.parse().ok()?,
    })
}

/// What the member issues. A credential lasts as long as the join may take, and its undoing over ssh: it expires by itself should
/// nobody come to revoke it.
fn credential(variables: &Cluster, node: &Value) -> Option<Value> {
    let ttl = |spare: i64| (variables.pve_join_timeout + spare).clamp(60, 3600);
    match variables.pve_join_method {
        Method::Ticket => Some(json!({ "type": "ticket" })),
        Method::Token => Some(json!({ "type": "token", "ttl": variables.pve_join_token_ttl })),
        Method::Auto => Some(json!({ "type": "temporary_password", "ttl": ttl(60) })),
        // The dedicated user has its own key.
        Method::Ssh if variables.pve_join_ssh_user == "root" => {
            // Whichever of its addresses the node speaks from.
            let links = node["links"].as_array().into_iter().flatten().map(|link| &link["address"]);
            let from: Vec<&Value> = [&node["address"]].into_iter().chain(links).collect();
            Some(json!({ "type": "ssh_key", "ttl": ttl(240), "from": from }))
        }
        _ => None,
    }
}

/// The arguments of the join that differ by method. Where the user has not said by what the member is known, the member says it.
fn way(variables: &Cluster, node: &Value, peer: &Value) -> Value {
    let user = &variables.pve_join_ssh_user;
    let by_api =
        |method| json!({ "method": method, "peer": peer, "fingerprint": variables.pve_join_fingerprint });
    let way = match variables.pve_join_method {
        // The next wave needs members, not their API: validation waits for all of them at once.
        Method::Brokered => return json!({ "method": "brokered", "wait_for_api": false }),
        Method::Token => json!({ "method": "token" }),
        Method::Ssh => json!({
            "method": "ssh",
            "peer": peer,
            "host_keys": variables.pve_join_host_keys,
            "ssh_user": user,
            "ssh_key": (user != "root").then_some(&variables.pve_join_ssh_key),
        }),
        Method::Auto => by_api(Method::Expect),
        method => by_api(method),
    };
    merged(&way, &json!({ "nodeid": node["nodeid"], "votes": node["votes"] }))
}
