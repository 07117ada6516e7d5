//! Reproduces the stuck states recorded in `lab/emulator/tests/golden`, in the way they originally arose. recover.yml
//! must diagnose each one. The instructions that it prints are then followed verbatim, and the repairs that it applies
//! are verified with corosync's own tools.
//!
//! | golden files | how it is reproduced | diagnosis of recover.yml | repair |
//! |---|---|---|---|
//! | 03 link0-not-local | `pvecm create` with an unused address | `address-not-local` | printed: reset.yml, then site.yml |
//! | 03 link0-unresolvable | `pvecm create` with an unresolvable name | `address-not-local`, `no-quorum` | printed: as above |
//! | 07 nodeid-taken, the member's corosync restarted | `pvecm add --nodeid` with the ID of the only member, then a restart | `duplicate-nodeid`, `no-quorum` | applied, then printed: rejoin.yml |
//! | 07 nodeid-taken | `pvecm add --nodeid` with the ID of one of three members | `duplicate-nodeid` | printed: rejoin.yml, which stops no member |
//! | 14, 17 removed while off | in `recover`: power off, `delnode`, power on | `removed` | printed: rejoin.yml |
//! | 15 no quorum | all other members are permanently lost | `no-quorum`, `unreachable` | printed: `recover` with `pve_gone` |
//! | 15, a partition | in `recover`: link traffic is dropped | `cut-off` | the administrator repairs the network |
//! | 17 delnode of an online node | `pvecm delnode` | `removed` | printed: remove.yml |
//! | 18 separated without reinstall | the documented commands | `half-member` | printed: rejoin.yml |
//! | 19 reinstalled with the same name | the node is recreated while still in the node list | `half-member` | printed: reinstate.yml |
//! | 19, 21 an admitted node that never joined | `pvesh create …/nodes/X` on a single-node cluster | `no-quorum`, `half-member` | printed: `pvecm expected`, `pvecm delnode` |
//! | as above, admitted by this collection | `pve_cluster_member` | as above | applied, because the journal records the admission |
//! | 22 older corosync.conf | a joining node gets the previous node list | `unreachable`, then `older-configuration`, `incomplete-member` | printed: a step on its console; then applied |
//! | 30/07 no certificate | the certificate is removed | `incomplete-member` | applied |
//! | 40 garbage as corosync.conf | garbage is written and renamed | `broken-configuration` | printed: restore a good copy with a higher version |

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::acceptance::context::{PASSWORD, ScenarioContext};
use crate::acceptance::credentials::links;
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::recovery::advice::take_step;
use crate::acceptance::recovery::recover::{apply, diagnose, ensure_reported};
use crate::independent_check;
use crate::lab::{LINKS, Node};

const CLUSTER: &str = "sddc-cluster";
const IS_WRITABLE: &str =
    "corosync-quorumtool -s | grep -q 'Quorate:.*Yes' && echo >/etc/pve/ready && rm /etc/pve/ready";
/// Succeeds once /etc/pve is read-only. pmxcfs drops the write permissions shortly after corosync loses quorum.
const IS_READ_ONLY: &str =
    "! corosync-quorumtool -s | grep -q 'Quorate:.*Yes' && stat -c %a /etc/pve/corosync.conf | grep -x 440";

/// Tests single-node clusters that broke during their creation or when the second node joined.
pub fn creations(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    unreachable_address(ctx, &nodes)?;
    pending_admission(ctx, &nodes)?;
    duplicate_id_of_only_member(ctx, &nodes)
}

/// Tests the stuck states of clusters with several members.
pub fn members(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(3)?;
    ctx.lab.up(4)?;
    let all_nodes = Node::first(4);
    duplicate_id(ctx, &nodes, &all_nodes)?;
    missing_certificate(ctx, &all_nodes)?;
    invalid_configuration(ctx, &all_nodes)?;
    deleted_online(ctx, &nodes, &all_nodes)?;
    older_configuration(ctx, &all_nodes)?;
    separated(ctx, &all_nodes)?;
    reinstalled(ctx, &all_nodes)?;
    last_member(ctx, &all_nodes)
}

fn link_options(node: Node) -> String {
    let link = |index: usize| format!("--link{index} {}", node.address(LINKS[index]));
    format!("{} {}", link(0), link(1))
}

