//! Scenario for node names in playbook arguments. Both the inventory name and the cluster name are accepted,
//! case-insensitively. An unknown name is reported together with the known names, and a playbook whose group is empty
//! fails and mentions the group variable.

use anyhow::{Context, Result, bail, ensure};

use super::controller::{Controller, output_tail};
use super::forms::with_lab_addresses;
use super::members::assert_members;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::lab::Node;
use xtask::tree;

/// An inventory that lists the hosts by FQDN.
const INVENTORY: &str = "\
proxmox_nodes:
  hosts:
    pve1.home.example: {ansible_host: @1}
    pve2.home.example: {ansible_host: @2}
    pve3.home.example: {ansible_host: @3}
  vars: {ansible_user: root, cluster_name: homelab}
";
/// The same hosts in a group that the playbooks do not use by default.
const OTHER_GROUP: &str = "[proxmox]\npve1\npve2\npve3\n";
const HOSTS: &str = "hosts.yml";
/// The cluster name and the inventory name of the last node, with different capitalisation.
const SPELLINGS: [&str; 2] = ["PVE3", "Pve3.Home.Example"];

/// Runs all cases on one three-node cluster.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let mut failures = Vec::new();
    let mut record = |description: &str, outcome: Result<()>| match outcome {
        Ok(()) => println!("  {description}: ok"),
        Err(error) => {
            println!("  {description}: FAILED");
            failures.push(format!("{description}: {error:#}"));
        }
    };
    let nodes = ctx.fresh(3)?;
    let controller = Controller::new(ctx, &nodes, "names")?;
    controller.write(HOSTS, &with_lab_addresses(INVENTORY))?;
    for playbook in playbooks(ctx)? {
        record(
            &format!("{playbook} with an empty group"),
            assert_reports_empty_group(&controller, &playbook),
        );
    }
    controller.succeed("site.yml", "form", HOSTS, &["-e", "pve_primary=pve2"])?;
    record("pve_primary=pve2", assert_created_by(ctx, nodes[1]));

    for (playbook, variable) in [("remove.yml", "pve_remove"), ("rejoin.yml", "pve_rejoin")] {
        record(
            &format!("{playbook} with an unknown name"),
            assert_reports_unknown_name(ctx, &controller, &nodes, playbook, variable),
        );
        for name in SPELLINGS {
            record(
                &format!("{playbook} --check with {name}"),
                assert_predicts_change(&controller, playbook, &format!("{variable}={name}")),
            );
        }
    }
    for name in SPELLINGS {
        record(&format!("a token for {name}"), assert_token_is_for_pve3(&controller, name));
    }
    record("token.yml on pve2", list_tokens_on(&controller, "pve2"));
    let reset_args = ["--limit", "pve2.home.example", "-e", "pve_reset_confirm=homelab"];
    let real_runs: [(&str, &[&str], &[Node]); 4] = [
        ("rejoin.yml", &["-e", "pve_rejoin=pve3.home.example"], &nodes),
        ("reset.yml", &reset_args, &[nodes[0], nodes[2]]),
        ("site.yml", &[], &nodes),
        ("remove.yml", &["-e", "pve_remove=PVE3.home.example"], &nodes[..2]),
    ];
    for (playbook, args, members) in real_runs {
        record(
            &format!("{playbook} {}", args.join(" ")),
            assert_members_after(ctx, &controller, playbook, args, members),
        );
    }
    if !failures.is_empty() {
        bail!("{}", failures.join("\n\n"));
    }
    Ok(())
}

fn playbooks(ctx: &ScenarioContext<'_>) -> Result<Vec<String>> {
    let files = tree::list(&ctx.project.path("playbooks"))?;
    let top_level = files.iter().filter(|file| file.parent().is_some_and(|dir| dir.ends_with("playbooks")));
    let names = top_level.filter_map(|file| file.file_name()?.to_str().map(str::to_owned));
    let controller_only = ["inventory.yml", "lab.yml", "library.yml", "scenario.yml"];
    Ok(names.filter(|name| name.ends_with(".yml") && !controller_only.contains(&name.as_str())).collect())
}

