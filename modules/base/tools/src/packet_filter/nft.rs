//! Parses the output of `nft --json list ruleset` (libnftables-json(5)).

use anyhow::Context;
use serde_json::Value;

use super::{Condition, Decision, Rule, Table, Verdict, parse_network};

/// Returns each table with its family and name, such as `ip filter`.
pub(super) fn parse(text: &str) -> anyhow::Result<Vec<(String, Table)>> {
    let ruleset: Value = serde_json::from_str(text).context("the nftables ruleset is not valid JSON")?;
    let entries = ruleset["nftables"].as_array().context("the nftables ruleset has no \"nftables\" array")?;
    let mut tables: Vec<(String, Table)> = Vec::new();
    for entry in entries {
        let (object, is_rule) = match (&entry["chain"], &entry["rule"]) {
            (Value::Null, Value::Null) => continue,
            (Value::Null, rule) => (rule, true),
            (chain, _) => (chain, false),
        };
        let field = |key: &str| object[key].as_str().unwrap_or_default().to_owned();
        let family = field("family");
        let table_name = format!("{family} {}", field("table"));
        let index =
            tables.iter().position(|(existing_name, _)| *existing_name == table_name).unwrap_or_else(|| {
                tables.push((table_name, Table::default()));
                tables.len() - 1
            });
        let table = &mut tables[index].1;
        table.is_ipv4 = matches!(family.as_str(), "ip" | "inet");
        table.is_ipv6 = matches!(family.as_str(), "ip6" | "inet");
        let name = field(if is_rule { "chain" } else { "name" });
        let chain = table.chain(&name);
        if is_rule {
            chain.push(parse_rule(object["expr"].as_array().map(Vec::as_slice).unwrap_or_default()));
        } else if field("hook") == "input" && field("type") == "filter" {
            let policy = if field("policy") == "drop" { Decision::Dropped } else { Decision::Accepted };
            table.entry_chains.push((name, policy));
        }
    }
    Ok(tables)
}

fn parse_rule(expressions: &[Value]) -> Rule {
    let (mut conditions, mut verdict) = (Vec::new(), Verdict::Continue);
    for expression in expressions.iter().filter_map(Value::as_object) {
        for (key, value) in expression {
            match key.as_str() {
                "match" => conditions.extend(condition(value)),
                "accept" => verdict = Verdict::Accept,
                "drop" | "reject" => verdict = Verdict::Drop,
                "return" => verdict = Verdict::Return,
                "jump" => verdict = Verdict::Jump(target(value)),
                "goto" => verdict = Verdict::Goto(target(value)),
                "counter" | "log" | "comment" => {}
                // Anything else, such as a limit, a verdict map or an iptables match, is not modelled.
                _ => conditions.push(Condition::Unknown),
            }
        }
    }
    Rule { conditions, verdict }
}

fn target(value: &Value) -> String {
    value["target"].as_str().unwrap_or_default().to_owned()
}

fn condition(value: &Value) -> Vec<Condition> {
    let (left, right) = (&value["left"], &value["right"]);
    let payload = (left["payload"]["protocol"].as_str(), left["payload"]["field"].as_str());
    let mut conditions = match payload {
        (Some(protocol @ ("tcp" | "udp" | "th")), Some("dport")) => {
            let mut port_conditions = vec![ports(right)];
            if protocol != "th" {
                port_conditions.push(Condition::Protocol(protocol.to_owned()));
            }
            port_conditions
        }
        (Some("ip" | "ip6"), Some("saddr")) => vec![sources(right)],
        (Some("ip"), Some("protocol")) => vec![protocols(right)],
        _ => vec![match (left["meta"]["key"].as_str(), left["ct"]["key"].as_str()) {
            (Some("l4proto"), _) => protocols(right),
            (Some("iifname" | "iif"), _) => match right.as_str() {
                Some(name) => Condition::Interface(name.to_owned()),
                None => Condition::Unknown,
            },
            (_, Some("state")) => states(right),
            _ => Condition::Unknown,
        }],
    };
    if value["op"] == "!=" {
        conditions = match conditions.len() {
            1 => conditions.into_iter().map(|inner| Condition::Not(Box::new(inner))).collect(),
            _ => vec![Condition::Unknown],
        };
    }
    conditions
}

/// Returns the elements of a set or list, or a single value as a list of one.
fn elements(value: &Value) -> Vec<&Value> {
    match (&value["set"], value) {
        (Value::Array(elements), _) | (_, Value::Array(elements)) => elements.iter().collect(),
        _ => vec![value],
    }
}

fn ports(value: &Value) -> Condition {
    let port = |value: &Value| u16::try_from(value.as_u64()?).ok();
    let range = |value: &Value| match &value["range"] {
        Value::Array(bounds) => Some((port(bounds.first()?)?, port(bounds.get(1)?)?)),
        _ => port(value).map(|single_port| (single_port, single_port)),
    };
    let ranges: Option<Vec<_>> = elements(value).into_iter().map(range).collect();
    ranges.map_or(Condition::Unknown, Condition::Ports)
}

fn sources(value: &Value) -> Condition {
    let parse_source = |value: &Value| match (value.as_str(), &value["prefix"]) {
        (Some(text), _) => parse_network(text),
        (None, prefix) => parse_network(&format!("{}/{}", prefix["addr"].as_str()?, prefix["len"].as_u64()?)),
    };
    let networks: Option<Vec<_>> = elements(value).into_iter().map(parse_source).collect();
    networks.map_or(Condition::Unknown, Condition::Sources)
}

fn protocols(value: &Value) -> Condition {
    match elements(value).as_slice() {
        [Value::String(protocol)] => Condition::Protocol(protocol.clone()),
        _ => Condition::Unknown,
    }
}

fn states(value: &Value) -> Condition {
    Condition::NewConnection(elements(value).iter().any(|state| **state == "new" || **state == "untracked"))
}
