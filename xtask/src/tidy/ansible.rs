//! Roles and playbooks: they orchestrate, and every variable that they read is declared.

use std::collections::BTreeSet;

use super::Finding;
use super::sources::Source;

const ROLES: &str = "collection/roles/";
/// How many values of roles and playbooks may have statements of the template language.
const MOST_PROGRAMS: usize = 10;

/// A decision or a change belongs in a module: no shell, and the PVE tools only through modules.
pub fn roles_orchestrate(sources: &[Source]) -> Vec<Finding> {
    let words = ["ansible.builtin.shell:", "ansible.builtin.raw:", "pvecm ", "pvesh ", "corosync-"];
    let yaml = sources.iter().filter(|source| {
        source.is("yml") && (source.path.starts_with(ROLES) || source.path.starts_with("playbooks/"))
    });
    let lines = yaml.flat_map(|source| source.lines().map(move |line| (source, line)));
    lines
        .filter_map(|(source, (line, text))| {
            let task = text.trim_start();
            let is_prose =
                ["#", "- name:", "name:", "fail_msg:", "msg:", "description:", "short_description:", "- "]
                    .iter()
                    .any(|start| task.starts_with(start));
            let word = words.iter().find(|word| task.contains(**word))?;
            let is_call = word.ends_with(':')
                || (!is_prose
                    && (task.contains("cmd:") || task.contains("argv:") || task.contains("command:")));
            is_call.then(|| Finding {
                path: source.path.clone(),
                line,
                what: format!("uses {word:?} where a module exists"),
            })
        })
        .collect()
}

/// Each play says how it goes on its hosts: with the `free` of somebody's ansible.cfg no task waits for another host's, and
/// `any_errors_fatal` means nothing.
pub fn plays_in_step(sources: &[Source]) -> Vec<Finding> {
    let playbooks = sources.iter().filter(|source| source.is("yml") && source.path.starts_with("playbooks/"));
    let mut found = Vec::new();
    for source in playbooks {
        let lines: Vec<(usize, &str)> = source.lines().collect();
        for (index, (line, text)) in
            lines.iter().enumerate().filter(|(_, (_, text))| text.starts_with("  hosts:"))
        {
            let next = lines.get(index + 1).map(|(_, text)| text.trim());
            if next != Some("strategy: ansible.builtin.linear") {
                let what =
                    format!("{:?} is not followed by \"strategy: ansible.builtin.linear\"", text.trim());
                found.push(Finding { path: source.path.clone(), line: *line, what });
            }
        }
    }
    found
}

/// Few values are template programs: nobody can test what one decides. Beyond the limit, each of them is named.
pub fn few_template_programs(sources: &[Source]) -> Vec<Finding> {
    let is_played = |source: &&Source| {
        let is_of_role = source.path.starts_with(ROLES) && !source.path.contains("/files/");
        source.is("yml") && (is_of_role || source.path.starts_with("playbooks/"))
    };
    let all = sources
        .iter()
        .filter(is_played)
        .flat_map(|source| programs(source).into_iter().map(move |at| (source, at)));
    let all: Vec<(&Source, usize)> = all.collect();
    let what = format!(
        "is one of {} template programs, {MOST_PROGRAMS} at most: decide in a module, and pick values with sddc.pve.collect",
        all.len()
    );
    let found = all.iter().map(|(source, line)| Finding {
        path: source.path.clone(),
        line: *line,
        what: what.clone(),
    });
    found.filter(|_| all.len() > MOST_PROGRAMS).collect()
}

/// The first line of each value with a statement. The lines of a block of text are indented below its key.
fn programs(source: &Source) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    let mut block: Option<(usize, usize)> = None;
    for (line, text) in source.lines().filter(|(_, text)| !text.trim().is_empty()) {
        let indent = text.len() - text.trim_start().len();
        block = block.filter(|(_, of_key)| indent > *of_key);
        if block.is_none() && text.trim_start().starts_with('#') {
            continue;
        }
        if text.contains("{%") {
            found.insert(block.map_or(line, |(first, _)| first));
        }
        if block.is_none() && text.trim_end_matches('-').ends_with(['>', '|']) {
            block = Some((line, indent));
        }
    }
    found
}

