//! Node and datacenter settings that are unrelated to clustering: DNS, hosts, time, services, certificates and
//! datacenter options.

use serde_json::{Map, Value, json};

use super::schema::{self, Kind, optional};
use super::{ApiError, ApiResult, Request, lock};
use crate::certificates;
use crate::host::Host;
use crate::tasks::epoch;

pub fn dns(host: &Host) -> ApiResult {
    let text = host.read_text("/etc/resolv.conf").unwrap_or_default();
    let mut map = Map::new();
    let mut server_count = 0;
    for line in text.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["search" | "domain", domain, ..] => {
                map.insert("search".to_owned(), domain.into());
            }
            ["nameserver", server, ..] if server_count < 3 => {
                server_count += 1;
                map.insert(format!("dns{server_count}"), server.into());
            }
            _ => {}
        }
    }
    Ok(Value::Object(map).into())
}

pub fn hosts(host: &Host) -> ApiResult {
    let text = host.read_text("/etc/hosts")?;
    Ok(json!({"data": text, "digest": super::digest(&text)}).into())
}

/// Returns the time and the time zone. Local time equals UTC on the lab's nodes.
pub fn time(host: &Host) -> ApiResult {
    let zone = host.read_text("/etc/timezone").unwrap_or_default();
    let zone = Some(zone.trim()).filter(|zone| !zone.is_empty()).unwrap_or("Etc/UTC");
    Ok(json!({"localtime": epoch(), "time": epoch(), "timezone": zone}).into())
}

const SERVICES: [&str; 18] = [
    "chrony",
    "corosync",
    "cron",
    "ksmtuned",
    "lxcfs",
    "postfix",
    "proxmox-firewall",
    "pve-cluster",
    "pve-firewall",
    "pve-ha-crm",
    "pve-ha-lrm",
    "pvedaemon",
    "pvefw-logger",
    "pveproxy",
    "pvescheduler",
    "pvestatd",
    "spiceproxy",
    "sshd",
];

/// Lists the services with the state that systemd reports.
pub fn services(host: &Host) -> ApiResult {
    let list: Vec<Value> = SERVICES
        .iter()
        .map(|name| {
            let unit = format!("{name}.service");
            let output = host.run(&[
                "systemctl",
                "show",
                &unit,
                "--property=ActiveState,SubState,UnitFileState,LoadState,Description",
            ]);
            let value = |key: &str| {
                let prefix = format!("{key}=");
                output
                    .stdout
                    .lines()
                    .find_map(|line| line.strip_prefix(&prefix))
                    .unwrap_or_default()
                    .to_owned()
            };
            let file_state = match value("LoadState").as_str() {
                "not-found" => "not-found".to_owned(),
                _ => value("UnitFileState"),
            };
            json!({
                "active-state": value("ActiveState"), "desc": value("Description"), "name": name,
                "service": name, "state": value("SubState"), "unit-state": file_state,
            })
        })
        .collect();
    Ok(Value::from(list).into())
}

/// Lists a node's certificates with the details that openssl reports.
pub fn certificates(host: &Host, node: &str) -> ApiResult {
    let node_directory = format!("/etc/pve/nodes/{node}/");
    let files = [
        ("pve-root-ca.pem", "/etc/pve/".to_owned()),
        ("pve-ssl.pem", node_directory.clone()),
        ("pveproxy-ssl.pem", node_directory),
    ];
    let list: Vec<Value> = files
        .iter()
        .filter_map(|(name, directory)| certificate(host, name, &format!("{directory}{name}")))
        .collect();
    Ok(Value::from(list).into())
}

fn certificate(host: &Host, name: &str, path: &str) -> Option<Value> {
    let pem = host.read_text(path).ok()?;
    let der = certificates::pem_bytes(&pem)?;
    let openssl = |args: &[&str]| {
        let argv: Vec<&str> = ["openssl", "x509", "-noout"].iter().chain(args).copied().collect();
        host.system.run(&argv, Some(pem.as_bytes())).stdout
    };
    let field = |args: &[&str]| {
        openssl(args).trim().split_once('=').map(|(_, value)| value.trim().to_owned()).unwrap_or_default()
    };
    let to_timestamp = |date: String| {
        let argv = ["date", "-u", "-d", &date, "+%s"];
        host.run(&argv).stdout.trim().parse::<u64>().unwrap_or(0)
    };
    let text = openssl(&["-text"]);
    let bits = text.split("Public-Key: (").nth(1)?.split(' ').next()?.parse::<u32>().ok()?;
    let names: Vec<String> = openssl(&["-ext", "subjectAltName"])
        .lines()
        .skip(1)
        .flat_map(|line| line.split(", "))
        .filter_map(|name| Some(full_address(name.trim().split_once(':')?.1)))
        .collect();
    Some(json!({
        "filename": name,
        "fingerprint": certificates::fingerprint(&der),
        "issuer": field(&["-issuer", "-nameopt", "compat"]).trim_start_matches("issuer="),
        "notafter": to_timestamp(field(&["-enddate"])),
        "notbefore": to_timestamp(field(&["-startdate"])),
        "pem": pem,
        "public-key-bits": bits,
        "public-key-type": "rsaEncryption",
        "san": names,
        "subject": field(&["-subject", "-nameopt", "compat"]),
    }))
}

