//! `pve_join_credential`: issues, revokes and prunes join credentials. Runs on a member.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formats::corosync_conf::LOCAL_CONF;
use formats::dates::format_utc;
use host::{ExposeSecret, Node, SecretString};
use module_support::audit::{self, AuditPolicy, Entry};
use module_support::steps::{Steps, WorkResult};
use tools::{names, quorumtool};

use crate::credential::issue::{self, TokenOptions};
use crate::credential::password::{self, RestoreOutcome};
use crate::credential::{Handover, Kind, registry, seal, ticket, unix_time};
use spec::{Args, Output, State};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| module_support::requirements::on_proxmox(node, call, run) };

/// The permitted lifetimes of a token, in seconds.
const TOKEN_TTL_RANGE: std::ops::RangeInclusive<u64> = 60..=7 * 86_400;
const DEFAULT_TOKEN_TTL: u64 = 86_400;
/// The permitted lifetimes of a temporary password or an SSH key, in seconds.
const PASSWORD_TTL_RANGE: std::ops::RangeInclusive<u64> = 60..=3600;
const DEFAULT_PASSWORD_TTL: u64 = 900;

/// Runs the module. The arguments have already been checked against the specification.
pub fn run(node: &Node, mut args: Args, check_mode: bool) -> ModuleResult<Output> {
    validate_args(&args)?;
    if args.cluster_name.is_empty() {
        args.cluster_name = observe::own_cluster_name(node)
            .ok_or_else(|| Failure::new("this node is not in a cluster: run this on a member"))?;
    }
    let mut steps = Steps::start(node);
    // In a real run, an earlier task would have created the cluster.
    if check_mode
        && args.state == State::Present
        && !node.exists(LOCAL_CONF)
        && observe::shared_conf(node)?.is_none()
    {
        let warning = format!("check mode: this node is not in cluster {:?} yet", args.cluster_name);
        let outcome = Outcome::new(true, format!("a {} would be issued", args.r#type.as_str()));
        steps.warnings.push(warning);
        return steps.finish(node, Ok::<_, Failure<Output>>(outcome));
    }
    let mut is_any_revoked = false;
    let outcome = steps
        .attempt(node, "check that this node is a quorate member", || ensure_quorate_member(node, &args));
    let outcome =
        outcome.and_then(|()| if check_mode { Ok(()) } else { audit_policy(&args).ensure_writable(node) });
    let outcome = outcome.inspect(|()| {
        let is_token_or_key = matches!(args.r#type, Kind::Token | Kind::SshKey);
        is_any_revoked = is_token_or_key && !check_mode && revoke_leftovers(node, &args, &mut steps);
    });
    let outcome = outcome.and_then(|()| match (args.state, args.r#type) {
        (State::Present, Kind::Token | Kind::SshKey) => issue_token(node, check_mode, &args, &mut steps),
        (State::Present, Kind::Ticket) => issue_ticket(node, check_mode, &args, &mut steps),
        (State::Present, Kind::TemporaryPassword) => issue_password(node, check_mode, &args, &mut steps),
        (_, Kind::TemporaryPassword) => revoke_password(node, check_mode, &args, &mut steps),
        (State::Absent, _) => {
            let ids = args.id.iter().cloned().collect::<Vec<_>>();
            remove_tokens(node, check_mode, &args, &mut steps, &ids, "revoked")
        }
        (State::Pruned, _) => {
            let tokens = issue::list(node)?;
            let expired = tokens.into_iter().filter(|token| token.state == "expired");
            let ids: Vec<String> = expired.map(|token| token.id).collect();
            remove_tokens(node, check_mode, &args, &mut steps, &ids, "pruned")
        }
    });
    let outcome = outcome.map(|outcome| Outcome { changed: outcome.changed || is_any_revoked, ..outcome });
    steps.finish(node, outcome)
}

/// Revokes tokens that a killed run was issuing on this member, and returns whether there were any. A failure causes
/// only a warning.
fn revoke_leftovers(node: &Node, args: &Args, steps: &mut Steps) -> bool {
    let mut is_any_revoked = false;
    let result = issue::revoke_leftovers(node, |token| {
        is_any_revoked = true;
        let token_args = Args { r#type: token.kind(), node: token.node, ..args.clone() };
        record_completed(node, &token_args, steps, "revoke_token", std::slice::from_ref(&token.id));
        steps.warnings.push(issue::leftover_message(&token.id));
    });
    if let Err(error) = result {
        steps.warnings.push(format!("cannot revoke a token left over from an interrupted run: {error:#}"));
    }
    is_any_revoked
}

fn validate_args(args: &Args) -> Result<(), Failure<Output>> {
    if let Some(key) = &args.public_key {
        seal::parse_public_key(key)?;
    }
    let kind = args.r#type;
    let kind_name = args.r#type.as_str();
    // The addresses become part of an authorized_keys line, so they must be validated.
    if let Some(text) = args.from.iter().find(|text| text.parse::<std::net::IpAddr>().is_err()) {
        return Err(Failure::new(format!("option \"from\" contains {text:?}, which is not an IP address")));
    }
    if kind == Kind::Ticket && args.state != State::Present {
        return Err(Failure::new(
            "a ticket is not stored, so it cannot be revoked or pruned: it expires two hours after it was issued",
        ));
    }
    if matches!(kind, Kind::Token | Kind::SshKey) && args.state == State::Absent && args.id.is_none() {
        return Err(Failure::new(format!(
            "state=absent with type={kind_name} requires the option \"id\": list the IDs with pve_join_credential_info"
        )));
    }
    let range = if kind == Kind::Token { TOKEN_TTL_RANGE } else { PASSWORD_TTL_RANGE };
    match args.ttl {
        Some(_) if kind == Kind::Ticket => {
            return Err(Failure::new(
                "option \"ttl\" does not apply to tickets, which always expire after two hours",
            ));
        }
        Some(ttl) if !range.contains(&ttl) => {
            let lowest = range.start();
            let highest = range.end();
            return Err(Failure::new(format!(
                "option \"ttl\" is {ttl}: it must be from {lowest} to {highest}"
            )));
        }
        _ => {}
    }
    if kind != Kind::Token && args.state == State::Present && args.public_key.is_none() {
        return Err(Failure::new(format!(
            "a credential of type {kind_name} is only returned encrypted: run pve_cluster_join state=requested on the \
             joining node, then set the options \"node\" and \"public_key\" from its join_request"
        )));
    }
    Ok(())
}

fn ensure_quorate_member(node: &Node, args: &Args) -> anyhow::Result<()> {
    names::ensure_root(node)?;
    if args.r#type == Kind::TemporaryPassword && args.state != State::Present {
        // The password is local to this node, so it is restored regardless of the state of the cluster.
        return Ok(());
    }
    let own_name = names::own_name(node)?;
    let requested = &args.cluster_name;
    let conf = observe::shared_conf(node)?;
    let Some(conf) = conf else {
        anyhow::bail!("node {own_name:?} is not in a cluster: run this on a member of {requested:?}");
    };
    let name = conf.cluster_name().unwrap_or_default();
    anyhow::ensure!(
        name == requested,
        "node {own_name:?} is in cluster {name:?}, not {requested:?}: run this on a member of the requested cluster"
    );
    let status = quorumtool::query(node, Duration::from_secs(10))?.unwrap_or_default();
    anyhow::ensure!(
        status.quorum.quorate,
        "cluster {requested:?} has no quorum, so credentials cannot be issued or revoked: bring its nodes up first"
    );
    Ok(())
}

/// Extracts the node name from a host name that may include a domain. IP addresses and invalid names are rejected.
fn parse_node_name(input: &str) -> anyhow::Result<String> {
    anyhow::ensure!(
        input.parse::<std::net::IpAddr>().is_err(),
        "node {input:?} is an address: specify the name that the command \"hostname\" prints on that node"
    );
    let name = formats::inventory::node_name(input);
    anyhow::ensure!(
        formats::inventory::is_node_name(name),
        "node {input:?} is not a name that Proxmox VE accepts"
    );
    Ok(name.to_owned())
}

fn issue_token(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    steps.attempt(node, "check that the tokens to replace exist", || {
        ensure_tokens_exist(node, &args.replaces)
    })?;
    // Rotating a token changes its key. By default, its node, source addresses and lifetime are inherited.
    let replaced = match args.replaces.as_slice() {
        [id] => registry::find(node, id)?,
        _ => None,
    };
    let lifetime = args.ttl.or(replaced.as_ref().map(|token| token.expires.saturating_sub(token.issued)));
    let (replaced_node, replaced_sources) =
        replaced.map(|token| (token.node, token.from)).unwrap_or_default();
    let allowed_node = args.node.as_deref().map(parse_node_name).transpose()?.or(replaced_node);
    let options = TokenOptions {
        cluster_name: args.cluster_name.clone(),
        node: allowed_node.clone(),
        ttl: lifetime.unwrap_or(if args.r#type == Kind::Token {
            DEFAULT_TOKEN_TTL
        } else {
            DEFAULT_PASSWORD_TTL
        }),
        from: if args.from.is_empty() { replaced_sources } else { args.from.clone() },
        for_pvecm: args.r#type == Kind::SshKey,
        is_audit_optional: args.audit == AuditPolicy::BestEffort,
        recipient: None,
    };
    let kind_name = if options.for_pvecm { "key" } else { "token" };
    let problems =
        steps.attempt(node, "check that sshd accepts the key", || issue::problems(node, &options))?;
    anyhow::ensure!(problems.is_empty(), "cannot issue a {kind_name}: {}", problems.join("; "));
    let recipient = allowed_node.as_ref().map_or("any node".to_owned(), |name| format!("node {name:?}"));
    if check_mode {
        let keys = formats::root_keys::SHARED;
        let records = host::paths::TOKENS;
        let msg = format!(
            "a {kind_name} for {recipient} would be issued, with a restricted entry in {keys} and a record in {records}"
        );
        return Ok(Outcome::new(true, msg).returning(only_revoked(args.replaces.clone())));
    }
    let issued = steps.attempt(node, "issue a key", || issue::token(node, &options))?;
    let audit_operation = if options.for_pvecm { "issue_ssh_key" } else { "issue_token" };
    let outcome = record(node, args, steps, audit_operation, &issued.id).and_then(|()| {
        let expires = format_utc(issued.expires);
        let msg = format!("issued {kind_name} {} for {recipient}, valid until {expires}", issued.id);
        let mut output = Output { id: Some(issued.id.clone()), expires: Some(expires), ..Output::default() };
        match &args.public_key {
            Some(key) => {
                output.credential =
                    Some(encrypt_credential(node, args, key, &issued.id, &issued.text, issued.expires)?)
            }
            None => {
                output.token = Some(issued.text.expose_secret().to_owned());
                output.join_string.clone_from(&output.token);
            }
        }
        Ok((msg, output))
    });
    // The replaced tokens are revoked last, so that they remain valid if the rotation fails.
    let outcome = outcome.and_then(|outcome| {
        let revoked =
            steps.attempt(node, "revoke the replaced tokens", || issue::revoke(node, &args.replaces))?;
        Ok((outcome, revoked))
    });
    match outcome {
        Ok(((msg, output), revoked)) => {
            record_completed(node, args, steps, "revoke_token", &revoked);
            issued.mark_delivered()?;
            Ok(Outcome::changed(msg).returning(Output { revoked: Some(revoked), ..output }))
        }
        Err(error) => {
            let id = issued.id.clone();
            let (is_revoked, error) = issued.revoke(node, error);
            if is_revoked {
                record_completed(node, args, steps, "revoke_token", &[id]);
            }
            Err(error)
        }
    }
}

/// Fails if any of the tokens is unknown. Without this check, a mistyped ID would go unnoticed, and the token that was
/// meant to be replaced would stay valid.
fn ensure_tokens_exist(node: &Node, ids: &[String]) -> anyhow::Result<()> {
    if ids.is_empty() {
        return Ok(());
    }
    let tokens = issue::list(node)?;
    let unknown: Vec<&str> =
        ids.iter().filter(|id| !tokens.iter().any(|token| token.id == **id)).map(String::as_str).collect();
    anyhow::ensure!(
        unknown.is_empty(),
        "there is no token {} to be replaced, so none was issued: see pve_join_credential_info",
        unknown.join(", ")
    );
    Ok(())
}

fn issue_ticket(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    let name = args.node.as_deref().unwrap_or_default();
    let key = args.public_key.as_deref().unwrap_or_default();
    if check_mode {
        return Ok(Outcome::new(true, format!("a ticket for node {name:?} would be issued")));
    }
    let new_ticket = steps.attempt(node, "create a ticket for root", || ticket::mint(node))?;
    record(node, args, steps, "issue_ticket", &new_ticket.id)?;
    let expires = unix_time(node) + ticket::LIFETIME_SECS;
    let credential = encrypt_credential(node, args, key, &new_ticket.id, &new_ticket.text, expires)?;
    let expires = format_utc(expires);
    let msg = format!("issued ticket {} for node {name:?}, valid until {expires}", new_ticket.id);
    Ok(Outcome::new(true, msg).returning(encrypted(new_ticket.id, expires, credential)))
}

fn encrypt_credential(
    node: &Node,
    args: &Args,
    key: &str,
    id: &str,
    secret: &SecretString,
    expires: u64,
) -> anyhow::Result<String> {
    let name = args.node.as_deref().unwrap_or_default();
    Handover::new(node, id, args.r#type, &args.cluster_name, name, secret, expires).seal(node, key)
}

fn issue_password(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    let name = args.node.as_deref().unwrap_or_default();
    let key = args.public_key.as_deref().unwrap_or_default();
    let problems =
        steps.attempt(node, "check that a password is enough to log in", || password::problems(node))?;
    anyhow::ensure!(problems.is_empty(), "cannot issue a temporary password: {}", problems.join("; "));
    if check_mode {
        return Ok(Outcome::new(
            true,
            format!("a temporary root password would be set for joining node {name:?}"),
        ));
    }
    let ttl = args.ttl.unwrap_or(DEFAULT_PASSWORD_TTL);
    let issued = steps.attempt(node, "set a temporary root password", || password::issue(node, ttl))?;
    let credential = record(node, args, steps, "issue_temporary_password", &issued.id)
        .and_then(|()| encrypt_credential(node, args, key, &issued.id, &issued.text, issued.expires));
    if credential.is_err() {
        password::restore(node)?;
    }
    let expires = format_utc(issued.expires);
    let msg =
        format!("set temporary root password {} for joining node {name:?}, valid until {expires}", issued.id);
    Ok(Outcome::new(true, msg).returning(encrypted(issued.id, expires, credential?)))
}

fn revoke_password(node: &Node, check_mode: bool, args: &Args, steps: &mut Steps) -> WorkResult<Output> {
    let Some(current) = password::current(node)? else {
        let has_leftovers = password::has_leftovers(node);
        if has_leftovers && !check_mode {
            steps.attempt(node, "remove the leftovers of an interrupted run", || password::restore(node))?;
        }
        return Ok(Outcome::new(has_leftovers, "root has no temporary password"));
    };
    if args.id.as_ref().is_some_and(|id| *id != current.id) {
        return Ok(Outcome::unchanged(format!(
            "temporary password {} is no longer valid; temporary password {} belongs to another join and remains \
             valid until {}",
            args.id.as_deref().unwrap_or_default(),
            current.id,
            current.expires
        )));
    }
    if args.state == State::Pruned && unix_time(node) < current.expires_at {
        return Ok(Outcome::unchanged(format!(
            "temporary password {} is valid until {}",
            current.id, current.expires
        )));
    }
    if check_mode {
        return Ok(Outcome::new(true, format!("temporary password {} would be revoked", current.id)));
    }
    let restore_outcome = steps.attempt(node, "restore root's password", || password::restore(node))?;
    record_completed(node, args, steps, "revoke_temporary_password", std::slice::from_ref(&current.id));
    let outcome = Outcome::new(true, format!("temporary password {} revoked", current.id))
        .returning(only_revoked(vec![current.id]));
    Ok(match restore_outcome {
        RestoreOutcome::ChangeKept => outcome
            .warn("root's password was changed after the temporary one was set, so the change was kept"),
        _ => outcome,
    })
}

fn remove_tokens(
    node: &Node,
    check_mode: bool,
    args: &Args,
    steps: &mut Steps,
    ids: &[String],
    verb: &'static str,
) -> WorkResult<Output> {
    let tokens = issue::list(node)?;
    let existing: Vec<String> =
        ids.iter().filter(|id| tokens.iter().any(|token| token.id == **id)).cloned().collect();
    if check_mode || existing.is_empty() {
        let msg = if existing.is_empty() {
            format!("there is no token to be {verb}")
        } else {
            format!("{} token(s) would be {verb}", existing.len())
        };
        return Ok(Outcome::new(!existing.is_empty(), msg).returning(only_revoked(existing)));
    }
    let revoked = steps.attempt(node, "remove tokens", || issue::revoke(node, ids))?;
    record_completed(
        node,
        args,
        steps,
        if verb == "pruned" { "prune_token" } else { "revoke_token" },
        &revoked,
    );
    Ok(Outcome::new(!revoked.is_empty(), format!("{verb}: {}", revoked.join(", ")))
        .returning(only_revoked(revoked)))
}

fn encrypted(id: String, expires: String, credential: String) -> Output {
    Output { id: Some(id), expires: Some(expires), credential: Some(credential), ..Output::default() }
}

fn only_revoked(ids: Vec<String>) -> Output {
    Output { revoked: Some(ids), ..Output::default() }
}

/// Returns the audit policy. An unwritable audit log never prevents a credential from being revoked.
fn audit_policy(args: &Args) -> AuditPolicy {
    if args.state == State::Present { args.audit } else { AuditPolicy::BestEffort }
}

/// Records an action in the audit log. Depending on the policy, a failure to do so fails the action.
fn record(node: &Node, args: &Args, steps: &mut Steps, operation: &str, id: &str) -> anyhow::Result<()> {
    audit_policy(args).record(node, audit_entry(args, operation, id), &mut steps.warnings)
}

/// Records completed actions in the audit log. A failure to do so causes only a warning.
fn record_completed(node: &Node, args: &Args, steps: &mut Steps, operation: &str, ids: &[String]) {
    for id in ids {
        audit::record_or_warn(node, audit_entry(args, operation, id), &mut steps.warnings);
    }
}

fn audit_entry(args: &Args, operation: &str, id: &str) -> Entry {
    Entry {
        cluster: args.cluster_name.clone(),
        operation: operation.to_owned(),
        method: Some(args.r#type.as_str().to_owned()),
        credential: Some(id.to_owned()),
        subjects: args.node.iter().cloned().collect(),
        result: "succeeded".to_owned(),
        ..Entry::default()
    }
}
