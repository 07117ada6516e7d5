//! Words that people read: refusals, hints, alerts, names of tasks, pages of ansible-doc. They are plain English, and those of
//! pvecm(1), corosync(8) and ceph(8).

use std::collections::BTreeSet;

use super::sources::Source;
use super::{Finding, texts};

/// What a text must not have, and what says it better. `a|b` is either word, `*` up to four words, `.` punctuation.
const FOREIGN: &[(&str, &str)] = &[
    ("is|are|was|were none", "is not a valid …"),
    ("tell|tells|told|telling", "say, show or report"),
    ("mend|mends|mended|mending", "repair"),
    ("shall", "must or should"),
    ("at rest", "idle, settled or disarmed"),
    ("for ever", "forever"),
    ("anew", "again"),
    ("speak|speaks against", "prevent"),
    ("take|takes|taken|taking|took back", "undo or revoke"),
    ("take|takes|taking|took it|them|that back", "undo or revoke"),
    ("come|comes|came|go|goes|went home", "move back"),
    ("played|playing", "run"),
    ("play|plays this|it|them|again|PLAYBOOK", "run"),
    ("to|you|then|it play|plays", "run"),
    ("this plays", "this runs"),
    (
        ". have|has the|a|it|them|somebody * done|made|run|installed|removed|checked|answer|give",
        "the verb itself",
    ),
    ("have|has it|them done|made|installed|removed|checked|repaired", "the verb itself"),
    ("give|gives * free .", "release"),
    ("off the|its list", "from the cluster"),
    ("certificate|certificates|token|tokens|ticket|tickets|authority end|ends|ended", "expires"),
    (
        "certificate|certificates|token|tokens|ticket|tickets|authority that|to|has|have end|ends|ended",
        "expires",
    ),
];

/// What a name in the code must not have, and what says it better.
const FOREIGN_IN_NAMES: &[(&str, &str)] = &[
    ("told|said", "output, message or reported"),
    ("sight|sights", "facts or membership"),
    ("mend|mends|mended", "repair"),
    ("taken|takes|take back", "undo or revoke"),
    ("at rest", "idle or disarmed"),
    ("shall", "must"),
    ("anew", "again"),
];

/// A message fits into so many lines of so many columns.
const SCREEN: (usize, usize) = (3, 100);

/// No text of the product, its pages or the lab has one of the words that only its authors understand.
pub fn plain_words(sources: &[Source]) -> Vec<Finding> {
    let all =
        |source: &Source| [texts::of_product(source), texts::of_page(source), texts::of_lab(source)].concat();
    findings(sources, all, |_, text| {
        // Jinja has texts within its placeholders, too.
        let within = text.split("{{").chain(text.split("{%")).filter(|part| part.len() < text.len());
        let within = within.flat_map(|part| texts::quoted(part, '\'')).filter(|part| part.contains(' '));
        let prose: Vec<String> = within.chain([text]).map(|part| texts::filled(part, "_")).collect();
        let words = words(&prose.join(". "));
        let is_in = |pattern: &str| (0..words.len()).any(|at| begins_with(&words[at..], pattern));
        let foreign = FOREIGN.iter().filter(|(pattern, _)| is_in(pattern));
        foreign.map(|(pattern, better)| format!("says {pattern:?} to its users: better {better:?}")).collect()
    })
}

/// Neither has a name that the product, the build tool or the lab declares.
pub fn plain_names(sources: &[Source]) -> Vec<Finding> {
    let is_ours =
        |source: &Source| ["modules/", "xtask/", "lab/"].iter().any(|top| source.path.starts_with(top));
    let names = |source: &Source| {
        let lines = source.lines().filter(|_| source.is("rs") && is_ours(source));
        lines.filter_map(|(number, line)| Some((number, declared(line)?.to_owned()))).collect()
    };
    findings(sources, names, |_, name| {
        let words = words(&name.replace('_', " "));
        let is_in = |pattern: &str| (0..words.len()).any(|at| begins_with(&words[at..], pattern));
        let foreign = FOREIGN_IN_NAMES.iter().filter(|(pattern, _)| is_in(pattern));
        foreign.map(|(pattern, better)| format!("{name:?} has {pattern:?}: better {better:?}")).collect()
    })
}

