//! `sizes MODULE COUNT`: calls a module in check mode on the fake node, with COUNT nodes, guests or interfaces. Prints
//! the microseconds from parsing the arguments to serialising the result, and the peak memory of the process in kB.
//! `cargo xtask large` runs this program.

use std::fs;
use std::time::Duration;

use ansible_module::{Module, ModuleResult, Options, Returns};
use anyhow::{Context, Result, bail, ensure};
use fake::fixtures::with_check_mode;
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formation::modules::pve_preflight;
use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::excerpts::ComparedFacts;
use ha::modules::{pve_ha, pve_protection_info};
use host::Node;
use machines::modules::pve_network;
use membership::modules::pve_cluster_plan_info;
use observe::gather::gather;
use serde_json::{Value, json};

const NETWORK: &str = "auto vmbr0\niface vmbr0 inet static\n\taddress 10.88.0.11/24\n\tgateway 10.88.0.1\n\tbridge-ports eno1\n";

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [module, count] = args.as_slice() else { bail!("usage: sizes MODULE COUNT") };
    let count: u32 = count.parse()?;
    let elapsed = match module.as_str() {
        "pve_cluster_plan_info" => plan(count),
        "pve_preflight" => preflight(count),
        "pve_ha" => high_availability(count),
        "pve_protection_info" => forecast(count),
        "pve_network" => network(count),
        _ => bail!("there is no measurement for {module}"),
    }?;
    let status = fs::read_to_string("/proc/self/status")?;
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .context("/proc/self/status has no VmHWM")?;
    println!("{} {}", elapsed.as_micros(), peak.trim().trim_end_matches(" kB"));
    Ok(())
}

fn timed<A: Options, R: Returns>(
    module: &Module<host::Node, R>,
    run: fn(&Node, A, bool) -> ModuleResult<R>,
    fake: &Fake,
    args: &Value,
) -> Result<Duration> {
    let (clock, text) = (Node::real(), args.to_string());
    let start = clock.monotonic();
    let call = with_check_mode(invocation(module, serde_json::from_str(&text)?), true);
    let result = Value::from(fields(run_module(run, &fake.node(), &call)));
    let output = result.to_string();
    let elapsed = clock.monotonic().saturating_sub(start);
    ensure!(result["failed"] != true && result["msg"] != "there is no forecast", "{output:.1000}");
    Ok(elapsed)
}

/// Returns `count` standalone nodes, each with the facts that `select` extracts.
fn nodes(count: u32, select: fn(formats::facts::NodeFacts) -> Value) -> Vec<Value> {
    let node = |number| {
        let (name, address) = (format!("pve{number}"), format!("10.88.0.{}", 10 + number));
        let mut facts = gather(&Fake::standalone(&name, &address).node(), Duration::from_secs(1));
        facts.host_keys.clear();
        json!({ "name": name, "address": address, "info": select(facts) })
    };
    (1..=count).map(node).collect()
}

fn plan(count: u32) -> Result<Duration> {
    let args = json!({ "cluster_name": "oracle", "nodes": nodes(count, |facts| json!(facts)) });
    timed(
        &pve_cluster_plan_info::MODULE,
        pve_cluster_plan_info::run,
        &Fake::standalone("pve1", "10.88.0.11"),
        &args,
    )
}

fn preflight(count: u32) -> Result<Duration> {
    let nodes = nodes(count, |facts| json!(ComparedFacts::from(facts)));
    let args = json!({ "cluster_name": "oracle", "nodes": nodes, "report_only": true });
    timed(&pve_preflight::MODULE, pve_preflight::run, &Fake::standalone("pve1", "10.88.0.11"), &args)
}

/// Returns a member of a cluster with these numbers of nodes and of VMs on shared storage.
fn member(node_count: u32, guest_count: u32) -> Result<Fake> {
    let mut conf = CorosyncConf::parse(&golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"))?;
    for nodeid in 4..=node_count {
        let links = [(0, format!("10.88.0.{}", 10 + nodeid))].into();
        conf.upsert_node(&ConfNode { name: format!("pve{nodeid}"), nodeid, votes: 1, links });
    }
    let fake = Fake::member("pve1", "10.88.0.11", &conf.render());
    fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
    fake.write("/etc/pve/storage.cfg", "nfs: nas\n\tserver x\n");
    let guest = |id: u32| {
        let node = format!("pve{}", 1 + id % node_count);
        fake.write(
            &format!("/etc/pve/nodes/{node}/qemu-server/{id}.conf"),
            format!("memory: 2048\nscsi0: nas:{id}/a.qcow2\n"),
        );
        (id.to_string(), json!({ "node": node, "type": "qemu", "version": 1 }))
    };
    let guests: Value = (100..100 + guest_count).map(guest).collect();
    fake.write("/etc/pve/.vmlist", json!({ "ids": guests }).to_string());
    // The fake pmxcfs updates its derived files when the first program runs, so trigger that before timing.
    gather(&fake.node(), Duration::from_secs(1));
    Ok(fake)
}

/// Times the forecast for 32 nodes, with every guest as an HA resource.
fn forecast(count: u32) -> Result<Duration> {
    let fake = member(32, count)?;
    let resources: String = (100..100 + count).map(|id| format!("vm: {id}\n\n")).collect();
    fake.write("/etc/pve/ha/resources.cfg", resources);
    let capacity = |number| json!({ "node": format!("pve{number}"), "memory_available": 1 << 20 });
    let args = json!({ "nodes": (1..=32).map(capacity).collect::<Value>() });
    timed(&pve_protection_info::MODULE, pve_protection_info::run, &fake, &args)
}

/// Times `pve_ha` with every guest as a resource, and one rule that covers every tenth guest.
fn high_availability(count: u32) -> Result<Duration> {
    let fake = member(3, count)?;
    let resources: Vec<_> = (100..100 + count).map(|id| format!("vm:{id}")).collect();
    let members: Vec<_> = resources.iter().step_by(10).collect();
    let rule = json!({ "name": "near", "resources": members, "nodes": ["pve1", "pve2"], "strict": true });
    let args = json!({ "cluster_name": "oracle", "resources": resources, "rules": [rule] });
    timed(&pve_ha::MODULE, pve_ha::run, &fake, &args)
}

/// Times `pve_network` with a new bridge for each VLAN.
fn network(count: u32) -> Result<Duration> {
    let fake = Fake::standalone("pve1", "10.88.0.11").with_network(NETWORK);
    fake.write(formats::interfaces::FILE, NETWORK);
    let status = fake.machine().read("/var/lib/dpkg/status");
    fake.write(
        "/var/lib/dpkg/status",
        status + "\nPackage: ifupdown2\nStatus: install ok installed\nVersion: 3.3.0\n",
    );
    let bridge = |id| json!({ "name": format!("vmbr{id}"), "ports": [format!("eno2.{id}")] });
    let args = json!({ "cluster_name": "oracle", "interfaces": (1..=count).map(bridge).collect::<Vec<_>>() });
    timed(&pve_network::MODULE, pve_network::run, &fake, &args)
}
