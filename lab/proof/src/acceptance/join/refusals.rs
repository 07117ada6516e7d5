//! Tests the requests that the modules themselves must refuse. A refusal must occur before any timeout expires, state
//! what is wrong, where, and how to fix it, and leave both sides unchanged.

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_refused};
use crate::acceptance::formation::cluster_formation::await_members;
use crate::lab::{LINKS, Node};

const CLUSTER: &str = "sddc-cluster";

fn links(node: Node) -> Value {
    json!([{ "number": 0, "address": node.address(LINKS[0]) }, { "number": 1, "address": node.address(LINKS[1]) }])
}

/// The nodes of the scenario: the members pve1 and pve2, and the joining node pve3.
#[derive(Clone, Copy)]
struct Setup {
    member: Node,
    second_member: Node,
    joiner: Node,
}

impl Setup {
    fn new(ctx: &ScenarioContext<'_>) -> Result<Setup> {
        let nodes = ctx.fresh(3)?;
        let setup = Setup { member: nodes[0], second_member: nodes[1], joiner: nodes[2] };
        let create = json!({ "cluster_name": CLUSTER, "links": links(setup.member) });
        run_task(ctx, "create", setup.member, "pve_cluster_create", &create)?;
        join_brokered(ctx, "join-other", setup.member, setup.second_member, &links(setup.second_member))?;
        ctx.await_healthy(&nodes[..2])?;
        Ok(setup)
    }

    fn nodes(&self) -> [Node; 3] {
        [self.member, self.second_member, self.joiner]
    }
}

fn run_task(ctx: &ScenarioContext<'_>, label: &str, node: Node, module: &str, args: &Value) -> Result<()> {
    let run = ctx.task(label, node, module, args, &[])?;
    anyhow::ensure!(run.is_success, "{label} failed: {}", run.messages());
    Ok(())
}

fn join_brokered(
    ctx: &ScenarioContext<'_>,
    label: &str,
    member: Node,
    joiner: Node,
    links: &Value,
) -> Result<()> {
    let run = ctx.tasks(label, brokered_play(member, joiner, &json!({ "links": links })), &[])?;
    anyhow::ensure!(run.is_success, "{label} failed: {}", run.messages());
    Ok(())
}

/// Builds the three tasks of a brokered join. `node_overrides` adds or overrides options of the admitted node.
fn brokered_play(member: Node, joiner: Node, node_overrides: &Value) -> Value {
    let mut node = json!({ "name": joiner.name(), "links": links(joiner),
        "public_key": "{{ request.join_request.public_key }}" });
    for (key, value) in node_overrides.as_object().into_iter().flatten() {
        node[key] = value.clone();
    }
    let join = json!({ "cluster_name": CLUSTER, "method": "brokered", "links": node["links"],
        "material": "{{ admission.join_material.values() | first }}" });
    json!([{ "hosts": joiner.name(), "gather_facts": false, "tasks": [
        { "name": "request", "sddc.pve.pve_cluster_join":
            { "cluster_name": CLUSTER, "method": "brokered", "state": "requested" }, "register": "request" },
        { "name": "admit", "sddc.pve.pve_cluster_member": { "cluster_name": CLUSTER, "state": "present",
            "nodes": [node] }, "delegate_to": member.name(), "register": "admission" },
        { "name": "join", "sddc.pve.pve_cluster_join": join },
    ]}])
}

fn api_args(ctx: &ScenarioContext<'_>, peer: Node) -> Result<Value> {
    let print_fingerprint =
        "openssl x509 -in /etc/pve/local/pve-ssl.pem -noout -fingerprint -sha256 | cut -d= -f2";
    Ok(
        json!({ "cluster_name": CLUSTER, "method": "api", "peer": peer.address(LINKS[0]), "password": PASSWORD,
        "fingerprint": ctx.sh(peer, print_fingerprint)?.trim(), "timeout": 60 }),
    )
}

/// Returns a copy of `args` with the given overrides.
fn with_overrides(args: &Value, overrides: Value) -> Value {
    let mut args = args.clone();
    if let (Some(args), Value::Object(overrides)) = (args.as_object_mut(), overrides) {
        args.extend(overrides);
    }
    args
}

/// Tests brokered joins and API joins. Refusals change nothing, so both use the same nodes.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let setup = Setup::new(ctx)?;
    brokered_joins(ctx, setup)?;
    api_joins(ctx, setup)
}