fn assert_reports_empty_group(controller: &Controller<'_, '_>, playbook: &str) -> Result<()> {
    controller.write("other-group.ini", OTHER_GROUP)?;
    let run = controller.play(playbook, &format!("empty-{playbook}"), "other-group.ini").run()?;
    ensure!(!run.is_success, "the playbook succeeded without doing anything");
    ensure!(
        run.output.contains("pve_group"),
        "the output does not mention pve_group:\n{}",
        output_tail(&run)
    );
    Ok(())
}

/// Verifies that the node created the cluster, which means that it has node ID 1.
fn assert_created_by(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let print_first_node =
        "awk '$1 == \"name:\" {name = $2} $1 == \"nodeid:\" && $2 == 1 {print name}' /etc/pve/corosync.conf";
    ensure_eq("node with ID 1", &node.name(), &ctx.sh(node, print_first_node)?.trim().to_owned())
}

fn assert_reports_unknown_name(
    ctx: &ScenarioContext<'_>,
    controller: &Controller<'_, '_>,
    nodes: &[Node],
    playbook: &str,
    variable: &str,
) -> Result<()> {
    let before = ctx.baseline(nodes)?;
    let args = ["-e".to_owned(), format!("{variable}=pve9")];
    let run = controller.play(playbook, &format!("{variable}-unknown"), HOSTS).args(args).run()?;
    // A removal is idempotent, so it only notes that there is no such node, and validates the cluster.
    let is_idempotent = playbook == "remove.yml";
    ctx.ensure_unchanged_except(&before, if is_idempotent { &["/etc/pve/priv/sddc-pve-seen"] } else { &[] })?;
    ensure_eq("success", &is_idempotent, &run.is_success)?;
    let note = run.output.lines().find(|line| line.contains("there is no node")).unwrap_or_default();
    let output = if is_idempotent { note.to_owned() } else { run.messages() };
    for name in ["pve9", "pve1", "pve2", "pve3"] {
        ensure!(output.contains(name), "the message does not mention {name}: {output}");
    }
    Ok(())
}

fn assert_predicts_change(controller: &Controller<'_, '_>, playbook: &str, argument: &str) -> Result<()> {
    let label = format!("check-{}", argument.replace('=', "-"));
    let run = controller.succeed(playbook, &label, HOSTS, &["--check", "--diff", "-e", argument])?;
    ensure!(!run.changed.is_empty(), "check mode does not predict a change");
    Ok(())
}

fn assert_token_is_for_pve3(controller: &Controller<'_, '_>, name: &str) -> Result<()> {
    let node_arg = format!("pve_token_node={name}");
    let issued = controller.succeed(
        "token.yml",
        &format!("token-{name}"),
        HOSTS,
        &["-e", "pve_token=issue", "-e", &node_arg],
    )?;
    let id = issued
        .output
        .split("proxmox.")
        .nth(1)
        .and_then(|rest| rest.split('.').next())
        .context("the output does not contain a token")?;
    let bound_nodes = bound_to(&issued);
    let id_arg = format!("pve_token_id={id}");
    controller.succeed("token.yml", "revoke", HOSTS, &["-e", "pve_token=revoke", "-e", &id_arg])?;
    ensure!(
        bound_nodes.iter().any(|node| node.eq_ignore_ascii_case("pve3")),
        "the token is for {bound_nodes:?}, not for pve3"
    );
    Ok(())
}

/// Returns the nodes to which the listed tokens are bound.
fn bound_to(run: &Run) -> Vec<&str> {
    run.output.split("\"node\": \"").skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

fn list_tokens_on(controller: &Controller<'_, '_>, member: &str) -> Result<()> {
    let member_arg = format!("pve_token_member={member}");
    let run = controller.succeed("token.yml", "list", HOSTS, &["-e", &member_arg])?;
    ensure!(run.output.contains("ok: ["), "no member was queried:\n{}", run.output);
    Ok(())
}

/// Runs a playbook and verifies that the cluster then consists of the given members.
fn assert_members_after(
    ctx: &ScenarioContext<'_>,
    controller: &Controller<'_, '_>,
    playbook: &str,
    args: &[&str],
    members: &[Node],
) -> Result<()> {
    let run = controller.succeed(playbook, &format!("real-{playbook}"), HOSTS, args)?;
    ensure!(!run.changed.is_empty(), "the playbook did not change anything");
    assert_members(ctx, members, 1)
}
