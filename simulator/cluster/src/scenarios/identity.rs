//! Scenarios that change the address or the name of a member.

use std::net::IpAddr;

use host::FileKind;
use serde_json::json;

use super::{Scenario, after_three, cluster_goal};
use crate::node::identity::INTERFACES_FILE;
use crate::node::pmxcfs::SHARED_CONF;
use crate::programs::certificates;
use crate::world::World;

const FIREWALL: &str = "/etc/pve/firewall/cluster.fw";
const STORAGES: &str = "/etc/pve/storage.cfg";

pub fn scenarios() -> Vec<Scenario> {
    let moved = |number: u8| json!({"pve_new_address": format!("10.90.0.1{number}/24"), "pve_new_gateway": "10.90.0.1"});
    vec![
        Scenario {
            prepare: |simulation| {
                simulation.world().put(0, FIREWALL, FileKind::File, "[RULES]\nIN ACCEPT -dest 10.88.0.11\n");
            },
            playbook: "readdress",
            host_variables: json!({"pve1": moved(1), "pve2": moved(2), "pve3": moved(3)}),
            goal: |scenario, world| cluster_goal(scenario, world).or_else(|| address_problem(world)),
            ..after_three("readdress", "`readdress` moves all members to another network", &[0, 1, 2])
        },
        Scenario {
            prepare: |simulation| {
                let mut world = simulation.world();
                world.put(0, STORAGES, FileKind::File, "dir: own\n\tpath /mnt/own\n\tnodes pve1\n");
                world.put(0, "/etc/pve/nodes/pve1/config", FileKind::File, "startall-onboot-delay: 5\n");
            },
            playbook: "rename",
            host_variables: json!({"pve1": {"pve_new_name": "pve9"}}),
            goal: |scenario, world| cluster_goal(scenario, world).or_else(|| name_problem(world)),
            ..after_three("rename", "`rename` renames a member that has a guest", &[0, 1, 2])
        },
    ]
}

/// Returns the first of the files that has the text on some node.
fn mention(world: &World, paths: &[&str], text: &str) -> Option<String> {
    let has_text = |path: &&&str| {
        (0..3).any(|node| world.text(node, path).is_some_and(|content| content.contains(text)))
    };
    paths.iter().find(has_text).map(|path| format!("{path} still has {text}"))
}

fn identity_problem(world: &World, node: usize, name: &str, address: IpAddr) -> Option<String> {
    let machine = &world.nodes[node];
    let is_announced =
        world.pmxcfs(node).is_some_and(|it| it.name == name && it.address == address.to_string());
    let certified = machine.served_certificate.as_deref().map(certificates::names).unwrap_or_default();
    let is_known = (0..3).all(|other| world.address_of(other, name) == Some(address.to_string()));
    let has_address = machine.addresses.len() == 2 && machine.addresses[0] == address;
    let is_complete = machine.name == name
        && has_address
        && is_announced
        && is_known
        && certified == [name, &address.to_string()];
    (!is_complete).then(|| format!("{} has not fully become {name} at {address}", machine.name))
}

fn record_problem(world: &World) -> Option<String> {
    let records = ["address", "name"].map(|kind| format!("/etc/pve/priv/sddc-pve/{kind}-changes.json"));
    records.into_iter().find(|path| world.text(0, path).is_some()).map(|path| format!("{path} is left"))
}

fn address_problem(world: &World) -> Option<String> {
    let moved = |node: usize| {
        identity_problem(world, node, &format!("pve{}", node + 1), [10, 90, 0, 11 + node as u8].into())
    };
    let files = [INTERFACES_FILE, "/etc/hosts", "/etc/ssh/ssh_known_hosts2", SHARED_CONF, FIREWALL];
    let has_rule = world.text(0, FIREWALL).as_deref() == Some("[RULES]\nIN ACCEPT -dest 10.90.0.11\n");
    let problem =
        (0..3).find_map(moved).or_else(|| mention(world, &files, "10.88.")).or_else(|| record_problem(world));
    problem.or((!has_rule).then(|| "the firewall rule has not moved".to_owned()))
}

fn name_problem(world: &World) -> Option<String> {
    let files = [
        "/etc/hostname",
        "/etc/hosts",
        "/etc/ssh/ssh_known_hosts2",
        "/etc/pve/priv/authorized_keys",
        SHARED_CONF,
        STORAGES,
    ];
    let has_moved = world.local_guests(0).len() == 1
        && world.text(0, "/etc/pve/nodes/pve9/config").is_some()
        && world.lookup(0, "/etc/pve/nodes/pve1", true).is_err();
    let services = ["pvedaemon", "pvestatd", "pvescheduler", "pve-ha-lrm", "pve-ha-crm"];
    let stopped =
        services.into_iter().find(|unit| world.unit_state(0, &format!("{unit}.service")) != "active");
    identity_problem(world, 0, "pve9", [10, 88, 0, 11].into())
        .or_else(|| mention(world, &files, "pve1"))
        .or_else(|| record_problem(world))
        .or((!has_moved).then(|| "the node's directory has not moved".to_owned()))
        .or(stopped.map(|unit| format!("{unit} is not running")))
}
