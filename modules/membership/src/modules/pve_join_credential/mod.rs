//! `pve_join_credential`: issues, revokes and prunes credentials for joining, on a member.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use formats::corosync_conf::LOCAL_CONF;
use formats::dates::utc;
use host::{ExposeSecret, Node, SecretString};
use module_support::audit::{self, Audit, Entry};
use module_support::steps::Steps;
use tools::{names, quorumtool};

use crate::credential::issue::{self, Order};
use crate::credential::password::{self, Restored};
use crate::credential::{Handover, Kind, registry, seal, seconds, ticket};
use spec::{Args, State};

/// The module.
pub static MODULE: Module =
    Module { spec: &spec::SPEC, run: |call| module_support::needs::on_proxmox(call, run) };

/// Seconds that a token is good for.
const TOKEN_TTLS: std::ops::RangeInclusive<u64> = 60..=7 * 86_400;
const TOKEN_TTL: u64 = 86_400;
/// Seconds that a temporary password is good for.
const PASSWORD_TTLS: std::ops::RangeInclusive<u64> = 60..=3600;
const PASSWORD_TTL: u64 = 900;

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, args: Args, is_check: bool) -> Result<Outcome, Failure> {
    check(&args)?;
    let mut steps = Steps::start(node);
    // A task before this one would have created the cluster.
    if is_check
        && args.state == State::Present
        && !node.exists(LOCAL_CONF)
        && observe::shared_conf(node)?.is_none()
    {
        let warning = format!("check mode: this node is not in cluster {:?} yet", args.cluster_name);
        let outcome = Outcome::new(true, format!("a {} would be issued", args.r#type.word()));
        steps.warnings.push(warning);
        return steps.close(node, Ok::<_, Failure>(outcome));
    }
    let mut is_any_revoked = false;
    let outcome =
        steps.attempt(node, "check whether this is a quorate member", || is_quorate_member(node, &args));
    let outcome = outcome.and_then(|()| match is_check {
        true => Ok(()),
        false => policy(&args).ensure_writable(node),
    });
    let outcome = outcome.inspect(|()| {
        let are_tokens = matches!(args.r#type, Kind::Token | Kind::SshKey);
        is_any_revoked = are_tokens && !is_check && revoke_left_over(node, &args, &mut steps);
    });
    let outcome = outcome.and_then(|()| match (args.state, args.r#type) {
        (State::Present, Kind::Token | Kind::SshKey) => issue_token(node, is_check, &args, &mut steps),
        (State::Present, Kind::Ticket) => issue_ticket(node, is_check, &args, &mut steps),
        (State::Present, Kind::TemporaryPassword) => issue_password(node, is_check, &args, &mut steps),
        (_, Kind::TemporaryPassword) => end_password(node, is_check, &args, &mut steps),
        (State::Absent, _) => {
            let ids = args.id.iter().cloned().collect::<Vec<_>>();
            take_away(node, is_check, &args, &mut steps, &ids, "revoked")
        }
        (State::Pruned, _) => {
            let tokens = issue::list(node)?;
            let expired = tokens.into_iter().filter(|token| token.state == "expired");
            let ids: Vec<String> = expired.map(|token| token.id).collect();
            take_away(node, is_check, &args, &mut steps, &ids, "pruned")
        }
    });
    let outcome = outcome.map(|outcome| Outcome { changed: outcome.changed || is_any_revoked, ..outcome });
    steps.close(node, outcome)
}

/// Takes tokens away that a killed run was issuing on this member, and returns whether there were any. One that can't be
/// taken away keeps nothing else from being done.
fn revoke_left_over(node: &Node, args: &Args, steps: &mut Steps) -> bool {
    let mut is_any = false;
    let all = issue::revoke_left_over(node, |token| {
        is_any = true;
        let about = Args { r#type: token.kind(), node: token.node, ..args.clone() };
        record_done(node, &about, steps, "revoke_token", std::slice::from_ref(&token.id));
        steps
            .warnings
            .push(format!("revoked token {}: issuing it was interrupted, so nobody has it", token.id));
    });
    if let Err(error) = all {
        steps.warnings.push(format!("a token whose issuing was interrupted could not be revoked: {error:#}"));
    }
    is_any
}

fn check(args: &Args) -> Result<(), Failure> {
    if let Some(key) = &args.public_key {
        seal::parse_public_key(key)?;
    }
    let (kind, word) = (args.r#type, args.r#type.word());
    // They become part of a line that sshd reads.
    if let Some(text) = args.from.iter().find(|text| text.parse::<std::net::IpAddr>().is_err()) {
        return Err(Failure::new(format!("option \"from\" has {text:?}, which is not an IP address")));
    }
    if kind == Kind::Ticket && args.state != State::Present {
        return Err(Failure::new(
            "a ticket is stored nowhere, so it can't be revoked or pruned: it expires two hours after it was made",
        ));
    }
    if matches!(kind, Kind::Token | Kind::SshKey) && args.state == State::Absent && args.id.is_none() {
        return Err(Failure::new(format!("state=absent of {word} needs id: see pve_join_credential_info")));
    }
    let range = if kind == Kind::Token { TOKEN_TTLS } else { PASSWORD_TTLS };
    match args.ttl {
        Some(_) if kind == Kind::Ticket => {
            return Err(Failure::new("option \"ttl\" is not for tickets: they expire after two hours"));
        }
        Some(ttl) if !range.contains(&ttl) => {
            let (lowest, highest) = (range.start(), range.end());
            return Err(Failure::new(format!(
                "option \"ttl\" is {ttl}: it must be from {lowest} to {highest}"
            )));
        }
        _ => {}
    }
    if kind != Kind::Token && args.state == State::Present && args.public_key.is_none() {
        return Err(Failure::new(format!(
            "a {word} is only handed over sealed: run pve_cluster_join state=requested on the joining node and pass node \
             and join_request.public_key"
        )));
    }
    Ok(())
}

fn is_quorate_member(node: &Node, args: &Args) -> anyhow::Result<()> {
    names::is_root(node)?;
    if args.r#type == Kind::TemporaryPassword && args.state != State::Present {
        // What is this node's own is put back whatever has become of the cluster.
        return Ok(());
    }
    let own = names::own_name(node)?;
    let wanted = &args.cluster_name;
    let conf = observe::shared_conf(node)?;
    let Some(conf) = conf else {
        anyhow::bail!("node {own:?} is not in a cluster: run this on a member of {wanted:?}");
    };
    let name = conf.cluster_name().unwrap_or_default();
    anyhow::ensure!(
        name == wanted,
        "node {own:?} is in cluster {name:?}, not {wanted:?}: run this on a member of that one"
    );
    let status = quorumtool::query(node, Duration::from_secs(10))?.unwrap_or_default();
    anyhow::ensure!(
        status.quorum.quorate,
        "cluster {wanted:?} has no quorum, so nothing can be issued or revoked: bring its nodes up first"
    );
    Ok(())
}

/// The node's own name in what somebody calls the node.
fn bound_node(given: &str) -> anyhow::Result<String> {
    anyhow::ensure!(
        given.parse::<std::net::IpAddr>().is_err(),
        "node {given:?} is an address: name the node as the command \"hostname\" does there"
    );
    let name = formats::inventory::node_name(given);
    anyhow::ensure!(
        formats::inventory::is_node_name(name),
        "node {given:?} is not a name that Proxmox VE accepts"
    );
    Ok(name.to_owned())
}

fn issue_token(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    steps.attempt(node, "look for what it replaces", || are_known(node, &args.replaces))?;
    // Who rotates a token changes its key, not whom it serves, from where and for how long.
    let former = match args.replaces.as_slice() {
        [id] => registry::find(node, id)?,
        _ => None,
    };
    let life = args.ttl.or(former.as_ref().map(|token| token.expires.saturating_sub(token.issued)));
    let (former_node, former_from) = former.map(|token| (token.node, token.from)).unwrap_or_default();
    let bound = args.node.as_deref().map(bound_node).transpose()?.or(former_node);
    let order = Order {
        cluster_name: args.cluster_name.clone(),
        node: bound.clone(),
        ttl: life.unwrap_or(if args.r#type == Kind::Token { TOKEN_TTL } else { PASSWORD_TTL }),
        from: if args.from.is_empty() { former_from } else { args.from.clone() },
        for_pvecm: args.r#type == Kind::SshKey,
        is_audit_optional: args.audit == Audit::BestEffort,
    };
    let word = if order.for_pvecm { "key" } else { "token" };
    let faults = steps.attempt(node, "check whether sshd takes keys", || issue::faults(node, &order))?;
    anyhow::ensure!(faults.is_empty(), "no {word} can be issued: {}", faults.join("; "));
    let whom = bound.as_ref().map_or("any node".to_owned(), |name| format!("node {name:?}"));
    if is_check {
        return Ok(Outcome::new(true, format!("a {word} for {whom} would be issued"))
            .with("revoked", &args.replaces));
    }
    let issued = steps.attempt(node, "issue a key", || issue::token(node, &order))?;
    let word_of_trail = if order.for_pvecm { "issue_ssh_key" } else { "issue_token" };
    let outcome = record(node, args, steps, word_of_trail, &issued.id).and_then(|()| {
        let expires = utc(issued.expires);
        let msg = format!("{word} {} for {whom} issued, valid until {expires}", issued.id);
        let outcome = Outcome::new(true, msg).with("id", &issued.id).with("expires", expires);
        Ok(match &args.public_key {
            Some(key) => {
                outcome.with("credential", sealed(node, args, key, &issued.id, &issued.text, issued.expires)?)
            }
            None => outcome.with("join_string", issued.text.expose_secret()),
        })
    });
    // What it replaces goes last: of a rotation that fails the former token is left.
    let outcome = outcome.and_then(|outcome| {
        let revoked =
            steps.attempt(node, "revoke what it replaces", || issue::revoke(node, &args.replaces))?;
        Ok((outcome, revoked))
    });
    match outcome {
        Ok((outcome, revoked)) => {
            record_done(node, args, steps, "revoke_token", &revoked);
            issued.hand_over()?;
            Ok(outcome.with("revoked", revoked))
        }
        Err(error) => {
            let id = issued.id.clone();
            let (is_gone, error) = issued.revoke(node, error);
            if is_gone {
                record_done(node, args, steps, "revoke_token", &[id]);
            }
            Err(error)
        }
    }
}

/// A slip of the pen must not leave the token alive that was to be replaced.
fn are_known(node: &Node, ids: &[String]) -> anyhow::Result<()> {
    if ids.is_empty() {
        return Ok(());
    }
    let known = issue::list(node)?;
    let strangers: Vec<&str> =
        ids.iter().filter(|id| !known.iter().any(|token| token.id == **id)).map(String::as_str).collect();
    anyhow::ensure!(
        strangers.is_empty(),
        "there is no token {} to be replaced, so none was issued: see pve_join_credential_info",
        strangers.join(", ")
    );
    Ok(())
}

fn issue_ticket(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    let (name, key) =
        (args.node.as_deref().unwrap_or_default(), args.public_key.as_deref().unwrap_or_default());
    if is_check {
        return Ok(Outcome::new(true, format!("a ticket for node {name:?} would be made")));
    }
    let minted = steps.attempt(node, "make a ticket of root", || ticket::mint(node))?;
    record(node, args, steps, "issue_ticket", &minted.id)?;
    let expires = seconds(node) + ticket::LIFE;
    let credential = sealed(node, args, key, &minted.id, &minted.text, expires)?;
    let expires = utc(expires);
    let msg = format!("ticket {} for node {name:?} made, valid until {expires}", minted.id);
    Ok(Outcome::new(true, msg).with("id", minted.id).with("expires", expires).with("credential", credential))
}

fn sealed(
    node: &Node,
    args: &Args,
    key: &str,
    id: &str,
    secret: &SecretString,
    expires: u64,
) -> anyhow::Result<String> {
    let name = args.node.as_deref().unwrap_or_default();
    Handover::new(node, id, args.r#type, &args.cluster_name, name, secret, expires).seal(key)
}

fn issue_password(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    let name = args.node.as_deref().unwrap_or_default();
    let key = args.public_key.as_deref().unwrap_or_default();
    let faults =
        steps.attempt(node, "check whether a password is enough to log in", || password::faults(node))?;
    anyhow::ensure!(faults.is_empty(), "no temporary password can be issued: {}", faults.join("; "));
    if is_check {
        return Ok(Outcome::new(true, format!("root would have a temporary password for node {name:?}")));
    }
    let ttl = args.ttl.unwrap_or(PASSWORD_TTL);
    let issued = steps.attempt(node, "give root a temporary password", || password::issue(node, ttl))?;
    let handed = record(node, args, steps, "issue_temporary_password", &issued.id)
        .and_then(|()| sealed(node, args, key, &issued.id, &issued.text, issued.expires));
    if handed.is_err() {
        password::restore(node)?;
    }
    let expires = utc(issued.expires);
    let msg = format!("root has temporary password {} for node {name:?} until {expires}", issued.id);
    Ok(Outcome::new(true, msg).with("id", issued.id).with("expires", expires).with("credential", handed?))
}

fn end_password(node: &Node, is_check: bool, args: &Args, steps: &mut Steps) -> anyhow::Result<Outcome> {
    let Some(there) = password::listed(node)? else {
        let has_traces = password::has_traces(node);
        if has_traces && !is_check {
            steps.attempt(node, "remove what an interrupted one left", || password::restore(node))?;
        }
        return Ok(Outcome::new(has_traces, "root has no temporary password"));
    };
    if args.id.as_ref().is_some_and(|id| *id != there.id) {
        return Ok(Outcome::unchanged(format!(
            "temporary password {} is no longer valid; {}, of another join, stays until {}",
            args.id.as_deref().unwrap_or_default(),
            there.id,
            there.expires
        )));
    }
    if args.state == State::Pruned && seconds(node) < there.ends {
        return Ok(Outcome::unchanged(format!(
            "temporary password {} is valid until {}",
            there.id, there.expires
        )));
    }
    if is_check {
        return Ok(Outcome::new(true, format!("temporary password {} would be revoked", there.id)));
    }
    let restored = steps.attempt(node, "put root's password back", || password::restore(node))?;
    record_done(node, args, steps, "revoke_temporary_password", std::slice::from_ref(&there.id));
    let outcome =
        Outcome::new(true, format!("temporary password {} revoked", there.id)).with("revoked", [&there.id]);
    Ok(match restored {
        Restored::Changed => {
            outcome.warn("root's password was changed by somebody else meanwhile: that change stays")
        }
        _ => outcome,
    })
}

fn take_away(
    node: &Node,
    is_check: bool,
    args: &Args,
    steps: &mut Steps,
    ids: &[String],
    verb: &'static str,
) -> anyhow::Result<Outcome> {
    let known = issue::list(node)?;
    let there: Vec<&String> = ids.iter().filter(|id| known.iter().any(|token| token.id == **id)).collect();
    if is_check || there.is_empty() {
        let msg = match there.is_empty() {
            true => format!("there is no token to be {verb}"),
            false => format!("{} token(s) would be {verb}", there.len()),
        };
        return Ok(Outcome::new(!there.is_empty(), msg).with("revoked", there));
    }
    let revoked = steps.attempt(node, "remove tokens", || issue::revoke(node, ids))?;
    record_done(node, args, steps, if verb == "pruned" { "prune_token" } else { "revoke_token" }, &revoked);
    Ok(Outcome::new(!revoked.is_empty(), format!("{verb}: {}", revoked.join(", "))).with("revoked", revoked))
}

/// What takes a credential away is never kept from it.
fn policy(args: &Args) -> Audit {
    if args.state == State::Present { args.audit } else { Audit::BestEffort }
}

/// What is to be in the trail before it counts.
fn record(node: &Node, args: &Args, steps: &mut Steps, operation: &str, id: &str) -> anyhow::Result<()> {
    policy(args).record(node, entry(args, operation, id), &mut steps.warnings)
}

/// What is done whether or not the trail has it.
fn record_done(node: &Node, args: &Args, steps: &mut Steps, operation: &str, ids: &[String]) {
    for id in ids {
        audit::note(node, entry(args, operation, id), &mut steps.warnings);
    }
}

fn entry(args: &Args, operation: &str, id: &str) -> Entry {
    Entry {
        cluster: args.cluster_name.clone(),
        operation: operation.to_owned(),
        method: Some(args.r#type.word().to_owned()),
        credential: Some(id.to_owned()),
        subjects: args.node.iter().cloned().collect(),
        result: "succeeded".to_owned(),
        ..Entry::default()
    }
}
