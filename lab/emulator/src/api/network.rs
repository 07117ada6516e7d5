//! `/nodes/X/network`: changes are staged in a second file, which a task then applies with ifupdown2.

use std::fs;

use serde_json::{Map, Value, json};

use super::interfaces::{Config, Interface};
use super::schema::{self, Kind, Param, optional, required};
use super::{ApiError, ApiResult, Params, Request, start_task};
use crate::host::Host;
use crate::tasks::Task;

const INTERFACES_FILE: &str = "/etc/network/interfaces";
const STAGED_FILE: &str = "/etc/network/interfaces.new";
const SCHEMA: [Param; 19] = [
    required("type", Kind::OneOf(&["bridge", "bond", "eth", "vlan"])),
    required("iface", Kind::Text),
    optional("delete", Kind::Text),
    optional("autostart", Kind::Boolean),
    optional("cidr", Kind::Network),
    optional("cidr6", Kind::Network),
    optional("gateway", Kind::Text),
    optional("gateway6", Kind::Text),
    optional("mtu", Kind::Range(1280, 65520)),
    optional("bridge_ports", Kind::Text),
    optional("bridge_vlan_aware", Kind::Boolean),
    optional("bridge_vids", Kind::Text),
    optional("slaves", Kind::Text),
    optional("bond_mode", Kind::Text),
    optional("bond-primary", Kind::Text),
    optional("bond_xmit_hash_policy", Kind::OneOf(&["layer2", "layer2+3", "layer3+4"])),
    optional("vlan-id", Kind::Range(1, 4094)),
    optional("vlan-raw-device", Kind::Text),
    optional("node", Kind::Address),
];

pub fn call(request: &Request<'_>, node: &str, rest: &[&str]) -> ApiResult {
    let host = request.host;
    if request.method != "GET" {
        request.caller.require(host, &format!("/nodes/{node}"), "Sys.Modify")?;
    }
    match (request.method, rest) {
        ("GET", []) => return Ok(list(&read(host)).into()),
        ("PUT", []) => return start_task(request, "srvreload", "networking", Params::new()),
        ("DELETE", []) => host.remove(STAGED_FILE)?,
        ("POST", []) => change(host, None, request.params.clone())?,
        ("PUT", [name]) => change(host, Some(name), request.params.clone())?,
        ("DELETE", [name]) => {
            let mut config = read(host);
            config
                .interfaces
                .remove(*name)
                .ok_or_else(|| parameter_error("iface", "interface does not exist"))?;
            stage(host, config)?;
        }
        _ => return Err(super::not_modelled(request)),
    }
    Ok(Value::Null.into())
}

const SDN_FILE: &str = "/etc/network/interfaces.d/sdn";

/// Runs the task that applies the staged file. No copy of the previous file is kept.
pub fn reload(host: &Host, task: &Task) -> Result<(), ApiError> {
    if host.exists(STAGED_FILE) {
        fs::rename(host.path(STAGED_FILE), host.path(INTERFACES_FILE))?;
    }
    // The lab has no SDN networks, so this file is empty.
    if !host.exists(SDN_FILE) {
        host.create_dir("/etc/network/interfaces.d", 0o755)?;
        host.write(SDN_FILE, b"", 0o644)?;
    }
    let output = host.run(&["ifreload", "-a"]);
    for line in output.stderr.lines() {
        let interface_message = line
            .strip_prefix("error: ")
            .or(line.strip_prefix("warning: "))
            .and_then(|rest| rest.split_once(": "));
        interface_message
            .filter(|(name, _)| !name.contains(' '))
            .iter()
            .for_each(|(name, _)| task.line(&format!("{name} : {line} ")));
    }
    match output.status {
        0 => Ok(()),
        status => Err(ApiError::die(format!("command 'ifreload -a' failed: exit code {status}\n"))),
    }
}

fn parameter_error(parameter: &str, text: &str) -> ApiError {
    ApiError::parameters([(parameter.to_owned(), text.to_owned())].into())
}

