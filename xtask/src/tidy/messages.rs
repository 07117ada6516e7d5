//! Rules for the messages of the product: they are short, and they refer only to playbooks, modules and variables that exist.

use std::collections::BTreeSet;

use super::sources::Source;
use super::{Finding, texts};

/// A message fits into so many lines of so many columns.
const SCREEN: (usize, usize) = (3, 100);

/// A message fits into three lines of a terminal, with a short name for each of its values.
pub fn short_messages(sources: &[Source]) -> Vec<Finding> {
    findings(sources, texts::of_product, |source, text| {
        let message = if source.is("rs") {
            // Neither pages of ansible-doc, nor files and scripts, which have lines that are not indented.
            let is_page = source.path.ends_with("/spec.rs");
            let is_file = text.starts_with("# ") || text.lines().skip(2).any(|line| !line.starts_with(' '));
            Some(text).filter(|_| !is_page && !is_file)
        } else {
            ["msg: ", "fail_msg: ", "summary: "].iter().find_map(|key| text.strip_prefix(key))
        };
        let shown = texts::filled(message.unwrap_or_default(), "pve1");
        let lines: usize = shown.lines().map(|line| line.chars().count().div_ceil(SCREEN.1)).sum();
        let what = format!("a message takes {lines} lines of {} columns: {} at most", SCREEN.1, SCREEN.0);
        (lines > SCREEN.0).then_some(what).into_iter().collect()
    })
}

/// Every playbook, role, module and variable that a text of the product names is there. A playbook is named as it is run where
/// the collection is installed, not by its file.
pub fn names_exist(sources: &[Source]) -> Vec<Finding> {
    let known: BTreeSet<String> = sources.iter().flat_map(defined).collect();
    findings(sources, texts::of_product, |source, text| {
        // Of YAML, only sentences: its other values name files of tasks.
        let is_sentence = !source.is("yml") || texts::filled(text, "").split_whitespace().count() > 4;
        let text = texts::filled(text, "*");
        let names = text.split(|letter: char| !letter.is_alphanumeric() && !"_./*".contains(letter));
        names
            .map(|name| name.trim_end_matches('.').trim_start_matches("playbooks/"))
            .filter(|name| is_sentence && !name.contains(['/', '*']))
            .filter(|name| name.starts_with("pve_") || name.starts_with("sddc.pve.") || is_playbook(name))
            .filter(|name| !known.contains(*name))
            .map(|name| match is_playbook(name) {
                true => format!("names the file {name:?}: a playbook is sddc.pve.NAME"),
                false => format!("names {name:?}, which is no playbook, role, module or variable"),
            })
            .collect()
    })
}

/// The names that a file gives to users.
fn defined(source: &Source) -> Vec<String> {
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
        _ => Vec::new(),
    }
}

fn is_playbook(word: &str) -> bool {
    word.split_once('.').is_some_and(|(_, extension)| extension == "yml")
}

/// The faults of each text of the sources, with their places.
pub fn findings(
    sources: &[Source],
    texts: impl Fn(&Source) -> Vec<(usize, String)>,
    faults: impl Fn(&Source, &str) -> Vec<String>,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for source in sources {
        for (line, text) in texts(source) {
            let finding = |what| Finding { path: source.path.clone(), line, what };
            found.extend(faults(source, &text).into_iter().map(finding));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULE: &str = "modules/machines/src/provision/x.rs";

    fn found(rule: fn(&[Source]) -> Vec<Finding>, path: &str, text: &str) -> Vec<usize> {
        let sources = [(path, text), ("playbooks/remove.yml", "a: \"{{ pve_remove | default([]) }}\"")]
            .map(|(path, text)| Source { path: path.into(), text: text.into() });
        rule(&sources).into_iter().map(|found| found.line).collect()
    }

    #[test]
    fn a_fourth_line_is_too_much() {
        let line = "word ".repeat(20);
        let module = format!("f(\"{line}{line}{line}\");\nf(\"{line}!\\n  or\\n  else\");");
        assert_eq!(found(short_messages, MODULE, &module), [2]);
        let task = format!("fail_msg: >-\n  {line}\n  {line}\n  {line}more\n");
        assert_eq!(found(short_messages, "playbooks/x.yml", &task), [1]);
    }

    #[test]
    fn a_command_names_only_what_exists() {
        let module = "f(\"run sddc.pve.remove -e pve_remove={name}\");\nf(\"run sddc.pve.leave\");\nf(\"set pve_gone\");\n\
                      f(\"run remove.yml\");\nf(\"run playbooks/remove.yml\");";
        assert_eq!(found(names_exist, MODULE, module), [2, 3, 4, 5]);
    }
}
