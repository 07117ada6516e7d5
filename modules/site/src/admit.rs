//! Before a wave of joins: its nodes have keys, the member admits them or issues their credentials, and each gets the arguments of
//! its `pve_cluster_join`.

use std::collections::BTreeMap;

use ansible_module::Failure;
use formats::corosync_conf::LinkAddress;
use membership::credential::Kind;
use membership::modules::pve_cluster_member;
use membership::modules::pve_cluster_member::spec::NodeArgs;
use membership::modules::{pve_cluster_join, pve_join_credential};
use serde::{Deserialize, Serialize};

use super::fields::{Fields, fields, read, sharing};
use super::plan::{Key, Method, Part};
use super::step::Step;
use super::{claim, resume};

/// What the member has done for one node.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Admission {
    /// Id of the credential that was issued.
    pub credential: Option<String>,
    pub failure: Option<String>,
    /// The member refused before it listed anybody: a node that is listed all the same is another controller's.
    pub is_refused: bool,
}

/// The arguments of a join that no variable has.
#[derive(Default, Serialize)]
struct Entry {
    method: Method,
    links: Vec<LinkAddress>,
    nodeid: Option<u32>,
    votes: Option<u32>,
    material: Option<String>,
    peer: Option<String>,
    fingerprint: Option<String>,
    host_keys: Option<Vec<String>>,
    credential: Option<String>,
    ssh_key: Option<String>,
}

/// What the role reads of an admission; all by host.
#[derive(Default, Serialize)]
struct Admitted {
    /// The hosts that join now.
    joins: BTreeMap<String, Fields>,
    /// Those whose join has failed before it began.
    unadmitted: Vec<String>,
    share: BTreeMap<String, Admission>,
}

impl Admitted {
    fn add(&mut self, part: &Part, entry: Entry, admission: Admission) {
        // Where it was refused, another controller may have made it a member meanwhile.
        if admission.failure.is_some() && !admission.is_refused {
            self.unadmitted.push(part.host.clone());
        } else if part.join.as_ref().is_some_and(|join| join.is_tried) {
            self.joins.insert(part.host.clone(), fields(entry));
        }
        self.share.insert(part.host.clone(), admission);
    }
}

/// Makes the key of a node that is to join. One that is new enough stays.
pub(crate) fn make_key(step: &mut Step<'_>, part: &Part) -> Result<Option<Key>, Failure> {
    #[derive(Deserialize)]
    struct Requested {
        join_request: JoinRequest,
    }
    #[derive(Deserialize)]
    struct JoinRequest {
        public_key: String,
    }

    if !part.join.as_ref().is_some_and(|join| join.needs_key) {
        return Ok(None);
    }
    let requested = step.ask(pve_cluster_join::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        state: pve_cluster_join::spec::State::Requested,
        audit: part.variables()?.pve_audit,
        ..step.defaults()?
    });
    let key = requested.and_then(|outcome| Ok(read::<Requested>(&outcome.data)?.join_request.public_key));
    Ok(Some(key.map_err(|failure| failure.msg)))
}

/// On every node before each wave but the first: claims and keys would expire during many waves.
pub(crate) fn stay_ready(step: &mut Step<'_>) -> Result<Fields, Failure> {
    let part = step.part()?;
    claim::renew(step, part);
    Ok(sharing(make_key(step, part)?))
}

/// On the member. What goes wrong for a node fails that node's join, after which it proves that its corosync is stopped.
pub(crate) fn admit(step: &mut Step<'_>) -> Result<Fields, Failure> {
    resume::disarm(step)?;
    let (mut admitted, mut newcomers) = (Admitted::default(), Vec::new());
    for part in wave(step)? {
        let Some(join) = &part.join else { continue };
        let method = part.variables()?.pve_join_method;
        // pvecm add has the member list its node and nothing else. An admission of ours takes outgrown quorum options out itself.
        if join.has_member && step.plan()?.is_outgrown && method.is_over_api() {
            step.apply(member(step, part, pve_cluster_member::spec::State::Prepared, vec![asked(part)])?)?;
        }
        let introduced = match step.shared(&part.host)?.or_else(|| join.key.clone()).transpose() {
            Err(reason) => Err(Failure::new(reason)),
            Ok(public_key @ Some(_)) if method == Method::Brokered && join.has_member => {
                newcomers.push((part, NodeArgs { public_key, ..asked(part) }));
                continue;
            }
            Ok(public_key) => introduce(step, part, public_key),
        };
        match introduced {
            Ok((entry, credential)) => {
                admitted.add(part, entry, Admission { credential, ..Admission::default() })
            }
            Err(failure) => admitted.add(
                part,
                Entry::default(),
                Admission { failure: Some(failure.msg), ..Admission::default() },
            ),
        }
    }
    list(step, newcomers, &mut admitted)?;
    Ok(fields(admitted))
}