/// Each `pve_…` that a role reads is an option in some role's argument_specs.yml, or set or registered in the roles.
pub fn role_variables_declared(sources: &[Source]) -> Vec<Finding> {
    let declared: BTreeSet<&str> = sources
        .iter()
        .filter(|source| source.path.starts_with(ROLES) && source.path.ends_with("meta/argument_specs.yml"))
        .flat_map(|source| source.lines().filter_map(|(_, line)| line.trim().strip_suffix(':')))
        .collect();
    let used = sources.iter().filter(|source| {
        let folder = source.path.strip_prefix(ROLES).and_then(|path| path.split('/').nth(1));
        matches!(folder, Some("tasks" | "templates" | "defaults" | "vars" | "handlers"))
    });
    let mut found = Vec::new();
    for source in used {
        for (line, text) in source.lines() {
            for name in variables(text).into_iter().filter(|name| !declared.contains(name)) {
                found.push(Finding {
                    path: source.path.clone(),
                    line,
                    what: format!("{name} is in no argument_specs.yml"),
                });
            }
        }
    }
    found
}

/// The public variables that a line names: `pve_…`, but neither `sddc.pve.pve_…` nor `__pve_…` nor a key of a result.
fn variables(line: &str) -> Vec<&str> {
    let line = if line.trim_start().starts_with('#') { "" } else { line };
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(start) = line[at..].find("pve_").map(|offset| at + offset) {
        let end = line[start..].find(|c| !is_word(c)).map_or(line.len(), |offset| start + offset);
        let before = line[..start].chars().next_back();
        if !before.is_some_and(|c| is_word(c) || ".'\"/-".contains(c)) {
            found.push(&line[start..end]);
        }
        at = end;
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(path: &str, text: &str) -> Source {
        Source { path: path.into(), text: text.into() }
    }

    #[test]
    fn a_shell_or_a_pve_tool_in_a_role_is_found() {
        let role =
            |text: &str| roles_orchestrate(&[source("collection/roles/cluster/tasks/main.yml", text)]).len();
        assert_eq!(role("  ansible.builtin.shell: |\n"), 1);
        assert_eq!(role("    cmd: pvecm status\n"), 1);
        assert_eq!(role("- name: Join as pvecm add does\n"), 0);
    }

    #[test]
    fn a_play_without_a_strategy_is_found() {
        let play = |text: &str| plays_in_step(&[source("playbooks/a.yml", text)]).len();
        assert_eq!(play("- name: A\n  hosts: all\n  strategy: ansible.builtin.linear\n"), 0);
        assert_eq!(play("- name: A\n  hosts: all\n  tasks: []\n"), 1);
    }

    #[test]
    fn template_programs_are_counted_by_value_and_found_beyond_the_limit() {
        let two = "# {% no %}\na: >-\n  {% for x in y %}\n\n  {% endfor %}\nb: >-\n  {{ c }}\nd: \"{% if e %}{% endif %}\"\n";
        let lines = |last: &str| -> Vec<usize> {
            let mut sources: Vec<Source> = (0..5).map(|_| source("playbooks/vars/a.yml", two)).collect();
            sources.push(source(last, "a: \"{% if b %}{% endif %}\"\n"));
            few_template_programs(&sources).iter().map(|found| found.line).collect()
        };
        assert_eq!(lines("collection/roles/a/tasks/main.yml"), [2, 8, 2, 8, 2, 8, 2, 8, 2, 8, 1]);
        assert!(lines("collection/roles/a/files/rules.yml").is_empty());
    }

    #[test]
    fn an_undeclared_variable_is_found() {
        let specs = source("collection/roles/a/meta/argument_specs.yml", "    options:\n      pve_links:\n");
        let tasks = source("collection/roles/a/tasks/main.yml", "  when: pve_links and not pve_link\n");
        let found = role_variables_declared(&[specs, tasks]);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].what, "pve_link is in no argument_specs.yml");
    }

    #[test]
    fn modules_and_internal_names_are_no_public_variables() {
        assert!(variables("  sddc.pve.pve_cluster_info:").is_empty());
        assert!(variables("  register: __pve_info  # pve").is_empty());
        assert_eq!(variables("x: \"{{ pve_a | default(pve_b) }}\""), ["pve_a", "pve_b"]);
    }
}
