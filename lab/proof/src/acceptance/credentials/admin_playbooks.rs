//! Tests the playbooks that an administrator runs by hand to manage tokens and to read the audit logs, including their
//! error messages.

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::lab::Node;

const LIST_TOKEN_KEYS: &str = "grep -o 'sddc-pve-token-[a-z0-9]*' /etc/pve/priv/authorized_keys | sort; true";
const AUDIT_LOG: &str = "/var/log/pve-cluster-audit.jsonl";

/// Runs token.yml and audit.yml against a cluster.
pub fn playbooks(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    tokens(ctx, nodes[0])?;
    // This node's audit log has several entries: it created the cluster, admitted nodes and issued tokens.
    audit_logs(ctx, nodes[0])
}

fn tokens(ctx: &ScenarioContext<'_>, member: Node) -> Result<()> {
    let play = |label: &str, args: &[&str]| -> Result<Run> {
        let args: Vec<&str> = args.iter().flat_map(|arg| ["-e", arg]).collect();
        ctx.play("token.yml", label).args(args).run()
    };
    let succeed = |label: &str, args: &[&str]| -> Result<Run> {
        let run = play(label, args)?;
        ensure!(run.is_success, "{label} failed: {}", run.messages());
        Ok(run)
    };
    let issue_run = succeed("issue", &["pve_token=issue", "pve_token_node=pve9", "pve_token_ttl=600"])?;
    let first_token_id = issued_token_id(&issue_run)?;
    ensure!(
        ctx.sh(member, LIST_TOKEN_KEYS)?.contains(&first_token_id),
        "token {first_token_id} is missing from authorized_keys"
    );
    let listing = succeed("list", &[])?;
    ensure!(
        listing.output.contains(&first_token_id) && !listing.output.contains("proxmox."),
        "the list omits the token or reveals its secret"
    );

    // The reason for a failure must be shown even though task results are hidden.
    for (label, args, fragment) in [
        ("rotate-another", &["pve_token=rotate", "pve_token_id=k3x9mqp2ab"][..], "k3x9mqp2ab"),
        ("too-long", &["pve_token=issue", "pve_token_ttl=604801"], "60 to 604800"),
        ("other-cluster", &["pve_token=issue", "cluster_name=prod"], "not \"prod\""),
        ("no-id", &["pve_token=revoke"], "pve_token_id"),
    ] {
        let run = play(label, args)?;
        ensure!(
            !run.is_success && run.messages().contains(fragment),
            "{label} did not fail with the expected message: {}",
            run.messages()
        );
    }
    let before = ctx.sh(member, LIST_TOKEN_KEYS)?;
    let new_token_id = issued_token_id(&succeed(
        "rotate",
        &["pve_token=rotate", &format!("pve_token_id={first_token_id}")],
    )?)?;
    let after = ctx.sh(member, LIST_TOKEN_KEYS)?;
    ensure!(
        after.contains(&new_token_id) && !after.contains(&first_token_id),
        "the token was not rotated: the keys were {before} and are now {after}"
    );
    succeed("revoke", &["pve_token=revoke", &format!("pve_token_id={new_token_id}")])?;
    ensure_eq("keys after the last token was revoked", &String::new(), &ctx.sh(member, LIST_TOKEN_KEYS)?)?;
    let pruned = succeed("prune", &["pve_token=prune"])?;
    ensure_eq("changes when there is nothing to prune", &Vec::<String>::new(), &pruned.changed)
}

/// Returns the ID of the token that a run printed.
pub fn issued_token_id(run: &Run) -> Result<String> {
    let id = run.output.split("proxmox.").nth(1).and_then(|rest| rest.split('.').next());
    id.map(str::to_owned).with_context(|| format!("the output contains no token: {}", run.output))
}

fn audit_logs(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let play = |label: &str| ctx.play("audit.yml", label).run();
    let intact = play("intact")?;
    ensure!(intact.is_success, "an intact audit log fails verification: {}", intact.messages());
    for fragment in ["create", "join", "issue_token", "revoke_token", "pve3"] {
        ensure!(intact.output.contains(fragment), "the table does not show {fragment}");
    }
    // Append a forged line, then modify an existing entry.
    for (label, edit) in [
        ("foreign", format!("echo '{{\"previous\":\"x\"}}' >>{AUDIT_LOG}")),
        ("changed", format!("sed -i '1s/\"result\":\"[a-z_]*\"/\"result\":\"refused\"/' {AUDIT_LOG}")),
    ] {
        ctx.sh(node, &format!("cp -p {AUDIT_LOG} /root/trail"))?;
        ctx.sh(node, &edit)?;
        let run = play(label)?;
        ctx.sh(node, &format!("cp -p /root/trail {AUDIT_LOG}"))?;
        let failed_nodes: Vec<&String> = run.failed.keys().collect();
        ensure_eq("nodes whose audit log fails verification", &vec![&node.name()], &failed_nodes)
            .context(label)?;
        ensure!(run.output.contains("does not follow"), "{label}: {}", run.output);
    }
    let restored = play("again")?;
    ensure!(restored.is_success, "the restored audit log fails verification: {}", restored.messages());
    Ok(())
}