/// Creates a cluster by hand, as an administrator would.
pub(crate) fn create_manually(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.sh(node, &format!("pvecm create {CLUSTER} {}", link_options(node)))?;
    ctx.wait_until(node, IS_WRITABLE)
}

/// Runs `pvecm add` with the root password, as an administrator would. The command exits with status 0 regardless of
/// the outcome.
fn join_manually(ctx: &ScenarioContext<'_>, joiner: Node, member: Node, extra_args: &str) -> Result<()> {
    let certificate = format!("/etc/pve/nodes/{member}/pve-ssl.pem");
    let output = ctx.sh(member, &format!("openssl x509 -noout -fingerprint -sha256 -in {certificate}"))?;
    let fingerprint = output.trim().split('=').nth(1).context("openssl printed no fingerprint")?.to_owned();
    let (address, links) = (member.address(LINKS[0]), link_options(joiner));
    ctx.sh(
        joiner,
        &format!("echo '{PASSWORD}' | pvecm add {address} --fingerprint {fingerprint} {links} {extra_args}"),
    )?;
    // Close existing SSH sessions, which would otherwise stay logged in.
    ctx.sh(joiner, "pkill sshd-session; true").map(drop)
}

/// A manual join has removed root's keys. Verifies that the diagnosis explains how to regain access, and follows that
/// advice.
fn regain_access(ctx: &ScenarioContext<'_>, label: &str, node: Node, nodes: &[Node]) -> Result<()> {
    let diagnosis = diagnose(ctx, label, nodes)?;
    ensure_reported(
        &diagnosis,
        &[
            &format!("{node} [unreachable]"),
            "use its console to add your public key to /root/.ssh/authorized_keys2",
        ],
    )?;
    let key = ctx.lab.public_key()?;
    ctx.sh(node, &format!("echo 'ssh-ed25519 {key}' >>/root/.ssh/authorized_keys2")).map(drop)
}

/// Reproduces `03-create-errors`: the cluster's only address is unreachable.
fn unreachable_address(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let first = nodes[0];
    for (label, address) in [("not-local", LINKS[0].address(99)), ("unresolvable", "nosuchhost".to_owned())] {
        ctx.sh(first, &format!("pvecm create {CLUSTER} --link0 {address}"))?;
        let run = ctx.play("site.yml", &format!("site-{label}")).run()?;
        ensure!(!run.is_success, "nodes joined a cluster whose address is unreachable");
        let diagnosis = diagnose(ctx, label, nodes)?;
        ensure_reported(&diagnosis, &["pve1 [address-not-local]", &address])?;
        ensure!(
            !diagnosis.output.contains("safe to apply"),
            "{label}: a repair is reported as safe: {}",
            diagnosis.output
        );
        take_step(
            ctx,
            &diagnosis,
            "pve1 [address-not-local]",
            &format!(" sddc.pve.reset -e pve_reset_confirm={CLUSTER}"),
        )?;
        let leftovers = ctx.sh(first, independent_check::LIST_CLUSTER_FILES)?;
        ensure!(leftovers.is_empty(), "{label}: leftovers remain: {leftovers}");
        println!("  {label}: reset with the printed command");
    }
    Ok(())
}

/// Reproduces `21-api-join`: a single-node cluster has admitted a node and has no quorum while it waits for that node.
fn pending_admission(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, second) = (nodes[0], nodes[1]);
    create_manually(ctx, first)?;
    let admit =
        format!("pvesh create /cluster/config/nodes/{second} {} --apiversion 1", link_options(second));
    ctx.sh(first, &admit)?;
    ctx.wait_until(first, IS_READ_ONLY)?;
    ensure_reported(&diagnose(ctx, "waits", nodes)?, &["[no-quorum]", "pve2 [half-member]"])?;
    let run = ctx.play("recover.yml", "apply-waits").args(["-e", "pve_recover=apply"]).run()?;
    ensure!(!run.is_success, "a node that was admitted by hand was removed from the node list");
    ensure_reported(&run, &["no journal shows that this was the only member", "pvecm delnode pve2"])?;
    let command = "pvecm expected 1 && pvecm delnode pve2";
    // Retry, because pmxcfs may not yet have noticed that corosync is quorate again.
    ctx.wait_until(first, command)?;
    ctx.wait_until(first, IS_WRITABLE)?;
    ctx.await_healthy(&nodes[..1])?;
    println!("  waiting for a node admitted by hand: {command}");

    let new_node = json!({ "name": second.name(), "links": links(second),
        "public_key": "{{ hostvars['pve2'].request.join_request.public_key }}" });
    let plays = json!([
        { "hosts": "pve2", "gather_facts": false, "tasks": [{ "name": "request", "register": "request",
            "sddc.pve.pve_cluster_join": { "cluster_name": CLUSTER, "state": "requested" } }] },
        { "hosts": "pve1", "gather_facts": false, "tasks": [{ "name": "admit",
            "sddc.pve.pve_cluster_member": { "cluster_name": CLUSTER, "nodes": [new_node] } }] }
    ]);
    let run = ctx.tasks("admit-and-forget", plays, &[])?;
    ensure!(run.is_success, "the admission failed: {}", run.messages());
    ctx.wait_until(first, IS_READ_ONLY)?;
    ensure_reported(
        &diagnose(ctx, "waits-for-us", nodes)?,
        &["[no-quorum]", "pve2 [half-member]", "safe to apply"],
    )?;
    apply(ctx, "waits-for-us", &nodes[..1])
}

