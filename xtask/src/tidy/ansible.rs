//! Rules for roles and playbooks: they only orchestrate, and every variable that they read is declared.

use std::collections::BTreeSet;

use super::Finding;
use super::sources::Source;

const ROLES: &str = "collection/roles/";
/// Maximum number of values in roles and playbooks that may contain Jinja statements.
const MAX_TEMPLATE_PROGRAMS: usize = 10;

/// Reports shell tasks and direct calls of Proxmox VE tools. Decisions and changes belong in modules.
pub fn roles_orchestrate(sources: &[Source]) -> Vec<Finding> {
    let patterns = ["ansible.builtin.shell:", "ansible.builtin.raw:", "pvecm ", "pvesh ", "corosync-"];
    let yaml = sources.iter().filter(|source| {
        source.has_extension("yml")
            && (source.path.starts_with(ROLES) || source.path.starts_with("playbooks/"))
    });
    let lines = yaml.flat_map(|source| source.lines().map(move |line| (source, line)));
    lines
        .filter_map(|(source, (line, text))| {
            let task = text.trim_start();
            let is_prose =
                ["#", "- name:", "name:", "fail_msg:", "msg:", "description:", "short_description:", "- "]
                    .iter()
                    .any(|prefix| task.starts_with(prefix));
            let pattern = patterns.iter().find(|pattern| task.contains(**pattern))?;
            let is_call = pattern.ends_with(':')
                || (!is_prose
                    && (task.contains("cmd:") || task.contains("argv:") || task.contains("command:")));
            is_call.then(|| Finding {
                path: source.path.clone(),
                line,
                message: format!("uses {pattern:?} instead of a module"),
            })
        })
        .collect()
}

/// Reports plays that do not set the linear strategy. If a user's ansible.cfg selects `free`, tasks do not wait for
/// other hosts and `any_errors_fatal` has no effect.
pub fn plays_are_linear(sources: &[Source]) -> Vec<Finding> {
    let playbooks =
        sources.iter().filter(|source| source.has_extension("yml") && source.path.starts_with("playbooks/"));
    let mut findings = Vec::new();
    for source in playbooks {
        let lines: Vec<(usize, &str)> = source.lines().collect();
        for (index, (line, text)) in
            lines.iter().enumerate().filter(|(_, (_, text))| text.starts_with("  hosts:"))
        {
            let next = lines.get(index + 1).map(|(_, text)| text.trim());
            if next != Some("strategy: ansible.builtin.linear") {
                let message =
                    format!("{:?} is not followed by \"strategy: ansible.builtin.linear\"", text.trim());
                findings.push(Finding { path: source.path.clone(), line: *line, message });
            }
        }
    }
    findings
}

/// Limits the number of YAML values that contain Jinja statements ("template programs"), because their logic cannot be
/// tested. If the limit is exceeded, all such values are reported.
pub fn few_template_programs(sources: &[Source]) -> Vec<Finding> {
    let is_role_or_playbook = |source: &&Source| {
        let is_in_role = source.path.starts_with(ROLES) && !source.path.contains("/files/");
        source.has_extension("yml") && (is_in_role || source.path.starts_with("playbooks/"))
    };
    let locations = sources.iter().filter(is_role_or_playbook).flat_map(|source| {
        template_program_lines(source).into_iter().map(move |first_line| (source, first_line))
    });
    let locations: Vec<(&Source, usize)> = locations.collect();
    let message = format!(
        "is one of {} template programs, but at most {MAX_TEMPLATE_PROGRAMS} are allowed: move the logic to a module, and \
         select values with sddc.pve.collect",
        locations.len()
    );
    let findings = locations.iter().map(|(source, line)| Finding {
        path: source.path.clone(),
        line: *line,
        message: message.clone(),
    });
    findings.filter(|_| locations.len() > MAX_TEMPLATE_PROGRAMS).collect()
}

/// Returns the first line of each value that contains a Jinja statement. The lines of a block scalar are indented below
/// its key.
fn template_program_lines(source: &Source) -> BTreeSet<usize> {
    let mut first_lines = BTreeSet::new();
    let mut block: Option<(usize, usize)> = None;
    for (line, text) in source.lines().filter(|(_, text)| !text.trim().is_empty()) {
        let indent = text.len() - text.trim_start().len();
        block = block.filter(|(_, key_indent)| indent > *key_indent);
        if block.is_none() && text.trim_start().starts_with('#') {
            continue;
        }
        if text.contains("{%") {
            first_lines.insert(block.map_or(line, |(first, _)| first));
        }
        if block.is_none() && text.trim_end_matches('-').ends_with(['>', '|']) {
            block = Some((line, indent));
        }
    }
    first_lines
}

