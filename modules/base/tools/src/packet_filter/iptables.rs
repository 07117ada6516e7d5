//! Parses the output of `iptables-save -t filter` (iptables-save(8), iptables-extensions(8)).

use super::ipset::Sets;
use super::{Condition, Decision, Rule, Table, Verdict, parse_network};

pub(super) fn parse(text: &str, is_ipv4: bool, sets: &Sets) -> Table {
    let mut table = Table { is_ipv4, is_ipv6: !is_ipv4, ..Table::default() };
    for line in text.lines() {
        if let Some(chain) = line.strip_prefix(':') {
            let mut tokens = chain.split_whitespace();
            let (Some(name), policy) = (tokens.next(), tokens.next()) else { continue };
            table.chain(name);
            if name == "INPUT" {
                let policy = if policy == Some("ACCEPT") { Decision::Accepted } else { Decision::Dropped };
                table.entry_chains.push((name.to_owned(), policy));
            }
        } else if let Some(rest) = line.strip_prefix("-A ") {
            let tokens: Vec<&str> = rest.split_whitespace().collect();
            if let Some((chain, tokens)) = tokens.split_first() {
                table.chain(chain).push(parse_rule(tokens, sets));
            }
        }
    }
    table
}

fn parse_rule(tokens: &[&str], sets: &Sets) -> Rule {
    let (mut conditions, mut verdict) = (Vec::new(), Verdict::Continue);
    let mut tokens = tokens.iter().copied();
    let mut is_negated = false;
    while let Some(token) = tokens.next() {
        if token == "!" {
            is_negated = true;
            continue;
        }
        let condition = match token {
            "-p" => tokens.next().map(|protocol| Condition::Protocol(protocol.to_owned())),
            "-s" => tokens.next().map(|source| match parse_network(source) {
                Some(network) => Condition::Sources(vec![network]),
                None => Condition::Unknown,
            }),
            "--match-set" => {
                let set = tokens.next().and_then(|name| sets.get(name));
                Some(match (set, tokens.next()) {
                    (Some(set), Some("src")) => Condition::Sources(set.clone()),
                    _ => Condition::Unknown,
                })
            }
            // Only unicast packets are evaluated, so these address types never match.
            "--src-type" | "--dst-type" => tokens.next().map(|kind| match kind {
                "BROADCAST" | "MULTICAST" | "ANYCAST" => Condition::Sources(Vec::new()),
                _ => Condition::Unknown,
            }),
            "-i" => tokens.next().map(|name| Condition::Interface(name.to_owned())),
            "--dport" | "--dports" => tokens.next().map(ports),
            "--ctstate" | "--state" => tokens
                .next()
                .map(|states| Condition::NewConnection(states.split(',').any(|state| state == "NEW"))),
            "-j" | "-g" => {
                verdict = match (token, tokens.next().unwrap_or_default()) {
                    (_, "ACCEPT") => Verdict::Accept,
                    (_, "DROP" | "REJECT") => Verdict::Drop,
                    (_, "RETURN") => Verdict::Return,
                    ("-g", chain) => Verdict::Goto(chain.to_owned()),
                    (_, chain) => Verdict::Jump(chain.to_owned()),
                };
                // The remaining arguments are options of the target.
                break;
            }
            // Neither the name of a match module nor a comment is a condition.
            "-m" => {
                tokens.next();
                None
            }
            "--comment" => {
                skip_quoted(&mut tokens);
                None
            }
            option if option.starts_with('-') => Some(Condition::Unknown),
            _ => None,
        };
        if let Some(condition) = condition {
            conditions.push(if is_negated { Condition::Not(Box::new(condition)) } else { condition });
            is_negated = false;
        }
    }
    Rule { conditions, verdict }
}

fn skip_quoted<'w>(tokens: &mut impl Iterator<Item = &'w str>) {
    let Some(first) = tokens.next() else { return };
    if !first.starts_with('"') || (first.len() > 1 && first.ends_with('"')) {
        return;
    }
    for token in tokens {
        if token.ends_with('"') {
            return;
        }
    }
}

fn ports(text: &str) -> Condition {
    let parse_range = |part: &str| {
        let (first, last) = part.split_once(':').unwrap_or((part, part));
        Some((first.parse().ok()?, last.parse().ok()?))
    };
    text.split(',').map(parse_range).collect::<Option<_>>().map_or(Condition::Unknown, Condition::Ports)
}