/// Lists nodes all at once, so that each gets the one corosync.conf that has them all.
fn list(step: &mut Step<'_>, newcomers: Vec<(&Part, NodeArgs)>, admitted: &mut Admitted) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Listed {
        #[serde(default)]
        join_material: BTreeMap<String, String>,
    }

    let (parts, nodes): (Vec<&Part>, Vec<NodeArgs>) = newcomers.into_iter().unzip();
    let Some(first) = parts.first() else { return Ok(()) };
    let (mut material, admission) =
        match step.apply(member(step, first, pve_cluster_member::spec::State::Present, nodes)?) {
            Ok(result) => (read::<Listed>(&result)?.join_material, Admission::default()),
            Err(failure) => {
                let is_refused = !failure.data.contains_key("operation");
                (BTreeMap::new(), Admission { failure: Some(failure.msg), is_refused, credential: None })
            }
        };
    for part in parts {
        let entry =
            Entry { links: part.links(), material: material.remove(&part.node.name), ..Entry::default() };
        admitted.add(part, entry, admission.clone());
    }
    Ok(())
}

/// For a node that asks the member itself: by what it knows the member, and its credential with the id of that. Where the user has not
/// said by what the member is known, the member says it.
fn introduce(
    step: &mut Step<'_>,
    part: &Part,
    public_key: Option<String>,
) -> Result<(Entry, Option<String>), Failure> {
    #[derive(Default, Deserialize)]
    struct Issued {
        credential: Option<String>,
        id: Option<String>,
    }

    let (plan, variables) = (step.plan()?, part.variables()?);
    let peer = plan.primary().map(|primary| primary.node.address.clone());
    let own =
        Entry { links: part.links(), nodeid: part.node.nodeid, votes: part.node.votes, ..Entry::default() };
    let entry = match variables.pve_join_method {
        Method::Brokered => Entry { links: part.links(), ..Entry::default() },
        Method::Token => Entry { method: Method::Token, ..own },
        Method::Ssh => {
            let shown = || {
                step.facts().host_keys.iter().map(|key| format!("{} {}", key.algorithm, key.key)).collect()
            };
            let host_keys = Some(variables.pve_join_host_keys.clone().unwrap_or_else(shown));
            let ssh_key = (variables.pve_join_ssh_user != "root").then(|| variables.pve_join_ssh_key.clone());
            Entry { method: Method::Ssh, peer, host_keys, ssh_key, ..own }
        }
        method => {
            let fingerprint = variables.pve_join_fingerprint.clone().or_else(|| step.facts().fingerprint);
            Entry {
                method: if method == Method::Auto { Method::Expect } else { method },
                peer,
                fingerprint,
                ..own
            }
        }
    };
    let Some(kind) =
        variables.credential().filter(|_| part.join.as_ref().is_some_and(|join| join.has_member))
    else {
        return Ok((entry, None));
    };
    // It lasts as long as the join may take, and its undoing over ssh: it expires by itself should nobody come to revoke it.
    let ttl = |spare: u64| Some((variables.pve_join_timeout + spare).clamp(60, 3600));
    // Whichever of its addresses the node speaks from.
    let addresses = [part.node.address.clone()].into_iter().chain(part.node.addresses().into_values());
    let issued = step.apply(pve_join_credential::spec::Args {
        cluster_name: plan.cluster_name.clone(),
        r#type: kind,
        node: Some(part.node.name.clone()),
        public_key,
        ttl: match kind {
            Kind::Ticket => None,
            Kind::Token => Some(variables.pve_join_token_ttl),
            Kind::TemporaryPassword => ttl(60),
            Kind::SshKey => ttl(240),
        },
        from: addresses.filter(|_| kind == Kind::SshKey).collect(),
        audit: variables.pve_audit,
        ..step.defaults()?
    })?;
    let Issued { credential, id } = read(&issued)?;
    Ok((Entry { credential, ..entry }, id))
}

/// What the member is asked for nodes of which this one is the first.
pub(crate) fn member(
    step: &Step<'_>,
    part: &Part,
    state: pve_cluster_member::spec::State,
    nodes: Vec<NodeArgs>,
) -> Result<pve_cluster_member::spec::Args, Failure> {
    let variables = part.variables()?;
    Ok(pve_cluster_member::spec::Args {
        cluster_name: step.plan()?.cluster_name.clone(),
        state,
        nodes,
        audit: variables.pve_audit,
        timeout: variables.pve_join_timeout,
        ..step.defaults()?
    })
}

fn asked(part: &Part) -> NodeArgs {
    let node = &part.node;
    let (address, links) = (Some(node.address.clone()), Some(part.links()));
    NodeArgs {
        name: node.name.clone(),
        address,
        links,
        nodeid: node.nodeid,
        votes: node.votes,
        ..NodeArgs::default()
    }
}

/// The nodes that join now.
pub(crate) fn wave<'a>(step: &Step<'a>) -> Result<Vec<&'a Part>, Failure> {
    let parts = &step.plan()?.parts;
    let find = |name: &String| {
        let part = parts.iter().find(|part| part.node.name == *name);
        part.ok_or_else(|| Failure::new(format!("the plan has no node {name:?}")))
    };
    step.args.wave.iter().flatten().map(find).collect()
}