/// Reproduces `07-add-errors`: the second node joins with the ID of the first, and corosync on the first is then
/// restarted.
fn duplicate_id_of_only_member(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, second) = (nodes[0], nodes[1]);
    join_manually(ctx, second, first, "--nodeid 1")?;
    ctx.sh(first, "systemctl restart corosync; test $(systemctl is-active corosync) = failed")?;
    ctx.wait_until(first, IS_READ_ONLY)?;
    regain_access(ctx, "both-broken-unreachable", second, nodes)?;
    let diagnosis = diagnose(ctx, "both-broken", nodes)?;
    ensure_reported(&diagnosis, &["[no-quorum]", "pve2 [duplicate-nodeid]"])?;
    let command = " sddc.pve.recover -e pve_recover=apply\n";
    ensure_reported(&diagnosis, &[command])?;
    // The command must be printed intact whichever result format the user has configured.
    let yaml_run =
        ctx.play("recover.yml", "both-broken-yaml").env("ANSIBLE_CALLBACK_RESULT_FORMAT", "yaml").run()?;
    ensure_reported(&yaml_run, &[command])?;
    // This run still fails, because the second node has yet to rejoin.
    let run = ctx.play("recover.yml", "apply-both-broken").args(["-e", "pve_recover=apply"]).run()?;
    ensure_reported(&run, &["pve1 [duplicate-nodeid]: corosync is running with config version"])?;
    await_members(ctx, first, 1)?;
    ctx.sh(first, "! grep pve2 /etc/pve/corosync.conf /etc/corosync/corosync.conf")?;
    ctx.wait_until(first, IS_WRITABLE)?;
    take_step(ctx, &run, "pve2 [removed]", " sddc.pve.rejoin -e pve_rejoin=pve2")?;
    ctx.await_healthy(nodes)?;
    println!("  both nodes broken: repaired with the printed commands");
    Ok(())
}

/// Reproduces `07-add-errors`: a fourth node joins with the ID of the third.
fn duplicate_id(ctx: &ScenarioContext<'_>, nodes: &[Node], all_nodes: &[Node]) -> Result<()> {
    let last_node = all_nodes[3];
    let id = ctx.sh(nodes[2], "corosync-quorumtool -s | sed -n 's/^Node ID: *//p'")?;
    join_manually(ctx, last_node, nodes[0], &format!("--nodeid {}", id.trim()))?;
    regain_access(ctx, "taken-unreachable", last_node, all_nodes)?;
    let diagnosis = diagnose(ctx, "taken", all_nodes)?;
    ensure_reported(&diagnosis, &["pve4 [duplicate-nodeid]", "the same node ID as pve3"])?;
    take_step(ctx, &diagnosis, "pve4 [duplicate-nodeid]", " sddc.pve.rejoin -e pve_rejoin=pve4")?;
    ctx.await_healthy(all_nodes)?;
    println!("  duplicate node ID: rejoined with the printed command");
    Ok(())
}