/// Expands an IPv6 address to its full form, as PVE does.
fn full_address(text: &str) -> String {
    match text.parse::<std::net::Ipv6Addr>() {
        Ok(address) => address.segments().map(|part| format!("{part:04x}")).to_vec().join(":"),
        Err(_) => text.to_owned(),
    }
}

const DATACENTER_CFG: &str = "/etc/pve/datacenter.cfg";
const KEYBOARDS: &[&str] = &[
    "de", "de-ch", "da", "en-gb", "en-us", "es", "fi", "fr", "fr-be", "fr-ca", "fr-ch", "hu", "is", "it",
    "ja", "lt", "mk", "nl", "no", "pl", "pt", "pt-br", "sv", "sl", "tr",
];
const SHUTDOWN_POLICIES: [&str; 4] = ["freeze", "failover", "conditional", "migrate"];

/// `GET /cluster/options`.
pub fn options(host: &Host) -> ApiResult {
    let guests = crate::guests::cluster_guests(host);
    let tags = guests.iter().filter_map(|(_, guest)| guest.value("tags")).flat_map(super::user_cfg::list);
    let mut map = Map::new();
    for (key, value) in [
        ("allowed-tags", json!(tags.collect::<std::collections::BTreeSet<_>>())),
        ("description", json!("")),
        ("mac_prefix", json!("BC:24:11")),
    ] {
        map.insert(key.to_owned(), value);
    }
    let text = host.read_text(DATACENTER_CFG).unwrap_or_default();
    for (key, value) in text.lines().filter_map(|line| line.split_once(": ")) {
        let pairs = || value.split(',').filter_map(|pair| pair.split_once('='));
        let is_property_string = pairs().next().is_some();
        let value = if is_property_string {
            Value::Object(pairs().map(|(key, value)| (key.to_owned(), value.into())).collect())
        } else {
            value.into()
        };
        map.insert(key.to_owned(), value);
    }
    Ok(Value::Object(map).into())
}

/// `PUT /cluster/options`.
pub fn change_options(request: &Request<'_>) -> ApiResult {
    let host = request.host;
    request.caller.require(host, "/", "Sys.Modify")?;
    let schema = [
        optional("ha", Kind::Text),
        optional("keyboard", Kind::OneOf(KEYBOARDS)),
        optional("migration", Kind::Format(migration_error)),
    ];
    schema::verify(&schema, &request.params)?;
    if let Some(policy) = request.params.get("ha").map(|ha| ha.trim_start_matches("shutdown_policy="))
        && !SHUTDOWN_POLICIES.contains(&policy)
    {
        let problem = format!(
            "invalid format - format error\nha.shutdown_policy: value '{policy}' does not have a value in the enumeration '{}'\n",
            SHUTDOWN_POLICIES.join(", ")
        );
        return Err(ApiError::parameters([("ha".to_owned(), problem)].into()));
    }
    lock::with_cluster_lock(host, "file-datacenter_cfg", || {
        let text = host.read_text(DATACENTER_CFG).unwrap_or_default();
        let mut options: std::collections::BTreeMap<&str, &str> =
            text.lines().filter_map(|line| line.split_once(": ")).collect();
        options.extend(request.params.iter().map(|(key, value)| (key.as_str(), value.as_str())));
        // The file starts with the description, even if it is empty.
        let lines: String = options.iter().map(|(key, value)| format!("{key}: {value}\n")).collect();
        host.write(DATACENTER_CFG, format!("\n{lines}").as_bytes(), 0o640)?;
        Ok(Value::Null.into())
    })
}

fn migration_error(text: &str) -> Option<String> {
    let is_valid = |part: &str| match part.split_once('=').unwrap_or(("type", part)) {
        ("network", network) => schema::is_network(network),
        (key, kind) => key == "type" && ["secure", "insecure"].contains(&kind),
    };
    (!text.split(',').all(is_valid)).then(|| "format error".to_owned())
}