/// Tests the joins through a member's API that must be refused.
fn api_joins(ctx: &ScenarioContext<'_>, setup: Setup) -> Result<()> {
    let Setup { member, second_member, joiner } = setup;
    let valid_args = with_overrides(&api_args(ctx, member)?, json!({ "links": links(joiner) }));
    let wrong_pin = [["AB"; 32].join(":")].concat();
    let unused_address = LINKS[0].address(99);
    let (member_address, second_member_address, joiner_address) =
        (member.address(LINKS[0]), second_member.address(LINKS[0]), joiner.address(LINKS[0]));
    let foreign_links = json!([{ "number": 0, "address": unused_address }, { "number": 1, "address": joiner.address(LINKS[1]) }]);
    let taken_links = json!([{ "number": 0, "address": second_member.address(LINKS[0]) }, { "number": 1, "address": joiner.address(LINKS[1]) }]);
    let crossed_links = json!([{ "number": 0, "address": joiner.address(LINKS[1]) }, { "number": 1, "address": joiner_address }]);
    let cases = [
        ("wrong-password", json!({ "password": "Wrong-Pass-77" }), vec!["password", &member_address]),
        ("wrong-fingerprint", json!({ "fingerprint": wrong_pin }), vec!["certificate", &member_address]),
        ("taken-nodeid", json!({ "nodeid": 2 }), vec!["node ID 2", "pve2"]),
        ("link-not-local", json!({ "links": foreign_links }), vec![&unused_address, "pve3"]),
        ("address-clash", json!({ "links": taken_links }), vec![&second_member_address]),
        ("links-crossed", json!({ "links": crossed_links }), vec!["breaks both links"]),
        ("other-cluster-name", json!({ "cluster_name": "elsewhere" }), vec!["elsewhere", CLUSTER]),
    ];
    for (name, overrides, fragments) in cases {
        let args = with_overrides(&valid_args, overrides);
        ensure_task_refused(ctx, name, &setup, joiner, "pve_cluster_join", &args, &fragments)?;
    }
    ensure_refused_with_guest(ctx, &setup, "guests-api", &valid_args)?;

    // Try a peer that is not in a cluster, then a peer that is powered off.
    let standalone_peer = with_overrides(&api_args(ctx, joiner)?, json!({ "links": links(second_member) }));
    let before = ctx.baseline(&setup.nodes())?;
    let run = ctx.task(
        "peer-not-in-cluster",
        joiner,
        "pve_cluster_join",
        &with_overrides(&standalone_peer, json!({ "links": links(joiner) })),
        &[],
    )?;
    ensure_refused(&run, &[&joiner_address, "not in a cluster"])?;
    ctx.ensure_unchanged(&before)?;

    ctx.lab.kill(second_member)?;
    await_members(ctx, member, 1)?;
    let dead_peer_args = with_overrides(&valid_args, json!({ "peer": second_member.address(LINKS[0]) }));
    ensure_task_refused_on(
        ctx,
        "dead-peer",
        &[member, joiner],
        joiner,
        "pve_cluster_join",
        &dead_peer_args,
        &[&second_member_address],
    )?;
    ensure_task_refused_on(
        ctx,
        "no-quorum",
        &[member, joiner],
        joiner,
        "pve_cluster_join",
        &valid_args,
        &["quor"],
    )?;
    ctx.lab.start(second_member)?;
    await_members(ctx, member, 2)?;

    // After all these refusals the join must succeed with the correct password, whatever characters it contains.
    let unusual_password = "p\u{e4} s\"s'w\\o&r%+=#d{1}$";
    ctx.sh(member, &format!("chpasswd <<'END'\nroot:{unusual_password}\nEND"))?;
    ctx.await_healthy(&[member, second_member])?;
    // The member's API relies on pmxcfs, which may see the node slightly later than corosync does.
    let is_online = "grep -Eq '\"pve2\".*\"online\": 1' /etc/pve/.members";
    ctx.wait_until(member, is_online)?;
    run_task(
        ctx,
        "odd-password",
        joiner,
        "pve_cluster_join",
        &with_overrides(&valid_args, json!({ "password": unusual_password })),
    )?;
    ctx.await_healthy(&setup.nodes())
}

