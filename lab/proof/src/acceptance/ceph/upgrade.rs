//! Scenario for Ceph 20 from Debian's testing suite: upgrade.yml upgrades real daemons from Ceph 18 while a client is
//! writing.

use anyhow::{Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::arguments::plain_plays;
use crate::acceptance::ceph::{await_ceph_healthy, form_with_disk_count, osd_variables};
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::maintenance::major_upgrade::{ensure_outcome, kill_at_step};
use crate::acceptance::play::Run;
use crate::lab::Node;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "ceph-next",
    description: "an upgrade from Ceph 18 to 20 under load is killed twice; no data is lost or falls below min_size; the \
         keys are replaced",
    run: upgrade_under_load,
}];

/// The Debian suite that contains Ceph 20.
const SUITE: &str = "forky";
const PACKAGES: [&str; 6] = ["ceph", "ceph-common", "ceph-fuse", "ceph-mds", "ceph-osd", "ceph-volume"];
/// Package mirror in a directory that all nodes share. The releases are stored side by side, as on the Proxmox servers.
const MIRROR: &str = "/var/lib/pve-lab/shared";
const TARGET_RELEASE: [&str; 2] = ["-e", "pve_upgrade_ceph=tentacle"];
const ROTATION_SCRIPT: &str = "/usr/share/pve-manager/migrations/pve-cephx-rotate-service-keys";
const ADMIN_KEY: &str = "/etc/pve/priv/ceph.client.admin.keyring";
/// Python client with three modes. `write` runs until /root/stop exists, and records the objects that Ceph accepted and
/// every placement group state. `compare` reads those objects back. `read` does the same, and also checks every OSD map
/// since the start.
const CLIENT_SCRIPT: &str = r#"
import hashlib, json, os, rados, sys, threading, time

def content(number):
    return hashlib.sha256(str(number).encode()).digest() * 128

def query(prefix, **args):
    code, text, error = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **args}), b"")
    assert code == 0, error
    return json.loads(text)

def watch():
    while not os.path.exists("/root/stop"):
        stats["states"] |= {state["state_name"] for state in query("status")["pgmap"].get("pgs_by_state", [])}
        time.sleep(1)

with rados.Rados(conffile="/etc/ceph/ceph.conf") as cluster, cluster.open_ioctx("ceph-vm") as pool:
    if sys.argv[1] == "write":
        stats = {"epoch": query("osd dump")["epoch"], "count": 0, "longest": 0, "states": set()}
        watcher = threading.Thread(target=watch)
        watcher.start()
        while not os.path.exists("/root/stop"):
            start = time.monotonic()
            pool.write_full(f"written{stats['count']}", content(stats["count"]))
            stats.update(count=stats["count"] + 1, longest=max(stats["longest"], time.monotonic() - start))
            assert watcher.is_alive() or os.path.exists("/root/stop")
            time.sleep(0.2)
        watcher.join()
        with open("/root/written", "w") as file:
            json.dump(stats, file, default=sorted)
    else:
        with open("/root/written") as file:
            stats = json.load(file)
        wrong = [n for n in range(stats["count"]) if pool.read(f"written{n}", 8192) != content(n)]
        assert stats["count"] > 100 and not wrong, (stats, wrong)
    if sys.argv[1] == "read":
        # The state "peered" means fewer replicas than min_size.
        assert not [state for state in stats["states"] if {"peered", "down", "incomplete"} & set(state.split("+"))], stats
        maps = [query("osd dump", epoch=epoch) for epoch in range(stats["epoch"], query("osd dump")["epoch"] + 1)]
        fewest = min(sum(osd["up"] for osd in osd_map["osds"]) for osd_map in maps)
        assert fewest == 2, f"the minimum number of OSDs up was {fewest}, expected 2 of 3"
        print(f"{stats['count']} objects intact; slowest write: {stats['longest']:.0f} s; {len(maps)} OSD maps checked")
"#;

/// Configures a Ceph package source on the nodes, following Proxmox's naming scheme. The source for Reef is empty.
pub(crate) fn set_package_source(ctx: &ScenarioContext<'_>, nodes: &[Node], release: &str) -> Result<()> {
    ctx.sh(nodes[0], &format!("mkdir -p {MIRROR}/ceph-reef; : >{MIRROR}/ceph-reef/Packages"))?;
    let source = format!("echo 'deb [trusted=yes] file:{MIRROR}/ceph-{release} ./' >ceph.list");
    let command = format!("cd /etc/apt/sources.list.d; rm -f *.sources; {source}");
    nodes.iter().try_for_each(|node| ctx.sh(*node, &command).map(drop))
}

pub(crate) fn fill_mirror(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.lab.create_repository(node, &format!("{MIRROR}/ceph-tentacle"), SUITE, &PACKAGES)
}

fn upgrade(ctx: &ScenarioContext<'_>, label: &str, extra_args: &[&str]) -> Result<Run> {
    ctx.play("upgrade.yml", label).args(TARGET_RELEASE).args(extra_args.iter().copied()).run()
}

