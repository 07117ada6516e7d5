//! Describes what the crate makes of a file, in the form in which `record.pl` describes what Proxmox VE makes of it.

use std::collections::BTreeSet;

use formats::ceph_conf::CephConf;
use formats::firewall_file::{FirewallFile, Rule, Scope};
use formats::guest_file::{GuestFile, Heading, Kind};
use formats::jobs::{self, Selection};
use formats::mappings::Mappings;
use formats::pmxcfs::datacenter_property;
use formats::section_file::{Dialect, SectionFile};
use formats::storages::Storages;
use formats::user_config::UserConfig;
use formats::vzdump_cron::CronJob;
use formats::{boolean, guest_config, ha_config, list, package_version, property_string, replication};
use serde_json::{Value, json};

pub fn answer(file: &str, text: &str) -> Value {
    let (bytes, sections) = (text.as_bytes(), SectionFile::parse(Dialect::of(file), text));
    let digit = |flag: Option<bool>| flag.map(|is_on| u8::from(is_on).to_string());
    match file {
        "storage.cfg" => Storages::parse(text).iter().map(|storage| {
            let mut answer = json!({
                "type": storage.kind, "enabled": storage.is_enabled(), "nodes": storage.nodes().map(BTreeSet::from_iter),
                "content": storage.contents(),
            });
            if storage.kind != "zfspool" {
                (answer["shared"], answer["path"]) = (json!(storage.is_shared()), json!(storage.path()));
            }
            (storage.id.clone(), answer)
        }).collect::<Value>(),
        "ha/resources.cfg" => ha_config::resources(bytes).iter().map(|resource| {
            let values = ["state", "failback", "max_restart", "comment"].map(|key| (key, resource.value(key)));
            (resource.sid(), Value::from_iter(values))
        }).collect::<Value>(),
        "ha/rules.cfg" => ha_config::rules(bytes).iter().map(|rule| {
            let mut answer = json!({
                "type": rule.kind, "enabled": rule.is_enabled(), "resources": BTreeSet::from_iter(rule.list("resources")),
                "comment": rule.value("comment"),
            });
            match rule.kind.as_str() {
                "node-affinity" => (answer["strict"], answer["nodes"]) = (json!(rule.is_strict()), json!(rule.nodes())),
                _ => answer["affinity"] = json!(rule.value("affinity")),
            }
            (rule.id.clone(), answer)
        }).collect::<Value>(),
        "ha/groups.cfg" => ha_config::rules(bytes).iter().map(|group| {
            let [restricted, nofailback] = ["restricted", "nofailback"].map(|key| group.flag(key) == Some(true));
            let nodes = BTreeSet::from_iter(group.list("nodes"));
            (group.id.clone(), json!({"nodes": nodes, "restricted": restricted, "nofailback": nofailback}))
        }).collect::<Value>(),
        "replication.cfg" => replication::jobs(bytes).into_iter().map(|job| {
            (job.id, json!({"target": job.target, "source": job.source, "schedule": job.schedule, "enabled": job.is_enabled}))
        }).collect::<Value>(),
        "jobs.cfg" => jobs::backup_jobs(bytes).into_iter().map(|job| {
            let with_ids = |kind: &str, ids: &[u32]| [vec![kind.to_owned()], ids.iter().map(u32::to_string).collect()].concat();
            let selection = match job.selection {
                Selection::Pool(pool) => vec!["pool".to_owned(), pool],
                Selection::Guests(ids) => with_ids("guests", &ids),
                Selection::AllExcept(ids) => with_ids("all", &ids),
            };
            let answer = json!({
                "selection": selection, "schedule": job.schedule, "node": job.node, "storage": job.storage,
                "enabled": job.is_enabled, "repeat-missed": job.repeats_missed,
            });
            (job.id, answer)
        }).collect::<Value>(),
        "mapping/pci.cfg" => sections.sections().filter_map(|section| {
            let (mappings, line) = (Mappings::parse(text, "", ""), format!("hostpci0: mapping={}", section.id));
            let device = mappings.for_device(&line)?;
            let nodes: Vec<_> = ["pve1", "pve2", "pve3"].into_iter().filter(|node| device.is_available_on(node)).collect();
            let is_live = device.supports_live_migration();
            (is_live || !nodes.is_empty()).then(|| (section.id.clone(), json!({"nodes": nodes, "live": is_live})))
        }).collect::<Value>(),
        "domains.cfg" => json!({"tfa": sections.get("pam").and_then(|realm| realm.value("tfa"))}),
        "sdn/zones.cfg" => sections.sections().map(|zone| {
            (zone.id.clone(), json!({"nodes": BTreeSet::from_iter(zone.list("nodes")), "peers": zone.list("peers")}))
        }).collect::<Value>(),
        "datacenter.cfg" => json!({
            "network": datacenter_property(text, "migration", "network"),
            "policy": datacenter_property(text, "ha", "shutdown_policy"),
        }),
        "qemu-server/100.conf" => guest(Kind::Qemu, text),
        "lxc/100.conf" => guest(Kind::Lxc, text),
        "ceph.conf" => {
            let conf = CephConf::parse(text);
            let keys = [("global", "mon_host"), ("global", "public_network"), ("mon.pve1", "public_addr")];
            keys.into_iter().map(|(section, key)| (key, conf.value(section, key).unwrap_or_default())).collect()
        }
        "firewall/cluster.fw" => firewall(Scope::Cluster, text),
        "nodes/pve1/host.fw" => firewall(Scope::Host, text),
        "firewall/100.fw" => firewall(Scope::Guest, text),
        "vzdump.cron" => (1..).zip(text.split('\n')).filter_map(|(number, line)| {
            let job = CronJob::parse(line)?;
            Some((format!("line {number}"), json!({"enabled": job.is_enabled, "options": job.options()})))
        }).collect::<Value>(),
        "user.cfg" => users(UserConfig::parse(text)),
        "versions" => {
            let (first, second) = text.split_once(' ').expect("two versions");
            json!({"order": package_version::compare(first, second) as i8})
        }
        "list" => json!({"items": list::items(text).collect::<Vec<_>>()}),
        "boolean" => json!({"value": digit(boolean::parse(text))}),
        "property string" => json!({
            "file": property_string::get_default(text, "file"), "size": property_string::get(text, "size"),
            "on": digit(property_string::flag(text, "on")),
        }),
        _ => panic!("unknown file {file}"),
    }
}