fn read(host: &Host) -> Config {
    let text = host.read_text(STAGED_FILE).or_else(|_| host.read_text(INTERFACES_FILE)).unwrap_or_default();
    let links = fs::read_dir(host.path("/sys/class/net")).into_iter().flatten().flatten();
    let names = links.filter(|link| link.path().join("device").exists()).map(|link| link.file_name());
    // In a container, /sys/class/net may also show the host's NICs, which do not belong to the node.
    let belongs_to_node = |name: &String| host.run(&["ip", "link", "show", "dev", name]).succeeded();
    Config::parse(
        &text,
        &names.filter_map(|name| name.into_string().ok()).filter(belongs_to_node).collect::<Vec<_>>(),
    )
}

fn stage(host: &Host, config: Config) -> Result<(), ApiError> {
    let text = config.write().map_err(|error| ApiError::die(format!("{error}\n")))?;
    Ok(host.write(STAGED_FILE, text.as_bytes(), 0o644)?)
}

/// Updates the interface `existing_name`, or adds a new interface if no name is given.
fn change(host: &Host, existing_name: Option<&str>, mut params: Params) -> Result<(), ApiError> {
    params.extend(existing_name.map(|name| ("iface".to_owned(), name.to_owned())));
    schema::verify(&SCHEMA, &params)?;
    let name = params.remove("iface").unwrap_or_default();
    let mut config = read(host);
    let mut interface = match (config.interfaces.remove(&name), existing_name) {
        (Some(_), None) => return Err(parameter_error("iface", "interface already exists")),
        (None, Some(_)) => return Err(parameter_error("iface", "interface does not exist")),
        (existing, _) => existing.unwrap_or_default(),
    };
    for (other, other_interface) in &config.interfaces {
        for (key, label) in [("gateway", "Default gateway"), ("gateway6", "Default ipv6 gateway")] {
            if params.contains_key(key) && other_interface.fields.contains_key(key) {
                return Err(parameter_error(key, &format!("{label} already exists on interface '{other}'.")));
            }
        }
        for (key, ports) in
            params.iter().filter(|(key, _)| ["bridge_ports", "slaves"].contains(&key.as_str()))
        {
            if let Some(port) = ports.split(' ').find(|port| other_interface.ports().contains(port)) {
                return Err(parameter_error(key, &format!("{port} is already used on interface '{other}'.")));
            }
        }
    }
    for key in params.remove("delete").unwrap_or_default().split(',') {
        interface.fields.remove(key);
    }
    // An address family is dropped unless the request repeats its address.
    interface.families =
        ["", "6"].into_iter().filter(|family| params.contains_key(&format!("cidr{family}"))).collect();
    for family in ["", "6"] {
        let method = if interface.families.contains(&family) { "static" } else { "manual" };
        interface.set(&format!("method{family}"), method);
    }
    if interface.families.is_empty() {
        interface.families.push("");
    }
    interface.fields.extend(params);
    config.interfaces.insert(name, interface);
    stage(host, config)
}

fn list(config: &Config) -> Value {
    let to_json = |(name, interface): (&String, &Interface)| {
        let mut map: Map<String, Value> =
            interface.fields.iter().map(|(key, value)| (key.clone(), json!(value))).collect();
        for family in &interface.families {
            let Some((address, mask)) = interface.get(&format!("cidr{family}")).split_once('/') else {
                continue;
            };
            map.extend([
                (format!("address{family}"), json!(address)),
                (format!("netmask{family}"), json!(mask)),
            ]);
        }
        map.entry("autostart").and_modify(|value| *value = json!(1));
        let families: Vec<String> = interface.families.iter().map(|family| format!("inet{family}")).collect();
        let extra = json!({"iface": name, "active": 1, "priority": interface.priority, "families": families});
        map.extend(extra.as_object().cloned().unwrap_or_default());
        Value::Object(map)
    };
    config.interfaces.iter().filter(|(name, _)| *name != "lo").map(to_json).collect()
}
