//! A wave of joins: the member admits it, its nodes join, and the member cleans up after them. Then the end of the formation.
//! A join that fails is undone and noted in the plan; the other nodes go on.

use std::collections::BTreeMap;

use ansible_module::Failure;
use pve::ExposeSecret;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::claim;
use super::plan::{Job, Part, Plan};
use super::step::{Fields, Step, field, fields};

/// The public half of the key that a node has made for its join, or why it has none.
pub(super) type Key = Result<String, String>;

/// What the member has done for one node.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Admission {
    /// Further arguments of its join: sealed material, a sealed credential, what the member is known by.
    args: Fields,
    /// Id of the credential that was issued.
    credential: Option<String>,
    failure: Option<String>,
    /// The member refused before it listed anybody: a node that is listed all the same is another controller's.
    is_refused: bool,
}

/// What a host shares of a wave.
#[derive(Default, Deserialize, Serialize)]
struct Joined {
    failure: Option<String>,
    /// What the node showed of its corosync after a failure: a cluster that lost quorum through the admission needs to know.
    is_proven_stopped: bool,
    /// No journal of the member has this of a join over its API.
    nodes_before: Option<u64>,
    /// Of a node that joins later.
    key: Option<Key>,
}

/// Makes the key of a node that is to join. One that is new enough stays.
pub(super) fn make_key(step: &mut Step<'_>, part: &Part) -> Option<Key> {
    let request = step.ask(part, Job::MakeKey, json!({})).transpose()?;
    let key = |made| field(Some(made), "join_request")["public_key"].as_str().unwrap_or_default().to_owned();
    Some(request.map(key).map_err(|failure| failure.msg))
}

/// On the member. What goes wrong for a node fails that node's join, in which it proves that its corosync is stopped.
pub(super) fn admit(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (plan, wave) = (step.plan()?, wave(step)?);
    if let Some(primary) = plan.primary() {
        step.apply(primary, Job::Disarm, json!({}))?;
    }
    let mut admissions = BTreeMap::new();
    let mut newcomers = Vec::new();
    for part in &wave {
        step.apply(part, Job::Outgrow, json!({ "nodes": [part.newcomer] }))?;
        let admission = match &part.key {
            Some(Err(reason)) => Admission { failure: Some(reason.clone()), ..Admission::default() },
            Some(Ok(key)) if part.jobs.contains_key(&Job::Admit) => {
                let mut newcomer = part.newcomer.clone();
                newcomer.insert("public_key".to_owned(), key.as_str().into());
                newcomers.push((*part, newcomer));
                continue;
            }
            _ => introduce(step, part)
                .unwrap_or_else(|failure| Admission { failure: Some(failure.msg), ..Admission::default() }),
        };
        admissions.insert(part.host.clone(), admission);
    }
    // All at once, so that each gets the one corosync.conf that lists them all.
    if let Some((first, _)) = newcomers.first() {
        let nodes: Vec<&Fields> = newcomers.iter().map(|(_, newcomer)| newcomer).collect();
        let admitted = step.apply(first, Job::Admit, json!({ "nodes": nodes })).map(Value::from);
        for (part, _) in &newcomers {
            let admission = match &admitted {
                Ok(result) => {
                    let args = fields(json!({ "material": result["join_material"][&part.name] }));
                    Admission { args, ..Admission::default() }
                }
                Err(failure) => Admission {
                    failure: Some(failure.msg.clone()),
                    is_refused: !failure.data.contains_key("operation"),
                    ..Admission::default()
                },
            };
            admissions.insert(part.host.clone(), admission);
        }
    }
    Ok(fields(json!({ "share": admissions })))
}

