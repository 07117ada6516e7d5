//! The use cases of release b4dcb61, each with the behaviour that its user relies on.

use anyhow::{Result, ensure};

use super::user_home::Home;
use super::{UseCase, c968fe2};
use crate::acceptance::context::ensure_eq;
use crate::lab::Node;

/// The cases in the order they run: those that change little come first, and removals last.
pub const USE_CASES: &[UseCase] = &[
    UseCase {
        name: "names only",
        description: "the second run after the upgrade changes nothing",
        run: names_only,
    },
    UseCase {
        name: "timer",
        description: "check.yml reports the cluster as healthy for the requested duration",
        run: timer,
    },
    UseCase {
        name: "two sites",
        description: "pve_group selects one of the clusters in an inventory",
        run: two_sites,
    },
    UseCase {
        name: "change request",
        description: "the modules produce the plans that their examples show",
        run: change_request,
    },
    UseCase {
        name: "image",
        description: "the old binary in an image accepts a token from the current release",
        run: c968fe2::image,
    },
    UseCase {
        name: "more nodes",
        description: "a new node joins with links specified by network",
        run: more_nodes,
    },
    UseCase { name: "maintenance", description: "a node enters and leaves maintenance", run: maintenance },
    UseCase {
        name: "shared storage",
        description: "a node leaves when the shared storage check is ignored",
        run: shared_storage,
    },
];

const HOSTS: &str = "hosts.ini";
const ALL_HOSTS: &str = "hosts.yml";

fn names_only(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    home.succeed("site", HOSTS, "sddc.pve.site", &[])?;
    let second_run = home.succeed("site-again", HOSTS, "sddc.pve.site", &[])?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}

fn timer(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    home.succeed("check", HOSTS, "sddc.pve.check", &["-e", "pve_check_stable_for=5"])?;
    home.succeed("audit", HOSTS, "sddc.pve.audit", &["-e", "pve_audit_count=20"])?;
    home.succeed("report", HOSTS, "sddc.pve.report", &["-e", "pve_report_file=report.html"])?;
    ensure!(
        home.text("report.html")?.contains("sddc-cluster"),
        "the report does not contain the cluster name"
    );
    Ok(())
}

fn two_sites(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    home.succeed("two-sites", "two-sites.ini", "sddc.pve.check", &["-e", "pve_group=site_a"]).map(drop)
}

fn change_request(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    home.succeed("change-request", HOSTS, "plan.yml", &[]).map(drop)
}

fn more_nodes(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    home.succeed("more-nodes", ALL_HOSTS, "sddc.pve.site", &[])?;
    home.ctx.await_healthy(nodes)
}

fn maintenance(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let args = ["-e", "pve_maintenance=pve2"];
    home.succeed("maintenance", ALL_HOSTS, "sddc.pve.maintenance", &args)?;
    let end_args = [&args[..], &["-e", "pve_maintenance_state=absent"]].concat();
    home.succeed("back", ALL_HOSTS, "sddc.pve.maintenance", &end_args)?;
    home.ctx.await_healthy(nodes)
}

fn shared_storage(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    c968fe2::add_shared_storage(home, nodes[0])?;
    let args = ["-e", "pve_remove=pve4", "-e", "{pve_leave_ignore: [shared-storages]}"];
    home.succeed("shared-storage", ALL_HOSTS, "sddc.pve.remove", &args)?;
    home.ctx.await_healthy(&nodes[..3])
}