fn upgrade_under_load(ctx: &ScenarioContext<'_>) -> Result<()> {
    let (ctx, nodes) = form_with_disk_count(ctx, 3, 1)?;
    let (first, client) = (nodes[0], nodes[2]);
    ctx.play("ceph.yml", "ceph")
        .args(["-e", "pve_ceph_filesystem=files", "-e", &osd_variables(&nodes)])
        .succeed()?;
    ctx.sh(first, "ceph fs set files allow_standby_replay true")?;
    set_package_source(&ctx, &nodes, "reef")?;

    let before = ctx.baseline(&nodes)?;
    let refusal = [
        "nothing was changed",
        "pve1, pve2, pve3: [ERROR ceph-packages] APT fails with the package source for tentacle",
    ];
    ensure_outcome(&upgrade(&ctx, "no-source", &[])?, false, &refusal)?;
    fill_mirror(&ctx, first)?;
    let plan =
        ["Ceph: from reef (18) to tentacle (20)", "(no rollback after the first one): pve1, pve2, pve3"];
    ensure_outcome(&upgrade(&ctx, "check", &["--check"])?, true, &plan)?;
    ctx.ensure_unchanged_except(&before, &["/etc/pve"])?;

    ctx.lab.write(client, "/root/client.py", CLIENT_SCRIPT)?;
    ctx.sh(client, "systemd-run --quiet --unit client python3 /root/client.py write")?;
    // Managers restart when they connect to an upgraded monitor. Simulate a manager that has reached its start limit by
    // then.
    let drop_in_dir = "/etc/systemd/system/ceph-mgr@.service.d";
    ctx.sh(
        first,
        &format!(
            "mkdir -p {drop_in_dir}; printf '[Service]\\nRestart=no\\n' >{drop_in_dir}/spent.conf; systemctl daemon-reload"
        ),
    )?;
    for step in ["restart mon", "restart osd"] {
        kill_at_step(&ctx, first, "ceph_upgrade", step, &TARGET_RELEASE)?;
    }
    ensure_outcome(
        &upgrade(&ctx, "rest", &[])?,
        true,
        &["Running VMs keep using the old Ceph library", "keys are insecure"],
    )?;
    ctx.sh(client, "systemctl is-active client && touch /root/stop")?;
    ctx.wait_until(client, "! systemctl is-active client")?;
    print!("  {}", ctx.sh(client, "python3 /root/client.py read")?);

    assert_runs_ceph_20(&ctx, first)?;
    ctx.sh(first, "ceph osd dump | grep -qx 'require_osd_release tentacle'")?;
    ctx.sh(first, "ceph fs get files | grep -q allow_standby_replay")?;
    let second_run = upgrade(&ctx, "again", &[])?;
    ensure!(
        second_run.is_success && second_run.changed.is_empty(),
        "the second run failed or made changes:\n{}",
        second_run.output
    );
    replace_old_keys(&ctx, &nodes)?;
    ctx.lab.down(false)
}

/// Ceph 20 reports keys created by Ceph 18 as an error. Verifies that check.yml reports them and that ceph.yml replaces
/// them.
fn replace_old_keys(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, client) = (nodes[0], nodes[2]);
    let replace_keys = |step: &str| {
        ctx.play("ceph.yml", &format!("keys-{step}")).args(["-e", &format!("pve_ceph_keys={step}")]).run()
    };
    let check = ctx.play("check.yml", "old-keys").run()?;
    ensure_outcome(&check, true, &["ceph-keys", "CVE-2025-30156", "pve_ceph_keys=daemons"])?;
    ensure!(
        !check.output.contains("AUTH_INSECURE"),
        "the old keys are reported in more than one finding:\n{}",
        check.output
    );

    let set_version =
        "sed -i '/^Package: pve-manager$/,/^$/s/^Version: .*/Version: 9.2.20/' /var/lib/dpkg/status";
    ctx.sh(first, &format!("{set_version}; install -D /dev/null {ROTATION_SCRIPT}"))?;
    ctx.lab.write(first, ROTATION_SCRIPT, include_str!("../../../releases/rotate-keys"))?;
    ctx.sh(first, &format!("chmod 755 {ROTATION_SCRIPT}; cp {ADMIN_KEY} /root/old.keyring"))?;
    let has_old_key = || ctx.sh(first, "ceph --keyring /root/old.keyring health").is_ok();
    // Destroying an encrypted OSD leaves a key like this behind.
    let orphan = "client.osd-lockbox.00000000-0000-4000-8000-000000000001";
    ctx.sh(first, &format!("ceph auth get-or-create {orphan}"))?;
    let plain_run = plain_plays::play(ctx, "ceph_keys", "keys-plain").succeed()?;
    ensure!(!plain_run.changed.is_empty(), "the plain play did not replace the keys");
    ctx.wait_until(
        first,
        "ceph health detail >/tmp/health && ! grep -E 'HEALTH_ERR|OSD_|PG_|FS_|MDS_' /tmp/health",
    )?;
    let second_run = replace_keys("daemons")?;
    ensure_outcome(&second_run, true, &["Next: pve_ceph_keys=clients,"])?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    ensure_outcome(&replace_keys("clients")?, true, &["migrate each VM on Ceph", "ceph auth rm", orphan])?;
    ctx.sh(first, &format!("ceph auth rm {orphan}"))?;
    ensure!(has_old_key(), "the old key was revoked without confirmation");
    ensure_outcome(&replace_keys("clients-refreshed")?, true, &["All keys have been replaced"])?;
    ensure!(!has_old_key(), "the old key still works");
    ctx.sh(client, "python3 /root/client.py compare")?;
    // The rotating service keys expire within hours. Waiting for HEALTH_OK also verifies that noout was cleared.
    ctx.sh(first, "ceph health mute AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE")?;
    await_ceph_healthy(ctx, first)
}

pub(crate) fn assert_runs_ceph_20(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let versions = ctx.sh(node, "ceph versions | grep -o 'ceph version [0-9]*' | sort -u")?;
    ensure_eq("running Ceph releases", &"ceph version 20", &versions.trim())
}