/// For a node that asks the member itself: by what it knows the member, and its credential.
fn introduce(step: &mut Step<'_>, part: &Part) -> Result<Admission, Failure> {
    let mut admission = Admission::default();
    let Some(join) = part.jobs.get(&Job::Join) else { return Ok(admission) };
    if join.contains_key("peer") {
        let facts = step.facts()?;
        let keys: Vec<String> =
            facts.host_keys.iter().map(|key| format!("{} {}", key.algorithm, key.key)).collect();
        admission.args = fields(match join.contains_key("ssh_user") {
            true => json!({ "host_keys": keys }),
            false => json!({ "fingerprint": facts.fingerprint }),
        });
    }
    let key = part.key.as_ref().and_then(|key| key.as_ref().ok());
    let issued = Value::from(step.apply(part, Job::Issue, json!({ "public_key": key }))?);
    admission.args.extend(fields(json!({ "credential": issued["credential"] })));
    admission.credential = issued["id"].as_str().map(str::to_owned);
    Ok(admission)
}

/// On every node: those of the wave join, and the others stay claimed. A node whose join fails is left in a state that is certain.
pub(super) fn join(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    claim::renew(step, part);
    let Some(admission) = step.args.admissions.as_ref().and_then(|all| all.get(&part.host)) else {
        return Ok(fields(json!({ "share": Joined { key: make_key(step, part), ..Joined::default() } })));
    };
    let mut args = admission.args.clone();
    let password = step.args.password.as_ref().filter(|_| part.needs_password);
    args.extend(fields(json!({ "password": password.map(ExposeSecret::expose_secret) })));
    let joined = match &admission.failure {
        // Where it was refused, another controller may have made it a member meanwhile.
        Some(reason) if !admission.is_refused => Err(Failure::new(reason)),
        _ => step.apply(part, Job::Join, args.into()),
    };
    let failure = match joined {
        Ok(result) => return Ok(shared(result.unwrap_or_default(), &Joined::default())),
        Err(failure) => {
            // The member takes the node off its list next.
            let cause = failure.data.get("cause").and_then(Value::as_str).map(str::to_owned);
            Failure { msg: admission.failure.clone().or(cause).unwrap_or(failure.msg), ..failure }
        }
    };
    // One whose process was killed may have left corosync running.
    let left = match step.apply(part, Job::SettleFailedJoin, json!({})) {
        Ok(Some(result)) if result.contains_key("operation") => {
            return Ok(shared(result, &Joined::default()));
        }
        Ok(result) => Value::from(result),
        // Why the join failed says more.
        Err(unsettled) => unsettled.data.into(),
    };
    let joined = Joined {
        failure: Some(failure.msg.clone()),
        is_proven_stopped: left["stopped"] == true,
        nodes_before: left["nodes_before"].as_u64(),
        key: None,
    };
    // The reason is shown once: when the node is released, together with what came of undoing.
    let msg = "the join failed: it is undone next, and the reason follows".to_owned();
    Err(Failure { msg, ..failure }.with("share", joined))
}

fn shared(mut result: Fields, joined: &Joined) -> Fields {
    result.insert("share".to_owned(), json!(joined));
    result
}