/// Reproduces case 07 of `30-dual-link`: a member has no certificate.
fn missing_certificate(ctx: &ScenarioContext<'_>, all_nodes: &[Node]) -> Result<()> {
    ctx.sh(all_nodes[3], "rm /etc/pve/nodes/pve4/pve-ssl.pem /etc/pve/nodes/pve4/pve-ssl.key")?;
    ensure_reported(
        &diagnose(ctx, "certificate", all_nodes)?,
        &["pve4 [incomplete-member]", "safe to apply"],
    )?;
    apply(ctx, "certificate", all_nodes)?;
    ctx.sh(all_nodes[0], "openssl verify -CAfile /etc/pve/pve-root-ca.pem /etc/pve/nodes/pve4/pve-ssl.pem")
        .map(drop)
}

/// Reproduces `40-pmxcfs`: a file with invalid content was renamed to corosync.conf.
fn invalid_configuration(ctx: &ScenarioContext<'_>, all_nodes: &[Node]) -> Result<()> {
    let version = ctx.config_version(all_nodes[0])?;
    ctx.sh(
        all_nodes[1],
        "echo garbage >/etc/pve/corosync.conf.new; mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf",
    )?;
    let diagnosis = diagnose(ctx, "garbage", all_nodes)?;
    ensure_reported(&diagnosis, &["pve1 [broken-configuration]", "pve4 [broken-configuration]"])?;
    ensure!(
        !diagnosis.output.contains("[remnants]"),
        "members are mistaken for former members: {}",
        diagnosis.output
    );
    take_step(ctx, &diagnosis, "pve1 [broken-configuration]", "/etc/pve/corosync.conf.new")?;
    ctx.await_healthy(all_nodes)?;
    ensure!(ctx.config_version(all_nodes[3])? > version, "the config version is still {version}");
    println!("  garbage: restored with the printed command");
    Ok(())
}

/// Reproduces `17-delnode`: a node was removed while it was online, so its corosync was killed and it keeps the old
/// configuration.
fn deleted_online(ctx: &ScenarioContext<'_>, nodes: &[Node], all_nodes: &[Node]) -> Result<()> {
    ctx.sh(nodes[0], "pvecm delnode pve4")?;
    await_members(ctx, nodes[0], 3)?;
    let diagnosis = diagnose(ctx, "deleted-online", all_nodes)?;
    ensure_reported(&diagnosis, &["pve4 [removed]", "sddc.pve.remove if it should stay standalone"])?;
    ctx.play("remove.yml", "remove").args(["-e", "pve_remove=pve4"]).succeed()?;
    ctx.await_healthy(nodes)?;
    let leftovers = ctx.sh(all_nodes[3], independent_check::LIST_CLUSTER_FILES)?;
    ensure!(leftovers.is_empty(), "leftovers remain on pve4: {leftovers}");
    let recheck = ctx.play("recover.yml", "deleted-online-well").succeed()?;
    ensure!(!recheck.output.contains("manual fix"), "a problem is still reported: {}", recheck.output);
    println!("  deleted while online: removed with the printed command");
    Ok(())
}

/// Reproduces `22-concurrent-join`: two nodes were admitted at the same time, and one received a node list without the
/// other.
fn older_configuration(ctx: &ScenarioContext<'_>, all_nodes: &[Node]) -> Result<()> {
    let (first, last_node) = (all_nodes[0], all_nodes[3]);
    ctx.sh(
        first,
        &format!("pvesh create /cluster/config/nodes/{last_node} {} --apiversion 1", link_options(last_node)),
    )?;
    let older_conf = ctx.sh(first, "base64 -w0 /etc/pve/corosync.conf")?;
    let key = ctx.sh(first, "base64 -w0 /etc/corosync/authkey")?;
    let raise_version = "perl -pe 's/(?<=config_version: )[0-9]+/$&+1/e' /etc/pve/corosync.conf >/etc/pve/corosync.conf.new \
                 && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf";
    ctx.sh(first, raise_version)?;
    // Reproduce what Proxmox VE does during a join: link root's keys to /etc/pve, delete the database, and start
    // corosync and pmxcfs.
    ctx.sh(
        last_node,
        &format!(
            "systemctl stop pve-cluster; rm -f /var/lib/pve-cluster/config.db*; mkdir -p /etc/corosync; \
             ln -sf /etc/pve/priv/authorized_keys /root/.ssh/authorized_keys; rm -f /root/.ssh/authorized_keys2; \
             echo {key} | base64 -d >/etc/corosync/authkey; chmod 0400 /etc/corosync/authkey; \
             echo {older_conf} | base64 -d >/etc/corosync/corosync.conf; systemctl start corosync pve-cluster; \
             pkill sshd-session; true"
        ),
    )?;
    // corosync exits shortly after it sees the config version of the other members.
    ctx.wait_until(last_node, "systemctl is-active corosync | grep -x failed")?;
    regain_access(ctx, "hangs-unreachable", last_node, all_nodes)?;
    ensure_reported(&diagnose(ctx, "hangs", all_nodes)?, &["pve4 [older-configuration]", "safe to apply"])?;
    apply(ctx, "hangs", all_nodes)?;
    ctx.sh(first, "openssl verify -CAfile /etc/pve/pve-root-ca.pem /etc/pve/nodes/pve4/pve-ssl.pem").map(drop)
}