/// Reports `pve_…` variables that a role reads but that are not declared in any role's argument_specs.yml.
pub fn role_variables_declared(sources: &[Source]) -> Vec<Finding> {
    let declared: BTreeSet<&str> = sources
        .iter()
        .filter(|source| source.path.starts_with(ROLES) && source.path.ends_with("meta/argument_specs.yml"))
        .flat_map(|source| source.lines().filter_map(|(_, line)| line.trim().strip_suffix(':')))
        .collect();
    let role_files = sources.iter().filter(|source| {
        let directory = source.path.strip_prefix(ROLES).and_then(|path| path.split('/').nth(1));
        matches!(directory, Some("tasks" | "templates" | "defaults" | "vars" | "handlers"))
    });
    let mut findings = Vec::new();
    for source in role_files {
        for (line, text) in source.lines() {
            for name in variables(text).into_iter().filter(|name| !declared.contains(name)) {
                findings.push(Finding {
                    path: source.path.clone(),
                    line,
                    message: format!("{name} is not declared in any argument_specs.yml"),
                });
            }
        }
    }
    findings
}

/// Returns the public `pve_…` variables in a line. This excludes `sddc.pve.pve_…`, `__pve_…` and keys of a
/// result.
fn variables(line: &str) -> Vec<&str> {
    let line = if line.trim_start().starts_with('#') { "" } else { line };
    let is_identifier_char = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut names = Vec::new();
    let mut position = 0;
    while let Some(start) = line[position..].find("pve_").map(|offset| position + offset) {
        let end = line[start..].find(|c| !is_identifier_char(c)).map_or(line.len(), |offset| start + offset);
        let previous_char = line[..start].chars().next_back();
        if !previous_char.is_some_and(|c| is_identifier_char(c) || ".'\"/-".contains(c)) {
            names.push(&line[start..end]);
        }
        position = end;
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(path: &str, text: &str) -> Source {
        Source { path: path.into(), text: text.into() }
    }

    #[test]
    fn a_shell_task_or_a_pve_tool_in_a_role_is_reported() {
        let count_findings =
            |text: &str| roles_orchestrate(&[source("collection/roles/cluster/tasks/main.yml", text)]).len();
        assert_eq!(count_findings("  ansible.builtin.shell: |\n"), 1);
        assert_eq!(count_findings("    cmd: pvecm status\n"), 1);
        assert_eq!(count_findings("- name: Join as pvecm add does\n"), 0);
    }

    #[test]
    fn a_play_without_a_strategy_is_reported() {
        let count_findings = |text: &str| plays_are_linear(&[source("playbooks/a.yml", text)]).len();
        assert_eq!(count_findings("- name: A\n  hosts: all\n  strategy: ansible.builtin.linear\n"), 0);
        assert_eq!(count_findings("- name: A\n  hosts: all\n  tasks: []\n"), 1);
    }

    #[test]
    fn template_programs_are_counted_per_value_and_reported_above_the_limit() {
        let two_programs = "# {% no %}\na: >-\n  {% for x in y %}\n\n  {% endfor %}\nb: >-\n  {{ c }}\nd: \"{% if e %}{% endif %}\"\n";
        let lines = |last_path: &str| -> Vec<usize> {
            let mut sources: Vec<Source> =
                (0..5).map(|_| source("playbooks/vars/a.yml", two_programs)).collect();
            sources.push(source(last_path, "a: \"{% if b %}{% endif %}\"\n"));
            few_template_programs(&sources).iter().map(|finding| finding.line).collect()
        };
        assert_eq!(lines("collection/roles/a/tasks/main.yml"), [2, 8, 2, 8, 2, 8, 2, 8, 2, 8, 1]);
        assert!(lines("collection/roles/a/files/rules.yml").is_empty());
    }

    #[test]
    fn an_undeclared_variable_is_reported() {
        let specs = source("collection/roles/a/meta/argument_specs.yml", "    options:\n      pve_links:\n");
        let tasks = source("collection/roles/a/tasks/main.yml", "  when: pve_links and not pve_link\n");
        let findings = role_variables_declared(&[specs, tasks]);
        assert_eq!(findings.len(), 1);
        assert_eq!(findings[0].message, "pve_link is not declared in any argument_specs.yml");
    }

    #[test]
    fn module_names_and_internal_names_are_not_public_variables() {
        assert!(variables("  sddc.pve.pve_cluster_info:").is_empty());
        assert!(variables("  register: __pve_info  # pve").is_empty());
        assert_eq!(variables("x: \"{{ pve_a | default(pve_b) }}\""), ["pve_a", "pve_b"]);
    }
}
