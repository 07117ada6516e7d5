//! Tests concurrent joins: user-written plays in which all nodes join at the same time (Ansible's default for any
//! task), and nodes that join concurrently without a play.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::acceptance::Scenario;
use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_eq};
use crate::acceptance::credentials::issue_token;
use crate::acceptance::play::{Play, Run};
use crate::independent_check;
use crate::lab::Node;
use crate::quorum_watch::{FAST_INTERVAL, start, stop_and_verify};

/// The scenarios for concurrent joins.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "together",
        description: "the README's play forms a nine-node cluster from a role's library/ without losing quorum",
        run: nine_from_a_library,
    },
    Scenario {
        name: "together-methods",
        description: "concurrent joins are serialised with every method, and with a mix of methods",
        run: every_method,
    },
    Scenario {
        name: "together-tokens",
        description: "the documented play joins without a password, and nodes can use their tokens at the same time",
        run: tokens,
    },
    Scenario {
        name: "together-exited",
        description: "if corosync exits during a join, the cause is reported and the node is removed from the node list; the \
             same play then joins the node",
        run: corosync_exits,
    },
];

const README_PLAYBOOK: &str = "molecule/modules/converge.yml";
/// The README's play uses both links of the lab's inventory.
const README_LINKS: u8 = 2;
const METHODS_PLAYBOOK: &str = "lab/proof/together/methods.yml";
const MODULES: &str = "pve_preflight,pve_cluster_create,pve_cluster_join,pve_cluster_validate";
const DROP_IN_PATH: &str = "/etc/systemd/system/corosync.service.d/old.conf";
/// A drop-in that starts corosync with an outdated config version. corosync compares versions when it leaves its first
/// membership (exec/cmap.c, `cmap_sync_activate`), so the node is isolated at first.
const OUTDATED_DROP_IN: &str = r#"[Service]
ExecStartPre=sed -i s/config_version:.*/config_version:1/ /etc/corosync/corosync.conf
ExecStartPre=iptables -w -I INPUT -p udp --dport 5405:5412 -j DROP
ExecStartPost=sh -c 'until corosync-quorumtool -s | grep -q "^Nodes: *1"; do sleep 0.1; done'
ExecStartPost=iptables -w -D INPUT -p udp --dport 5405:5412 -j DROP
"#;

fn play<'a>(ctx: &ScenarioContext<'a>, playbook: impl AsRef<Path>, label: &str) -> Play<'a> {
    let log = ctx.dir().join(format!("{label}.log"));
    Play::new(ctx.project, playbook.as_ref(), log)
        .args(["-e".to_owned(), format!("root_password={PASSWORD}")])
}

/// Verifies that the nodes form one cluster with this number of links, and that no join lock or credential is left behind.
fn ensure_formed(ctx: &ScenarioContext<'_>, nodes: &[Node], links: u8) -> Result<()> {
    independent_check::await_healthy(&ctx.lab, nodes, links)?;
    let list_leftovers =
        "cat /etc/pve/user.cfg /etc/pve/priv/authorized_keys | grep -e sddc-pve-join -e sddc-pve-token; true";
    ensure_eq("leftover join locks and tokens", &String::new(), &ctx.sh(nodes[0], list_leftovers)?)
}

fn ensure_no_changes(run: &Run) -> Result<()> {
    ensure_eq("changes in the second run", &Vec::<String>::new(), &run.changed)
}

fn nine_from_a_library(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(9)?;
    let role = ctx.dir().join("roles/mine");
    let library =
        [format!("pve_modules={MODULES}"), format!("pve_library={}", role.join("library").display())];
    play(ctx, "sddc.pve.library", "library").args(["-e", &library[0], "-e", &library[1]]).succeed()?;
    let text = fs::read_to_string(ctx.project.path(README_PLAYBOOK))?.replace("sddc.pve.", "");
    let (header, tasks) = text.split_once("  tasks:\n").context("the play has no tasks")?;
    fs::create_dir_all(role.join("tasks"))?;
    fs::write(role.join("tasks/main.yml"), tasks)?;
    let playbook = ctx.dir().join("site.yml");
    fs::write(&playbook, format!("{header}  roles: [mine]\n"))?;
    let run = |label| {
        let play = play(ctx, &playbook, label).env("ANSIBLE_COLLECTIONS_PATH", "/nonexistent");
        play.args(["--forks", "9"]).succeed()
    };
    start(&ctx.lab, &nodes[..1], FAST_INTERVAL)?;
    run("first")?;
    ensure_formed(ctx, &nodes, README_LINKS)?;
    stop_and_verify(&ctx.lab, &nodes[..1])?;
    ensure_no_changes(&run("again")?)
}

fn every_method(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let mixed = json!({ "method": "api", "methods": { "pve2": "token", "pve4": "ssh", "pve5": "ticket" } });
    // Tickets are not tested on their own, because a ticket is used like a password.
    let single_methods =
        ["brokered", "api", "expect", "ssh"].map(|method| (method, 3, json!({ "method": method })));
    for (label, count, variables) in single_methods.into_iter().chain([("mixed", 5, mixed)]) {
        let nodes = ctx.fresh(count)?;
        play(ctx, METHODS_PLAYBOOK, label).args(["-e".to_owned(), variables.to_string()]).succeed()?;
        ensure_formed(ctx, &nodes, 1).with_context(|| label)?;
    }
    Ok(())
}