/// Reproduces `18-separate-node`: a node was separated by hand as the manual describes, but is still in the node list.
fn separated(ctx: &ScenarioContext<'_>, all_nodes: &[Node]) -> Result<()> {
    ctx.sh(
        all_nodes[3],
        "systemctl stop pve-cluster corosync; pmxcfs -l; rm /etc/pve/corosync.conf; rm -r /etc/corosync/*; \
         killall pmxcfs; true",
    )?;
    ctx.wait_until(all_nodes[3], "! pgrep -x pmxcfs")?;
    ctx.sh(all_nodes[3], "systemctl start pve-cluster; rm -f /var/lib/corosync/*")?;
    await_members(ctx, all_nodes[0], 3)?;
    let diagnosis = diagnose(ctx, "separated", all_nodes)?;
    take_step(ctx, &diagnosis, "pve4 [half-member]", " sddc.pve.rejoin -e pve_rejoin=pve4")?;
    ctx.await_healthy(all_nodes)?;
    println!("  separated by hand: rejoined with the printed command");
    Ok(())
}

/// Reproduces `19-rejoin-same-name`: a node was reinstalled under the same name.
fn reinstalled(ctx: &ScenarioContext<'_>, all_nodes: &[Node]) -> Result<()> {
    ctx.lab.reset(&all_nodes[3..])?;
    await_members(ctx, all_nodes[0], 3)?;
    let diagnosis = diagnose(ctx, "again", all_nodes)?;
    ensure_reported(&diagnosis, &["pve4 [half-member]"])?;
    let run = ctx.play("recover.yml", "apply-again").args(["-e", "pve_recover=apply"]).run()?;
    ensure!(!run.is_success, "a former member was mistaken for a node that never came up");
    take_step(ctx, &run, "pve4 [half-member]", " sddc.pve.reinstate -e pve_reinstate=pve4")?;
    ctx.lab.reset(&all_nodes[3..])?;
    ctx.play("rejoin.yml", "rejoin-reinstalled").args(["-e", "pve_rejoin=pve4"]).succeed()?;
    ctx.await_healthy(all_nodes)?;
    println!("  reinstalled: joined with the printed command");
    Ok(())
}

/// Reproduces `15-no-quorum`: the other members are permanently lost, which only the administrator can know.
fn last_member(ctx: &ScenarioContext<'_>, all_nodes: &[Node]) -> Result<()> {
    let first = all_nodes[0];
    for node in &all_nodes[1..] {
        ctx.lab.kill(*node)?;
    }
    await_members(ctx, first, 1)?;
    let diagnosis = ctx.play("recover.yml", "alone").run()?;
    ensure_reported(&diagnosis, &["[no-quorum]", "pve4 [unreachable]"])?;
    let command = " sddc.pve.recover -e pve_recover=apply -e pve_gone=pve2,pve3,pve4";
    take_step(ctx, &diagnosis, "cluster [no-quorum]", command)?;
    ctx.wait_until(first, IS_WRITABLE)?;
    ctx.await_healthy(&all_nodes[..1])?;
    println!("  last remaining member: {command}");
    // Reset the lost nodes, because with their old configuration they would form a cluster of their own.
    ctx.lab.reset(&all_nodes[1..])?;
    ctx.sh(all_nodes[1], "echo key >/etc/corosync/authkey")?;
    take_step(
        ctx,
        &diagnose(ctx, "leftovers", all_nodes)?,
        "pve2 [remnants]",
        " sddc.pve.rejoin -e pve_rejoin=pve2",
    )?;
    ctx.await_healthy(all_nodes)
}
