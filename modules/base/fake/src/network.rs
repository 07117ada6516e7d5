//! A kernel that has the network of the file that was loaded last, and an API that applies a staged file.

use formats::interfaces::{self, FILE, Interface, Interfaces, Kind, STAGED};
use serde_json::{Value, json};

use super::printed;
use super::{Fake, Machine};

/// The file that the kernel has.
const LOADED: &str = "/run/loaded-interfaces";
/// Names of its cards.
const CARDS: [&str; 3] = ["eno1", "eno2", "eno3"];

impl Fake {
    /// Gives the node three cards, and a kernel that has this network.
    pub fn with_network(self, text: &str) -> Self {
        self.write(LOADED, text);
        self.on(|machine, cmd| {
            let line = cmd.line();
            let words: Vec<&str> = line.split(' ').collect();
            let loaded = || Interfaces::parse(&machine.read(LOADED)).expect("it was loaded");
            let stdout = match words[..] {
                ["ip", "-json", "-details", "address"] => links(&loaded()).to_string(),
                ["ip", "-json", "route", "get", _] => {
                    let file = loaded();
                    let way = file.all.iter().find(|(_, one)| one.gateways[0].is_some());
                    Value::from_iter(way.map(|(name, one)| json!({"dev": name, "gateway": one.gateways[0]})))
                        .to_string()
                }
                ["ip", "-json", family @ ("-4" | "-6"), "route"] => {
                    routes(&loaded(), usize::from(family == "-6")).to_string()
                }
                ["ip", "-json", _, "rule"] | ["ip", "-json", _, "route", "show", "table", "all"] => {
                    String::new()
                }
                ["ifreload", "-a"] => load(machine),
                ["env", _, "pvesh", "set", path] if path.ends_with("/network") => {
                    std::fs::rename(machine.path(STAGED), machine.path(FILE)).expect("a file is staged");
                    load(machine)
                }
                _ => return None,
            };
            Some(Ok(printed(stdout)))
        });
        self
    }

    /// Has whoever calls come from the controller, by this port of its own.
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
    let mut all = file.all.clone();
    all.remove("lo");
    let members = file.all.values().flat_map(Interface::members);
    members.chain(CARDS).for_each(|name| _ = all.entry(name.to_owned()).or_default());
    let link = |(index, (name, one)): (usize, (&String, &Interface))| {
        let kind = [(Kind::Bond, "bond"), (Kind::Bridge, "bridge"), (Kind::Vlan, "vlan")];
        let kind = kind.into_iter().find(|(kind, _)| *kind == one.kind(name)).map(|(_, word)| word);
        let addresses = one.addresses.iter().flatten();
        let addresses = addresses.map(|own| json!({"local": own.addr(), "prefixlen": own.prefix_len()}));
        json!({
            "ifname": name, "link_type": "ether", "address": format!("52:54:00:00:00:{index:02}"), "flags": ["UP"],
            "mtu": one.mtu().unwrap_or(1500), "master": file.holder(name), "addr_info": Value::from_iter(addresses),
            "linkinfo": {"info_kind": kind, "info_data": {"mode": one.settings.get("bond-mode")}},
        })
    };
    all.iter().enumerate().map(link).collect()
}

fn routes(file: &Interfaces, family: usize) -> Value {
    let of_one = |(name, one): (&String, &Interface)| {
        let default = one.gateways[family]
            .map(|via| json!({"dst": "default", "protocol": "kernel", "gateway": via, "dev": name}));
        let further = [one.routes.concat(), one.own_routes(name)].concat().into_iter();
        let further = further.filter(|route| interfaces::family(route.to.addr()) == family);
        let further =
            further.map(|route| json!({"dst": route.to.to_string(), "gateway": route.via, "dev": name}));
        default.into_iter().chain(further).collect::<Vec<_>>()
    };
    file.all.iter().flat_map(of_one).collect()
}