fn tokens(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let members = ctx.fresh(3)?;
    members.iter().try_for_each(|node| ctx.sh(*node, "passwd --lock root").map(drop))?;
    let before = ctx.baseline(&members)?;
    play(ctx, README_PLAYBOOK, "check").args(["--check"]).succeed()?;
    ctx.ensure_unchanged_except(&before, &["/root/.ansible"])?;
    play(ctx, README_PLAYBOOK, "first").succeed()?;
    ensure_formed(ctx, &members, README_LINKS)?;
    ensure_no_changes(&play(ctx, README_PLAYBOOK, "again").succeed()?)?;

    // Adding four votes at the same time would cost the three members their quorum. Each token lists a different member
    // first.
    ctx.lab.up(7)?;
    let nodes = Node::first(7);
    let mut programs = Vec::new();
    for (node, member) in nodes[3..].iter().zip(members.iter().cycle()) {
        let token = issue_token(ctx, *member, &node.name(), json!({ "cluster_name": "prod" }))?;
        ctx.sh(*node, &format!("umask 077; echo '{token}' >/root/join-token"))?;
        ctx.task(&format!("facts-{node}"), *node, "pve_cluster_info", &json!({}), &[])?;
        programs.push((*node, ctx.sh(*node, "find /root/.ansible -type f -name pve | head -1")?));
    }
    start(&ctx.lab, &members, FAST_INTERVAL)?;
    std::thread::scope(|threads| {
        let join = |(node, program): &(Node, String)| {
            let command = format!("{} pve_cluster_join --token-file /root/join-token", program.trim());
            ctx.sh(*node, &command).map(drop)
        };
        let joins: Vec<_> = programs.iter().map(|program| threads.spawn(move || join(program))).collect();
        joins
            .into_iter()
            .try_for_each(|join| join.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })?;
    ensure_formed(ctx, &nodes, README_LINKS)?;
    stop_and_verify(&ctx.lab, &members).map(drop)
}

/// Gives pve3 a corosync.conf that is older than the cluster's, as happens when someone runs `pvecm add` at the same
/// time.
fn corosync_exits(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    // `expect` runs the same steps as `api`.
    for method in ["api", "token", "ssh"] {
        let nodes = Node::first(3);
        let run = |label: &str, limit: &str| {
            let args = ["-e".to_owned(), format!("method={method}"), format!("--limit={limit}")];
            play(ctx, METHODS_PLAYBOOK, &format!("{method}-{label}"))
                .args(args)
                .args(["--skip-tags=validate"])
                .run()
        };
        let join_with_outdated_config = || {
            ctx.fresh(3)?;
            ensure!(run("two", "pve1,pve2")?.is_success, "{method}: two nodes did not form a cluster");
            ctx.sh(nodes[2], &format!("mkdir -p $(dirname {DROP_IN_PATH})"))?;
            ctx.lab.write(nodes[2], DROP_IN_PATH, OUTDATED_DROP_IN)?;
            ctx.sh(nodes[2], "systemctl daemon-reload")?;
            run("exits", "pve1,pve3")
        };
        // Occasionally corosync accepts the old version and the node joins, so try several times.
        let mut attempts = (0..4).map(|_| join_with_outdated_config());
        let failed_run = attempts.find(|run| !run.as_ref().is_ok_and(|run| run.is_success));
        let messages = failed_run.with_context(|| format!("{method}: corosync never exited"))??.messages();
        for fragment in
            ["corosync has exited", "different than my config version", "all changes were rolled back"]
        {
            ensure!(
                messages.contains(fragment),
                "{method}: the failure message does not contain {fragment:?}: {messages}"
            );
        }
        let conf = ctx.sh(nodes[0], "cat /etc/pve/corosync.conf")?;
        ensure!(!conf.contains("pve3"), "{method}: pve3 is still in the node list: {conf}");
        // The credential of a failed join remains valid, and the play issues a new one, so revoke the old one.
        let list_token_ids = "grep -o 'sddc-pve-token-[a-z0-9]*' /etc/pve/priv/authorized_keys | cut -d- -f4";
        for id in ctx.sh(nodes[0], list_token_ids)?.lines() {
            let revoke =
                ["-e", "pve_token=revoke", "-e", &format!("pve_token_id={id}"), "-e", "cluster_name=prod"];
            ctx.play("token.yml", &format!("{method}-revoke")).args(revoke).succeed()?;
        }
        ctx.sh(nodes[2], &format!("rm {DROP_IN_PATH}; systemctl daemon-reload"))?;
        ensure!(run("joins", "pve1,pve3")?.is_success, "{method}: pve3 did not join afterwards");
        ensure_formed(ctx, &nodes, 1)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readme_contains_the_play_that_is_tested() {
        let read = |path: &str| {
            fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)).unwrap()
        };
        let block = format!("```yaml\n{}```\n", read(README_PLAYBOOK).trim_start_matches("---\n"));
        assert!(read("README.md").contains(&block));
    }
}
