//! Runs the four modules in plays of many shapes. However a play is arranged, it must end with one cluster or with no
//! change. `table.rs` lists the shapes, `files.rs` writes their plays and inventories, and `outcome.rs` verifies the result.

mod files;
mod outcome;
mod table;

use anyhow::{Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{PASSWORD, ScenarioContext};
use crate::acceptance::play::Play;
use crate::acceptance::quorum::qdevice;
use crate::lab::Node;
use table::{Row, Series, Shape};

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "shapes",
        description: "the README's play ends with one cluster or no change, with any strategy, serial, limit and order",
        run: |ctx| run(ctx, table::EACH_HOST),
    },
    Scenario {
        name: "shapes-once",
        description: "the play of 1.3.0 ends with one cluster or no change, with and without run_once",
        run: |ctx| run(ctx, table::ALL_NODES_FIRST),
    },
    Scenario {
        name: "shapes-roles",
        description: "the four modules work with the idioms of existing roles, and from library/",
        run: |ctx| run(ctx, table::ROLES),
    },
];

const NODE_COUNT: u8 = 4;
const MODULES: &str = "pve_preflight,pve_cluster_create,pve_cluster_join,pve_cluster_validate";
/// The account of the rows that use `become`.
const SUDO_USER: &str = "ops";

/// Runs every series, or those with a row that `SDDC_PVE_ROWS` lists. A failed row ends only its own series.
fn run(ctx: &ScenarioContext<'_>, table: &[Series]) -> Result<()> {
    let selection = std::env::var("SDDC_PVE_ROWS").ok();
    let is_selected =
        |row: &Row| selection.as_ref().is_none_or(|names| names.split(',').any(|name| name == row.name));
    let selected: Vec<&Series> = table.iter().filter(|series| series.iter().any(is_selected)).collect();
    ensure!(!selected.is_empty(), "SDDC_PVE_ROWS names no row of this scenario");
    let nodes = ctx.fresh(NODE_COUNT)?;
    let mut failures = Vec::new();
    for series in selected {
        reinstall_members(ctx, &nodes)?;
        for row in *series {
            if let Err(error) = run_row(ctx, &nodes, row) {
                println!("  {} FAILED: {error:#}", row.name);
                failures.push(row.name);
                break;
            }
            println!("  {}", row.name);
        }
    }
    ensure!(failures.is_empty(), "these rows failed: {}", failures.join(", "));
    Ok(())
}

fn reinstall_members(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let members = outcome::members(ctx, nodes)?;
    if !members.is_empty() {
        ctx.lab.reset(&members)?;
        ctx.lab.set_delays(false)?;
    }
    Ok(())
}

fn run_row(ctx: &ScenarioContext<'_>, nodes: &[Node], row: &Row) -> Result<()> {
    let playbook = files::write_playbook(ctx, row)?;
    let mut play = Play::new(ctx.project, &playbook, playbook.with_extension("log"))
        .inventory(files::write_inventory(ctx, row)?);
    for shape in row.shape {
        match shape {
            Shape::Argument(argument) => play = play.args([*argument]),
            Shape::Become => create_sudo_user(ctx, nodes)?,
            Shape::QuorumDevice => add_quorum_device(ctx, nodes)?,
            Shape::Library => {
                write_library(ctx)?;
                play = play.env("ANSIBLE_COLLECTIONS_PATH", "/nonexistent");
            }
            _ => {}
        }
    }
    outcome::verify(ctx, nodes, &row.outcome, || play.run())
}

fn create_sudo_user(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let script = format!(
        "set -e; u={SUDO_USER}; id $u && exit; useradd -m -p \"$(openssl passwd -6 '{PASSWORD}')\" $u; \
         install -d -m 0700 -o $u /home/$u/.ssh; install -m 0600 -o $u /root/.ssh/authorized_keys /home/$u/.ssh; \
         echo \"$u ALL=(ALL:ALL) ALL\" >/etc/sudoers.d/$u"
    );
    nodes.iter().try_for_each(|node| ctx.sh(*node, &script).map(drop))
}

fn add_quorum_device(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let pair = &nodes[..2];
    let inventory = qdevice::inventory(ctx, "with-qnetd", "qnetd", pair, nodes[3])?;
    ctx.play("qdevice.yml", "add-device").inventory(inventory).args(["-e", "cluster_name=prod"]).succeed()?;
    qdevice::await_voting(ctx, pair)
}

/// Copies the modules next to the playbooks.
fn write_library(ctx: &ScenarioContext<'_>) -> Result<()> {
    let library = ctx.dir().join("library");
    if !library.exists() {
        let variables = serde_json::json!({"pve_modules": MODULES, "pve_library": library});
        Play::new(ctx.project, "sddc.pve.library", ctx.dir().join("write-library.log"))
            .args(["-e", &variables.to_string()])
            .succeed()?;
    }
    Ok(())
}
