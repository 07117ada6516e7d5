//! Parses the files of the Proxmox VE firewall (PVE/Firewall.pm, `generic_fw_config_parser`), and edits the rules that
//! end with a marker comment. An edit preserves all other bytes.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::etc_pve::ROOT;
use crate::setting_line::{is_name, is_space, without_end};

const LOG_LEVELS: [&str; 9] =
    ["emerg", "alert", "crit", "err", "warning", "notice", "info", "debug", "nolog"];

/// What a file applies to. This determines which sections and values it may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The datacenter.
    Cluster,
    /// A node.
    Host,
    /// A guest.
    Guest,
    /// A VNet.
    Vnet,
}

/// A firewall file.
#[derive(Clone, Debug)]
pub struct FirewallFile<'t> {
    scope: Scope,
    /// The sections, whose texts add up to the file. The first has no heading.
    pub sections: Vec<Section<'t>>,
}

/// A heading and the lines up to the next one.
#[derive(Clone, Debug)]
pub struct Section<'t> {
    /// What the lines are.
    pub heading: Heading,
    /// The text, including the heading.
    pub text: &'t str,
}

/// The kind of a section. Names are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Heading {
    /// Lines before the first heading, or below one with an invalid name.
    Ignored,
    /// `[OPTIONS]`.
    Options,
    /// `[ALIASES]`.
    Aliases,
    /// `[RULES]`.
    Rules,
    /// `[group NAME]`.
    Group(String),
    /// `[IPSET NAME]`.
    IpSet(String),
}

/// A rule, such as `IN SSH(ACCEPT) -source 10.0.0.0/24`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule<'t> {
    /// The whole line.
    pub line: &'t str,
    /// Whether the line does not begin with `|`.
    pub is_enabled: bool,
    /// `in`, `out`, `forward` or `group`.
    pub kind: String,
    /// The action, a macro with an action, or the name of a security group.
    pub action: &'t str,
    /// The options by their shortest name, such as `p` and `dport`.
    pub options: BTreeMap<&'t str, &'t str>,
    /// The text from the first malformed or unknown option on. Proxmox VE skips a rule that has any.
    pub unparsed: &'t str,
}

/// Returns the path of a guest's file.
pub fn guest_path(vmid: u32) -> String {
    format!("{ROOT}/firewall/{vmid}.fw")
}

impl<'t> FirewallFile<'t> {
    /// Parses a file. A line that is not exactly a heading, such as `[RULES] # ours`, does not end a section.
    pub fn parse(scope: Scope, text: &'t str) -> Self {
        let mut sections = Vec::new();
        let (mut heading, mut start, mut end) = (Heading::Ignored, 0, 0);
        for line in text.split_inclusive('\n') {
            if let Some(next) = Heading::parse(scope, line) {
                sections.push(Section { heading, text: &text[start..end] });
                (heading, start) = (next, end);
            }
            end += line.len();
        }
        sections.push(Section { heading, text: &text[start..] });
        Self { scope, sections }
    }

    /// Returns the option `enable`. A value above 1 is the Unix time at which the firewall was enabled for one minute.
    pub fn enable(&self) -> Option<u64> {
        let allows_time = matches!(self.scope, Scope::Cluster | Scope::Vnet);
        let is_time = |value: &str| allows_time && value.bytes().all(|byte| byte.is_ascii_digit());
        self.option("enable")
            .filter(|value| ["0", "1"].contains(value) || is_time(value))
            .find_map(|value| value.parse().ok())
    }

    /// Returns whether the option `enable` is set, and not to 0.
    pub fn is_enabled(&self) -> bool {
        self.enable().is_some_and(|value| value != 0)
    }

    /// Returns whether the datacenter's option `ebtables` is on, as it is by default.
    pub fn uses_ebtables(&self) -> bool {
        self.option("ebtables").find(|value| ["0", "1"].contains(value)) != Some("0")
    }

    /// Returns the policy for the direction `in`, `out` or `forward`, in lower case.
    pub fn policy(&self, direction: &str) -> Option<String> {
        let is_valid = |policy: &String| {
            ["accept", "drop"].contains(&policy.as_str()) || policy == "reject" && self.scope != Scope::Vnet
        };
        self.option(&format!("policy_{direction}")).map(str::to_lowercase).find(is_valid)
    }