/// The name that a line of Rust declares.
fn declared(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace().skip_while(|word| word.starts_with("pub"));
    words
        .next()
        .filter(|word| ["fn", "let", "const", "static", "struct", "enum", "type", "mod"].contains(word))?;
    let name = words.find(|word| !["mut", "fn"].contains(word))?;
    name.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next()
}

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

/// The words of a text in lower case, with `.` for punctuation. A name such as `V(mend)` or `address-told` is one word.
fn words(text: &str) -> Vec<String> {
    let mut words = vec![".".to_owned()];
    let text = text.to_lowercase().replace(['<', '>'], " ");
    for written in text.split_whitespace() {
        let word = written.trim_matches(|letter: char| !letter.is_alphanumeric() && letter != '_');
        // "There is none" is English.
        if word == "none" && words.iter().rev().nth(1).is_some_and(|before| before == "there") {
            continue;
        }
        words.push(if is_playbook(word) { "PLAYBOOK" } else { word }.to_owned());
        words.extend(written.ends_with(['.', ',', ':', ';']).then(|| ".".to_owned()));
    }
    words.push(".".to_owned());
    words
}

fn begins_with(words: &[String], pattern: &str) -> bool {
    let (first, rest) = pattern.split_once(' ').unwrap_or((pattern, ""));
    match first {
        "" => true,
        "*" => {
            let most = words.iter().take(4).take_while(|word| *word != ".").count();
            (0..=most).any(|skipped| begins_with(&words[skipped..], rest))
        }
        _ => {
            words.first().is_some_and(|word| first.split('|').any(|one| one == word))
                && begins_with(&words[1..], rest)
        }
    }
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
    fn every_pattern_is_found() {
        for text in [
            "the hash is none of crypt(5)",
            "Tells of each node",
            "Play this without --limit",
            "first play site.yml",
            "Have the nodes installed",
            "Give the nodes free",
            "(taking it back: {})",
            "Certificates end in",
        ] {
            assert_eq!(found(plain_words, MODULE, &format!("f({text:?})")), [1], "{text}");
        }
    }

    #[test]
    fn foreign_words_are_found_where_people_read_them() {
        for (path, text) in [
            (MODULE, "//! Is told.\nf(\"taken \\\n  back {}\");"),
            ("playbooks/x.yml", "# told\nmsg: >-\n  it was taken\n  back\n"),
            ("playbooks/templates/x.j2", "{# is told #}\n{{ 'it is mended' if a }}"),
            ("lab/proof/src/x.rs", "f();\nf(\"it is not told\");"),
            ("lab/emulator/src/x.rs", "f();\n/// Made anew."),
            ("collection/plugins/x.py", "told = \"told\"\nf(\"it shall be\")"),
        ] {
            assert_eq!(found(plain_words, path, text), [2], "{path}");
        }
        for path in ["README.md", "docs/x.md", "inventory.example"] {
            assert_eq!(found(plain_words, path, "Run `ceph tell`.\n\nIt is at\nrest."), [3], "{path}");
        }
    }

    #[test]
    fn names_values_and_plain_english_pass() {
        for (path, text) in [
            (MODULE, "f(\"mended\", \"V(mend) repairs\", \"joined: {told}\")"),
            (MODULE, "let shall = '\"'; // \"it tells\""),
            (MODULE, "f(\"the play fails if there is none\")"),
            ("playbooks/x.yml", "{%- set told = [] -%}\nwhen: name in diagnosis.mend or a is none\n"),
            ("xtask/src/x.rs", "f(\"it is told\")"),
        ] {
            assert_eq!(found(plain_words, path, text), [0; 0], "{text}");
        }
    }

    #[test]
    fn foreign_words_are_found_in_names() {
        let text =
            "let mut told = 1;\npub(super) fn is_taken_back() {}\nlet foretold = \"said\";\nstruct Sight;";
        for path in [MODULE, "lab/proof/src/x.rs"] {
            assert_eq!(found(plain_names, path, text), [1, 2, 4], "{path}");
        }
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
