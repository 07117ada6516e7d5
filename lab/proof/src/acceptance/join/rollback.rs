//! Tests joins that fail at the worst moment: corosync does not start after the node has already discarded its
//! standalone state. Afterwards both the node and the cluster must be restored byte for byte, so that the next join
//! method can be tried.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::acceptance::context::{PASSWORD, QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::independent_check;
use crate::lab::Node;

/// One method for each way in which the joining node is changed: by our own steps, by `pvecm add` over the API, and by
/// `pvecm add` over SSH. All three also put a credential on the member, which must be removed again. The unit tests of
/// the join cover the rollback of every method.
const METHODS: [&str; 3] = ["token", "auto", "ssh"];
/// Prints what a join touches outside /etc and /root/.ssh, which the node's file listing already covers: the pmxcfs
/// database (except the copies in backup/, which are Proxmox VE's own records), corosync's state, the root password,
/// and credentials.
const PRINT_NODE_STATE: &str = "cd /var/lib; find pve-cluster corosync -path pve-cluster/backup -prune -o -type f -print0 | sort -z | \
                    xargs -0 -r sha256sum; grep ^root: /etc/shadow | sha256sum; find sddc-pve/snapshots /run/sddc-pve ! -type d ! -name '*.lock' 2>/dev/null | sort";

/// Prints what a join could leave behind in the cluster. The registry's directories are excluded: they remain once a
/// token has been issued, and nonces expire.
const PRINT_CLUSTER_STATE: &str = "cat /etc/pve/priv/authorized_keys; ls /etc/pve/nodes; \
                      find /etc/pve/priv ! -path '/etc/pve/priv/sddc-pve*' | sort; find /etc/pve/priv/sddc-pve ! -type d 2>/dev/null | sort";

/// Tests each method in turn on the same two nodes.
pub fn joins(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(2)?;
    let (member, joiner) = (nodes[0], nodes[1]);
    let secrets = ctx.dir().join("secrets.yml");
    fs::write(&secrets, format!("pve_join_password: \"{PASSWORD}\"\n"))?;
    let join = |label: &str, method: &str| -> Result<Run> {
        let args = [
            "-e".to_owned(),
            format!("pve_join_method={method}"),
            "-e".to_owned(),
            format!("@{}", secrets.display()),
        ];
        ctx.play("site.yml", label).args(args).args(QUICK_ARGS).run()
    };
    failed_creation(ctx, joiner)?;

    ctx.sh(joiner, "chmod 0644 /usr/sbin/corosync")?;
    // This run prepares both nodes, which is not part of a join, and creates the cluster.
    let prepared = join("prepare", "brokered")?;
    ensure!(!prepared.is_success, "pve2 joined without corosync");
    for method in METHODS {
        let context = || format!("method {method}");
        let (before, node_state) = (ctx.baseline(&[joiner])?, ctx.sh(joiner, PRINT_NODE_STATE)?);
        let cluster_state = ctx.sh(member, PRINT_CLUSTER_STATE)?;
        let run = join(method, method)?;
        ensure!(!run.is_success, "method {method} joined without corosync");
        ensure!(
            run.messages().contains("corosync"),
            "method {method} does not report the cause: {}",
            run.messages()
        );
        ctx.ensure_unchanged(&before).with_context(context)?;
        ensure_eq(
            "pmxcfs database, corosync state and root password",
            &node_state,
            &ctx.sh(joiner, PRINT_NODE_STATE)?,
        )
        .with_context(context)?;
        independent_check::await_healthy(&ctx.lab, &nodes[..1], 2).with_context(context)?;
        let conf = ctx.sh(member, "cat /etc/pve/corosync.conf")?;
        ensure!(!conf.contains("pve2"), "method {method}: pve2 is still in the node list: {conf}");
        let after = ctx.sh(member, PRINT_CLUSTER_STATE)?;
        ensure_eq("keys and files of the cluster", &cluster_state, &after).with_context(context)?;
        println!("  {method}: rolled back after {:.1} s", run.elapsed.as_secs_f64());
    }
    ctx.sh(joiner, "chmod 0755 /usr/sbin/corosync")?;
    ctx.site("join", &[])?;
    ctx.await_healthy(&nodes)
}

/// Verifies that a failed cluster creation is rolled back as well.
fn failed_creation(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.sh(node, "chmod 0644 /usr/sbin/corosync")?;
    let (before, node_state) = (ctx.baseline(&[node])?, ctx.sh(node, PRINT_NODE_STATE)?);
    let run =
        ctx.task("create", node, "pve_cluster_create", &json!({ "cluster_name": "sddc-cluster" }), &[])?;
    ensure!(!run.is_success, "a cluster was created without corosync");
    ctx.ensure_unchanged_except(&before, &["/etc/logrotate.d/sddc-pve"])?;
    // /etc/pve was written to and cleaned up again, so its database file differs. The file listing has already shown
    // that the content is the same.
    let without_database = |text: &str| {
        text.lines().filter(|line| !line.contains("config.db")).map(str::to_owned).collect::<Vec<_>>()
    };
    ensure_eq(
        "corosync state and root password",
        &without_database(&node_state),
        &without_database(&ctx.sh(node, PRINT_NODE_STATE)?),
    )?;
    ctx.sh(node, "chmod 0755 /usr/sbin/corosync")?;
    println!("  create: rolled back after {:.1} s", run.elapsed.as_secs_f64());
    Ok(())
}