    /// Returns the address of each alias, by its name in lower case.
    pub fn aliases(&self) -> BTreeMap<String, &'t str> {
        let aliases = self.lines(Heading::Aliases).filter_map(|line| {
            let line = line.split_once('#').map_or(line, |(before, _)| before.trim_end_matches(is_space));
            line.split_once(is_space)
        });
        let is_address = |text: &str| text.parse::<IpAddr>().is_ok() || text.parse::<IpNet>().is_ok();
        aliases
            .filter(|(_, address)| is_address(address))
            .map(|(name, address)| (name.to_lowercase(), address))
            .collect()
    }

    /// Returns the entries of each IP set, without comments. A later set replaces one with the same name.
    pub fn ip_sets(&self) -> BTreeMap<&str, Vec<&'t str>> {
        let sets = self.sections.iter().filter_map(|section| match &section.heading {
            Heading::IpSet(name) => Some((name.as_str(), section.lines().map(without_comment).collect())),
            _ => None,
        });
        sets.collect()
    }

    /// Returns the rules of each security group. A later group replaces one with the same name.
    pub fn groups(&self) -> BTreeMap<&str, Vec<Rule<'t>>> {
        let groups = self.sections.iter().filter_map(|section| match &section.heading {
            Heading::Group(name) => Some((name.as_str(), section.lines().filter_map(Rule::parse).collect())),
            _ => None,
        });
        groups.collect()
    }

    /// Returns the rules outside the security groups.
    pub fn rules(&self) -> Vec<Rule<'t>> {
        self.lines(Heading::Rules).filter_map(Rule::parse).collect()
    }

    /// Returns the values of an option from last to first, because the last valid one wins.
    fn option(&self, key: &str) -> impl Iterator<Item = &'t str> {
        let options = self.lines(Heading::Options).filter_map(|line| line.split_once(':'));
        let values = options
            .filter(|(name, _)| name.eq_ignore_ascii_case(key))
            .map(|(_, value)| value.trim_matches(is_space));
        values.collect::<Vec<_>>().into_iter().rev()
    }

    fn lines(&self, heading: Heading) -> impl Iterator<Item = &'t str> {
        self.sections.iter().filter(move |section| section.heading == heading).flat_map(Section::lines)
    }
}

impl<'t> Section<'t> {
    /// Returns the lines below the heading that are neither blank nor comments.
    fn lines(&self) -> impl Iterator<Item = &'t str> + use<'t> {
        self.text.split('\n').skip(1).map(trim).filter(|line| !without_comment(line).is_empty())
    }
}

impl Heading {
    fn parse(scope: Scope, line: &str) -> Option<Self> {
        let (title, rest) = trim(line).strip_prefix('[')?.split_once(']')?;
        let title = title.to_lowercase();
        let has_objects = matches!(scope, Scope::Cluster | Scope::Guest);
        let Some((kind, name)) = title.split_once(is_space) else {
            let heading = match title.as_str() {
                "options" => Self::Options,
                "rules" => Self::Rules,
                "aliases" if has_objects => Self::Aliases,
                _ => return None,
            };
            return rest.is_empty().then_some(heading);
        };
        let name = name.trim_start_matches(is_space);
        let heading = match kind {
            "group" if scope == Scope::Cluster => Self::Group(name.to_owned()),
            "ipset" if has_objects => Self::IpSet(name.to_owned()),
            _ => return None,
        };
        let is_heading = !name.is_empty() && !name.contains(is_space) && without_comment(rest).is_empty();
        is_heading.then(|| if is_name(name, "-_") { heading } else { Self::Ignored })
    }
}