/// Tests the admissions that a member must refuse, and the joins that the joining node itself must refuse.
fn brokered_joins(ctx: &ScenarioContext<'_>, setup: Setup) -> Result<()> {
    let Setup { member, second_member, joiner } = setup;
    let (unused_address, second_member_address) = (LINKS[0].address(99), second_member.address(LINKS[0]));
    let foreign_links =
        json!([{ "number": 0, "address": unused_address }, { "number": 1, "address": LINKS[1].address(99) }]);
    let taken_links = json!([{ "number": 0, "address": second_member.address(LINKS[0]) }, { "number": 1, "address": joiner.address(LINKS[1]) }]);
    let single_link = json!([{ "number": 0, "address": joiner.address(LINKS[0]) }]);
    let cases = [
        ("name-clash", json!({ "name": "pve2" }), vec!["pve2"]),
        ("address-clash", json!({ "links": taken_links }), vec![&second_member_address, "pve2"]),
        ("taken-nodeid", json!({ "nodeid": 1 }), vec!["node ID 1", "pve1"]),
        ("links-differ", json!({ "links": single_link }), vec!["pve3", "links [0]", "[0, 1]"]),
    ];
    for (name, node_overrides, fragments) in cases {
        let before = ctx.baseline(&setup.nodes())?;
        let run = ctx.tasks(name, brokered_play(member, joiner, &node_overrides), &[])?;
        ensure_refused(&run, &fragments).with_context(|| name.to_owned())?;
        ctx.ensure_unchanged(&before).with_context(|| name.to_owned())?;
    }
    let join = json!({ "cluster_name": CLUSTER, "method": "brokered", "material": "bm8gbWF0ZXJpYWw=" });
    let foreign_link_args = with_overrides(&join, json!({ "links": foreign_links }));
    ensure_task_refused(
        ctx,
        "link-not-local",
        &setup,
        joiner,
        "pve_cluster_join",
        &foreign_link_args,
        &[&unused_address],
    )?;
    let garbled = with_overrides(&join, json!({ "links": links(joiner) }));
    ensure_task_refused(
        ctx,
        "garbled-material",
        &setup,
        joiner,
        "pve_cluster_join",
        &garbled,
        &["join data"],
    )?;
    ensure_refused_with_guest(ctx, &setup, "guests-brokered", &garbled)?;

    let create = json!({ "cluster_name": "elsewhere", "links": links(member) });
    ensure_task_refused(
        ctx,
        "create-on-member",
        &setup,
        member,
        "pve_cluster_create",
        &create,
        &["elsewhere", CLUSTER],
    )?;
    let create = json!({ "cluster_name": "much-too-long-a-name", "links": links(joiner) });
    ensure_task_refused(ctx, "create-long-name", &setup, joiner, "pve_cluster_create", &create, &["15"])?;
    let create = json!({ "cluster_name": "second", "links": foreign_links });
    ensure_task_refused(
        ctx,
        "create-not-local",
        &setup,
        joiner,
        "pve_cluster_create",
        &create,
        &[&unused_address],
    )
}

/// Verifies that a join is refused while the joining node has a guest, and removes the guest afterwards.
fn ensure_refused_with_guest(
    ctx: &ScenarioContext<'_>,
    setup: &Setup,
    name: &'static str,
    args: &Value,
) -> Result<()> {
    ctx.sh(setup.joiner, "echo 'memory: 512' >/etc/pve/nodes/pve3/qemu-server/107.conf")?;
    ensure_task_refused(ctx, name, setup, setup.joiner, "pve_cluster_join", args, &["107", "guest"])?;
    ctx.sh(setup.joiner, "rm /etc/pve/nodes/pve3/qemu-server/107.conf").map(drop)
}

fn ensure_task_refused(
    ctx: &ScenarioContext<'_>,
    name: &str,
    setup: &Setup,
    node: Node,
    module: &str,
    args: &Value,
    fragments: &[&str],
) -> Result<()> {
    ensure_task_refused_on(ctx, name, &setup.nodes(), node, module, args, fragments)
}

fn ensure_task_refused_on(
    ctx: &ScenarioContext<'_>,
    name: &str,
    watched: &[Node],
    node: Node,
    module: &str,
    args: &Value,
    fragments: &[&str],
) -> Result<()> {
    let before = ctx.baseline(watched)?;
    let run = ctx.task(name, node, module, args, &[])?;
    ensure_refused(&run, fragments).with_context(|| name.to_owned())?;
    ctx.ensure_unchanged(&before).with_context(|| name.to_owned())
}
