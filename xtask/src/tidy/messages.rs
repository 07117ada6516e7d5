//! Rules for the product's messages: they are short, and they refer only to playbooks, modules and variables that
//! exist.

use std::collections::BTreeSet;

use super::sources::Source;
use super::{Finding, texts};

/// Maximum size of a message, in lines and columns.
const MAX_SIZE: (usize, usize) = (3, 100);

/// Checks that every message fits on three terminal lines when a short name is substituted for each placeholder.
pub fn short_messages(sources: &[Source]) -> Vec<Finding> {
    findings(sources, texts::user_facing, |source, text| {
        let message = if source.has_extension("rs") {
            // ansible-doc pages are not messages. Neither are the contents of files and scripts, which are recognised
            // by their unindented lines.
            let is_documentation = source.path.ends_with("/spec.rs");
            let is_file_content =
                text.starts_with("# ") || text.lines().skip(2).any(|line| !line.starts_with(' '));
            (!is_documentation && !is_file_content).then_some(text)
        } else {
            ["msg: ", "fail_msg: ", "summary: "].iter().find_map(|key| text.strip_prefix(key))
        };
        let rendered = texts::fill_placeholders(message.unwrap_or_default(), "pve1");
        let lines: usize = rendered.lines().map(|line| line.chars().count().div_ceil(MAX_SIZE.1)).sum();
        let problem = format!(
            "a message needs {lines} lines of {} columns, but at most {} are allowed",
            MAX_SIZE.1, MAX_SIZE.0
        );
        (lines > MAX_SIZE.0).then_some(problem).into_iter().collect()
    })
}

/// Checks that every playbook, role, module and variable mentioned in user-facing text exists. A playbook must be
/// referred to by its name in the installed collection, not by its file name.
pub fn names_exist(sources: &[Source]) -> Vec<Finding> {
    let defined_names: BTreeSet<String> = sources.iter().flat_map(public_names).collect();
    findings(sources, texts::user_facing, |source, text| {
        // In YAML, check only sentences, because other values contain the names of task files.
        let is_sentence =
            !source.has_extension("yml") || texts::fill_placeholders(text, "").split_whitespace().count() > 4;
        let text = texts::fill_placeholders(text, "*");
        let names = text.split(|c: char| !c.is_alphanumeric() && !"_./*".contains(c));
        names
            .map(|name| name.trim_end_matches('.').trim_start_matches("playbooks/"))
            .filter(|name| is_sentence && !name.contains(['/', '*']))
            .filter(|name| name.starts_with("pve_") || name.starts_with("sddc.pve.") || is_playbook(name))
            .filter(|name| !defined_names.contains(*name))
            .map(|name| {
                if is_playbook(name) {
                    format!("refers to the file {name:?}: refer to a playbook as sddc.pve.NAME")
                } else {
                    format!("refers to {name:?}, which is not a playbook, role, module or variable")
                }
            })
            .collect()
    })
}

/// Returns the public names that a file defines.
fn public_names(source: &Source) -> Vec<String> {
    match source.path.split('/').collect::<Vec<_>>()[..] {
        ["modules", _, "src", "modules", module, "spec.rs"] => {
            vec![module.to_owned(), format!("sddc.pve.{module}")]
        }
        ["modules", "site", "src", "spec.rs"] => vec!["pve_site".to_owned(), "sddc.pve.pve_site".to_owned()],
        ["collection", "roles", role, "meta", "argument_specs.yml"] => {
            let keys = source.lines().filter_map(|(_, line)| Some(line.trim().split_once(':')?.0.to_owned()));
            keys.chain([format!("sddc.pve.{role}")]).collect()
        }
        ["playbooks", file] => {
            // A playbook's own variables are those that it passes to a filter, such as `default`.
            let before_filters = source.text.split(" | ").filter_map(|part| part.rsplit([' ', '(']).next());
            let name = format!("sddc.pve.{}", file.trim_end_matches(".yml"));
            before_filters.chain([name.as_str()]).map(str::to_owned).collect()
        }
        ["playbooks", "vars", _] => {
            let collected = source.text.split("collect(hostvars, '").skip(1);
            collected.filter_map(|rest| Some(rest.split_once('\'')?.0.to_owned())).collect()
        }
        _ => Vec::new(),
    }
}

fn is_playbook(word: &str) -> bool {
    word.split_once('.').is_some_and(|(_, extension)| extension == "yml")
}

/// Applies `check` to each text that `texts` extracts from the sources, and returns the problems with their locations.
pub fn findings(
    sources: &[Source],
    texts: impl Fn(&Source) -> Vec<(usize, String)>,
    check: impl Fn(&Source, &str) -> Vec<String>,
) -> Vec<Finding> {
    let mut violations = Vec::new();
    for source in sources {
        for (line, text) in texts(source) {
            let finding = |message| Finding { path: source.path.clone(), line, message };
            violations.extend(check(source, &text).into_iter().map(finding));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULE: &str = "modules/provisioning/src/provision/x.rs";

    fn reported_lines(rule: fn(&[Source]) -> Vec<Finding>, path: &str, text: &str) -> Vec<usize> {
        let sources = [(path, text), ("playbooks/remove.yml", "a: \"{{ pve_remove | default([]) }}\"")]
            .map(|(path, text)| Source { path: path.into(), text: text.into() });
        rule(&sources).into_iter().map(|finding| finding.line).collect()
    }

    #[test]
    fn a_message_with_four_lines_is_reported() {
        let line = "word ".repeat(20);
        let module = format!("f(\"{line}{line}{line}\");\nf(\"{line}!\\n  or\\n  else\");");
        assert_eq!(reported_lines(short_messages, MODULE, &module), [2]);
        let task = format!("fail_msg: >-\n  {line}\n  {line}\n  {line}more\n");
        assert_eq!(reported_lines(short_messages, "playbooks/x.yml", &task), [1]);
    }

    #[test]
    fn references_to_unknown_names_and_playbook_files_are_reported() {
        let module = "f(\"run sddc.pve.remove -e pve_remove={name}\");\nf(\"run sddc.pve.leave\");\nf(\"set pve_gone\");\n\
                      f(\"run remove.yml\");\nf(\"run playbooks/remove.yml\");";
        assert_eq!(reported_lines(names_exist, MODULE, module), [2, 3, 4, 5]);
    }
}
