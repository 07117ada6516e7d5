//! Scenario for remove.yml with a working node that has guests. The emulator does not run replication jobs, so the new
//! replicas are left to the unit tests.

use anyhow::{Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed};
use crate::acceptance::maintenance::update::start_guests;
use crate::acceptance::quorum::qdevice::{await_voting, inventory};

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "retire",
    description: "remove.yml moves all guests off a node, leaves no reference to it, and gives the remaining pair a quorum device",
    run: retire,
}];

/// Gives pve3 a running VM, a stopped HA guest and a template, and names it in a storage, a job and a rule.
const STAGE: &str = r"cd /etc/pve
    for id in 102 103 104; do printf 'memory: 64\nscsi0: shared:%s/a.qcow2\n' $id >qemu-server/$id.conf; done
    echo 'template: 1' >>qemu-server/104.conf
    qm start 102
    ha-manager add vm:103 --state stopped
    ha-manager rules add node-affinity home --resources ct:101 --nodes pve3
    printf '\ndir: some\n\tpath /var/tmp\n\tnodes pve1,pve3\n' >>storage.cfg
    printf 'local: 100-0\n\tdisable\n\ttarget pve3\n\tsource pve2\n' >replication.cfg";
const LIST_REFERENCES: &str =
    "cd /etc/pve; grep -l pve3 storage.cfg replication.cfg ha/rules.cfg ha/manager_status; true";

fn retire(ctx: &ScenarioContext<'_>) -> Result<()> {
    let hosts = ctx.fresh(4)?;
    let (nodes, qnetd) = (&hosts[..3], hosts[3]);
    let listed = inventory(ctx, "three", "qnetd", nodes, qnetd)?;
    ctx.play("site.yml", "form").inventory(listed.clone()).succeed()?;
    start_guests(ctx, nodes)?;
    ctx.sh(nodes[2], STAGE)?;
    ctx.wait_until(nodes[0], "ha-manager status | grep -q 'vm:103 (pve3, stopped)'")?;
    let remove = |label| {
        ctx.play("remove.yml", label).inventory(listed.clone()).args([
            "-e",
            "pve_remove=pve3",
            "-e",
            "pve_ha_disarm=true",
        ])
    };
    let retire = |label| remove(label).args(["-e", "pve_leave_migrate=true"]);

    let before = ctx.baseline(&hosts)?;
    ensure_failed(&remove("refused").run()?, &["[guests]", "[ha-resources]", "pve_leave_migrate=true"])?;
    let preview = retire("preview").args(["--check", "--diff"]).succeed()?.output;
    for expected in ["VM 104, a template, to", "(dns), with a restart, to", "job 100-0", "algorithm: ffsplit"]
    {
        ensure!(preview.contains(expected), "the preview lacks {expected:?}");
    }
    ctx.ensure_unchanged_except(&before, &["/etc/pve/ha/manager_status", "/etc/pve/nodes/"])?;

    retire("retire").succeed()?;
    await_voting(ctx, &nodes[..2])?;
    let mut running = Vec::new();
    for node in &nodes[..2] {
        let list = ctx.sh(*node, "(qm list; pct list) | awk '/running/ { print $1 }'")?;
        running.extend(list.lines().map(str::to_owned));
    }
    running.sort();
    ensure_eq("running guests", &"100 101 102".to_owned(), &running.join(" "))?;
    ctx.sh(nodes[0], "ls /etc/pve/nodes/*/qemu-server/103.conf /etc/pve/nodes/*/qemu-server/104.conf")?;
    ensure_eq("files that name pve3", &String::new(), &ctx.sh(nodes[0], LIST_REFERENCES)?)?;
    ctx.sh(nodes[2], "! test -e /etc/pve/replication.cfg")?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &retire("again").succeed()?.changed)?;
    ctx.lab.down(false)
}