fn guest(kind: Kind, text: &str) -> Value {
    let (config, file) = (guest_config::parse(kind, text), GuestFile::parse(kind, text));
    let mut volumes: Vec<_> = config
        .volumes
        .iter()
        .chain(&config.inactive_volumes)
        .map(|volume| {
            let section = format!("{:?}", volume.section).to_lowercase();
            format!(
                "{section} {} {} {} {}",
                volume.key,
                volume.storage,
                volume.size,
                u8::from(volume.is_replicated)
            )
        })
        .collect();
    volumes.sort();
    let snapshots: BTreeSet<_> = file
        .parts()
        .filter_map(|part| match &part.heading {
            Heading::Snapshot(name) => Some(name),
            _ => None,
        })
        .collect();
    let startup = config.startup;
    let startup = [Some(startup.order()).filter(|order| *order != u64::MAX), Some(startup.up), startup.down];
    json!({
        "name": config.name, "onboot": config.starts_on_boot, "template": config.is_template, "locked": config.lock.is_some(),
        "memory": config.memory.to_string(), "startup": startup.map(|number| number.map(|number| number.to_string())),
        "volumes": volumes, "snapshots": snapshots, "bridge": config.bridges.first(), "firewall": config.has_firewall,
        "id_maps": config.id_maps.iter().map(|map| map.first_id.to_string()).collect::<Vec<_>>(),
    })
}

fn firewall(scope: Scope, text: &str) -> Value {
    let file = FirewallFile::parse(scope, text);
    let describe = |rules: Vec<Rule<'_>>| -> Value {
        let valid = rules
            .iter()
            .filter(|rule| rule.unparsed.is_empty() && ["in", "out", "group"].contains(&&*rule.kind));
        valid.map(|rule| json!([rule.is_enabled, rule.kind, rule.action, rule.options])).collect()
    };
    let entries = |entries: Vec<&str>| -> Value {
        let entries = entries.iter().map(|entry| entry.split_whitespace().collect::<String>());
        entries
            .filter(|entry| ["10.0.0.1", "10.1.0.0/24", "dc/office"].contains(&entry.trim_start_matches('!')))
            .collect()
    };
    json!({
        "enable": file.enable(), "ebtables": scope != Scope::Cluster || file.uses_ebtables(),
        "policy": file.policy("in").filter(|_| scope != Scope::Host), "aliases": file.aliases(), "rules": describe(file.rules()),
        "groups": file.groups().into_iter().map(|(name, rules)| (name, describe(rules))).collect::<Value>(),
        "sets": file.ip_sets().into_iter().map(|(name, set)| (name, entries(set))).collect::<Value>(),
    })
}

fn users(mut config: UserConfig) -> Value {
    config.pools.retain(|_, guests| !guests.is_empty());
    let grants = config.grants.iter().map(|grant| {
        format!("{} {} {} {}", grant.path, grant.grantee, grant.role, u8::from(grant.propagates))
    });
    json!({
        "users": config.users.iter().map(|(id, user)| (id, json!([user.is_enabled, user.expires, user.comment]))).collect::<Value>(),
        "tokens": config.tokens.iter().map(|(id, token)| (id, json!([token.has_separate_privileges, token.expires]))).collect::<Value>(),
        "groups": config.groups.iter().map(|(id, group)| (id, json!([group.members, group.comment]))).collect::<Value>(),
        "roles": config.roles, "pools": config.pools, "grants": grants.collect::<BTreeSet<_>>(),
    })
}