/// On the member: takes nodes that did not join off its list, revokes credentials, and returns the plan for what is left.
pub(super) fn close(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let (planned, wave) = (step.plan()?, wave(step)?);
    let mut plan = planned.clone();
    let result_of = |part: &Part| step.args.results.as_ref().and_then(|results| results.get(&part.host));
    let admission_of = |part: &Part| step.args.admissions.as_ref().and_then(|all| all.get(&part.host));
    let is_lost = |part: &&Part| part.is_joining && result_of(part).is_none();
    let lost: Vec<&str> = planned.parts.iter().filter(is_lost).map(|part| part.name.as_str()).collect();
    let credentials: Vec<(&Part, &String)> =
        wave.iter().filter_map(|part| Some((*part, admission_of(part)?.credential.as_ref()?))).collect();
    let is_refused = wave.iter().filter_map(|part| admission_of(part)).any(|admission| admission.is_refused);

    let mut failed = Vec::new();
    for (part, next) in planned.parts.iter().zip(&mut plan.parts) {
        let Some(result) = result_of(part) else { continue };
        // Without a share the program did not end properly, and nothing is known of the node.
        let reason = || result["msg"].as_str().unwrap_or("no reason was given").to_owned();
        let joined = step
            .shared(&part.host)?
            .unwrap_or_else(|| Joined { failure: Some(reason()), ..Joined::default() });
        next.jobs.remove(&Job::Disarm);
        if !wave.iter().any(|joiner| joiner.host == part.host) {
            next.key = joined.key.or(next.key.take());
            continue;
        }
        next.jobs.remove(&Job::MakeKey);
        failed.extend(joined.failure.clone().map(|reason| (part, reason, joined)));
    }
    let undone = withdraw(step, &failed, is_refused);
    for (part, reason, _) in failed {
        let text = format!(
            "{} did not join {}: {reason} (undoing the join: {undone})",
            part.name, plan.cluster_name
        );
        plan.give_up(&part.name, text);
    }
    for (part, id) in credentials {
        match step.apply(part, Job::Revoke, json!({ "id": id })) {
            Ok(_) => {}
            Err(failure) if part.jobs[&Job::Revoke]["type"] == "temporary_password" => {
                return Err(Failure { msg: with_failed_joins(&failure.msg, &plan), ..failure });
            }
            // Without quorum nothing can be revoked, and it expires by itself.
            Err(failure) => step.say(&failure.msg),
        }
    }
    if lost.is_empty() {
        return Ok(plan.into_fields());
    }
    // What the other members would find wrong follows from it, and says less.
    let text = format!(
        "{} could not be reached any more while joining {}, which may list the node already: bring it up and run this again to \
         finish the join. If it is gone for good, sddc.pve.remove removes it from the cluster",
        lost.join(", "),
        plan.cluster_name
    );
    Err(Failure::new(with_failed_joins(&text, &plan)))
}

/// A failure of the member ends the run without the new plan, so it has to say why nodes did not join.
fn with_failed_joins(text: &str, plan: &Plan) -> String {
    let reasons = plan.parts.iter().filter_map(|part| part.failure.as_deref());
    [text].into_iter().chain(reasons).collect::<Vec<_>>().join("\n")
}

/// Takes nodes off the member's list, and returns what came of it: a refusal is reported with the failure of the join.
fn withdraw(step: &mut Step<'_>, failed: &[(&Part, String, Joined)], is_refused: bool) -> String {
    let node = |(part, _, joined): &(&Part, String, Joined)| {
        fields(
            json!({ "name": part.name, "proven_stopped": joined.is_proven_stopped, "nodes_before": joined.nodes_before }),
        )
    };
    let nodes: Vec<Fields> = failed.iter().map(node).collect();
    let first = failed.first().filter(|_| !is_refused);
    match first.and_then(|(part, ..)| step.ask(part, Job::Withdraw, json!({ "nodes": nodes })).transpose()) {
        None => "not tried".to_owned(),
        Some(Err(failure)) => failure.msg,
        Some(Ok(outcome)) => {
            let text = outcome.msg.clone();
            step.adopt(outcome);
            text
        }
    }
}

/// Ends the formation on this node, however it went. A node that did not join fails here.
pub(super) fn release(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    // Each is tried, whatever comes of the others.
    let stopped = step.ask(part, Job::StopListening, json!({}));
    let armed = step.apply(part, Job::Arm, json!({}));
    let released = step.ask(part, Job::Release, json!({}));
    if let Some(failure) = &part.failure {
        return Err(Failure::new(failure));
    }
    armed.and(stopped).and(released).map(|_| Fields::new())
}

fn wave<'a>(step: &Step<'a>) -> Result<Vec<&'a Part>, Failure> {
    let parts = &step.plan()?.parts;
    let find = |name: &String| {
        let part = parts.iter().find(|part| part.name == *name);
        part.ok_or_else(|| Failure::new(format!("the plan has no node {name:?}")))
    };
    step.args.wave.iter().flatten().map(find).collect()
}
