//! Simulates a kernel whose network matches the most recently loaded interfaces file, and an API that applies a staged
//! file.

use formats::interfaces::{self, FILE, Interface, Interfaces, Kind, STAGED};
use serde_json::{Value, json};

use super::success;
use super::{Fake, Machine};

/// A copy of the interfaces file that is currently in effect.
const LOADED: &str = "/run/loaded-interfaces";
/// The names of the node's NICs.
const NICS: [&str; 3] = ["eno1", "eno2", "eno3"];

impl Fake {
    /// Gives the node three NICs and makes the interfaces file `text` its active network configuration.
    pub fn with_network(self, text: &str) -> Self {
        self.write(LOADED, text);
        self.on(|machine, cmd| {
            let line = cmd.line();
            let args: Vec<&str> = line.split(' ').collect();
            let loaded = || {
                Interfaces::parse(&machine.read(LOADED)).expect("the loaded interfaces file should be valid")
            };
            let stdout = match args[..] {
                ["ip", "-json", "-details", "address"] => links(&loaded()).to_string(),
                ["ip", "-json", "route", "get", _] => {
                    let file = loaded();
                    let default_route =
                        file.by_name.iter().find(|(_, interface)| interface.gateways[0].is_some());
                    let describe = |(name, interface): (&String, &Interface)| {
                        let source = interface.addresses[0].first().map(|address| address.addr());
                        json!({"dev": name, "gateway": interface.gateways[0], "prefsrc": source})
                    };
                    Value::from_iter(default_route.map(describe)).to_string()
                }
                ["ip", "-json", family @ ("-4" | "-6"), "route"] => {
                    routes(&loaded(), usize::from(family == "-6")).to_string()
                }
                ["ip", "-json", _, "rule"] | ["ip", "-json", _, "route", "show", "table", "all"] => {
                    String::new()
                }
                ["ifreload", "-a"] => load(machine),
                ["env", _, "pvesh", "set", path] if path.ends_with("/network") => {
                    std::fs::rename(machine.path(STAGED), machine.path(FILE))
                        .expect("an interfaces file should be staged");
                    load(machine)
                }
                _ => return None,
            };
            Some(Ok(success(stdout)))
        });
        self
    }

    /// Simulates an SSH connection from the controller, with the given source port.
    pub fn connect_from(&self, port: u16) {
        self.write("/proc/self/status", "PPid:\t7\nUid:\t0\t0\t0\t0\n");
        self.write("/proc/7/status", "PPid:\t0\n");
        self.write("/proc/7/environ", format!("SSH_CONNECTION=203.0.113.9 {port} 10.88.0.11 22\0"));
    }
}

fn load(machine: &Machine) -> String {
    machine.write(LOADED, machine.read(FILE));
    String::new()
}

fn links(file: &Interfaces) -> Value {
    let mut interfaces_by_name = file.by_name.clone();
    interfaces_by_name.remove("lo");
    let members = file.by_name.values().flat_map(Interface::members);
    members.chain(NICS).for_each(|name| _ = interfaces_by_name.entry(name.to_owned()).or_default());
    let link = |(index, (name, interface)): (usize, (&String, &Interface))| {
        let kind_names = [(Kind::Bond, "bond"), (Kind::Bridge, "bridge"), (Kind::Vlan, "vlan")];
        let kind = kind_names
            .into_iter()
            .find(|(kind, _)| *kind == interface.kind(name))
            .map(|(_, kind_name)| kind_name);
        let addresses = interface.addresses.iter().flatten();
        let addresses =
            addresses.map(|address| json!({"local": address.addr(), "prefixlen": address.prefix_len()}));
        json!({
            "ifname": name, "link_type": "ether", "address": format!("52:54:00:00:00:{index:02}"), "flags": ["UP"],
            "mtu": interface.mtu().unwrap_or(1500), "master": file.master(name), "addr_info": addresses.collect::<Value>(),
            "linkinfo": {"info_kind": kind, "info_data": {"mode": interface.settings.get("bond-mode")}},
        })
    };
    interfaces_by_name.iter().enumerate().map(link).collect()
}

fn routes(file: &Interfaces, family: usize) -> Value {
    let interface_routes = |(name, interface): (&String, &Interface)| {
        let default = interface.gateways[family]
            .map(|via| json!({"dst": "default", "protocol": "kernel", "gateway": via, "dev": name}));
        let additional = [interface.routes.concat(), interface.custom_routes(name)].concat().into_iter();
        let additional = additional.filter(|route| interfaces::family(route.destination.addr()) == family);
        let additional = additional
            .map(|route| json!({"dst": route.destination.to_string(), "gateway": route.via, "dev": name}));
        default.into_iter().chain(additional).collect::<Vec<_>>()
    };
    file.by_name.iter().flat_map(interface_routes).collect()
}