impl<'t> Rule<'t> {
    fn parse(line: &'t str) -> Option<Self> {
        let split_word = |text: &'t str| {
            let (word, rest) = text.split_once(is_space).unwrap_or((text, ""));
            (!word.is_empty()).then(|| (word, rest.trim_start_matches(is_space)))
        };
        let text = without_comment(line);
        let (kind, rest) = split_word(text.trim_prefix('|'))?;
        let kind = kind.to_lowercase();
        let (action, mut unparsed) = split_word(rest)?;
        let mut options = BTreeMap::new();
        while let Some((flag, rest)) = unparsed.split_once(' ')
            && let Some((value, rest)) = split_word(rest)
        {
            let name = match (flag, flag.strip_prefix("--").or(flag.strip_prefix('-'))) {
                ("-i", _) => "i",
                _ if kind == "group" => break,
                ("-p", _) | (_, Some("proto")) => "p",
                (_, Some(name @ ("dport" | "sport" | "source" | "dest" | "icmp-type"))) => name,
                (_, Some("log")) if LOG_LEVELS.contains(&value) => "log",
                _ => break,
            };
            options.insert(name, value);
            unparsed = rest;
        }
        Some(Self { line, is_enabled: !text.starts_with('|'), kind, action, options, unparsed })
    }

    /// Returns whether this is a well-formed rule for incoming traffic with this action, even if it is disabled.
    pub fn is_incoming(&self, action: &str) -> bool {
        self.kind == "in" && self.action == action && self.unparsed.is_empty()
    }
}

/// Returns the datacenter's file with `desired` in place of the rules that end with `marker`. If there are no such
/// rules, the new ones are added after all other rules.
pub fn with_rules_replaced(text: &str, marker: &str, desired: &[String]) -> String {
    if marked_rules(text, marker) == desired {
        return text.to_owned();
    }
    let marked = rule_lines(text).into_iter().filter(|(_, line)| line.ends_with(marker));
    replace_lines(text, &marked.map(|(index, _)| index).collect::<Vec<_>>(), desired)
}

/// Returns the datacenter's file with those of the `desired` rules added that it lacks.
pub fn with_rules_added(text: &str, mut desired: Vec<String>) -> String {
    let existing = rule_lines(text);
    desired.retain(|rule| !existing.iter().any(|(_, line)| line == rule));
    replace_lines(text, &[], &desired)
}

/// Lists the rules in the datacenter's file that end with `marker`, including disabled ones.
pub fn marked_rules<'t>(text: &'t str, marker: &str) -> Vec<&'t str> {
    rule_lines(text).into_iter().map(|(_, line)| line).filter(|line| line.ends_with(marker)).collect()
}

/// Returns the file with `desired` in place of the lines with the indices `replaced`, or else after the last rule.
fn replace_lines(text: &str, replaced: &[usize], desired: &[String]) -> String {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let last_rule = rule_lines(text).pop();
    let position = replaced.first().copied().or(last_rule.map(|(index, _)| index + 1)).unwrap_or(lines.len());
    let mut edited = lines[..position].concat();
    if !desired.is_empty() {
        if !edited.is_empty() && !edited.ends_with('\n') {
            edited.push('\n');
        }
        match last_rule {
            None => edited.push_str("\n[RULES]\n\n"),
            Some((_, line)) if replaced.is_empty() && line.starts_with('[') => edited.push('\n'),
            Some(_) => {}
        }
        edited.extend(desired.iter().flat_map(|rule| [rule, "\n"]));
    }
    edited
        .extend((position..lines.len()).filter(|index| !replaced.contains(index)).map(|index| lines[index]));
    edited
}

/// Returns the heading `[RULES]` and the rules below it, each with the index of its line. The `|` of a disabled rule is
/// stripped, so that a rule that the administrator has disabled is recognised and stays disabled.
fn rule_lines(text: &str) -> Vec<(usize, &str)> {
    let sections = FirewallFile::parse(Scope::Cluster, text).sections;
    let lines = sections
        .iter()
        .flat_map(|section| section.text.split_inclusive('\n').map(|line| (&section.heading, line)));
    // A comment line does not count as the last rule, because it may refer to what follows it.
    let rules = lines
        .enumerate()
        .filter(|(_, (heading, line))| **heading == Heading::Rules && !without_comment(line).is_empty());
    rules.map(|(index, (_, line))| (index, line.trim().trim_start_matches('|'))).collect()
}

/// Removes the whitespace around a line, except for a carriage return.
fn trim(line: &str) -> &str {
    without_end(line).trim_matches([' ', '\t'])
}

fn without_comment(line: &str) -> &str {
    line.split('#').next().unwrap_or_default().trim_matches(is_space)
}
