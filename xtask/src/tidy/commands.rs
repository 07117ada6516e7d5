//! Rules for the commands that messages, remedies and alerts tell the user to run. Each of them must be run by a test.

use std::collections::BTreeSet;

use super::messages::findings;
use super::sources::Source;
use super::{Finding, texts};

/// The directory of the scripts that run these commands on nodes, each in a line `typed "COMMAND" …` or `typed
/// 'COMMAND' …`.
const SCRIPTS: &str = "lab/proof/commands/";
const SCENARIOS: &str = "lab/proof/src/acceptance";

/// Programs whose name alone starts a command. Any other word starts one only if an option follows it, or if it is
/// quoted together with a path.
const PROGRAMS: &str = "apt apt-cache apt-get apt-mark ceph ceph-volume chmod chown chronyc dmesg ha-manager hostnamectl ip \
    mkpasswd mv nft pct proxmox-auto-install-assistant proxmox-boot-tool puttygen pve-firewall pveceph pvecm pvenode pvesh pvesm \
    pvesr pvesubscription pveum qm rm systemctl timedatectl touch corosync-cmapctl zpool";
/// Words that end an unquoted command.
const TERMINATORS: &str =
    "and by copies first for here in no of on or then there to where which with without";
/// Words showing that a text is a statement about a program rather than a command to run, as in "pvecm add did not
/// join".
const STATEMENT_WORDS: &str = "added and asks can can't cannot could did ended failed fails gave has is keeps leaves listed \
    made only prints reads reports shows still takes would";
/// Strings that look like commands for the user but are not: step names, input for other programs, and text fragments.
const NOT_USER_COMMANDS: &[&str] = &[
    "ceph",
    "cp -a /etc/kernel/",
    "ip address replace {} dev {}",
    "ip filter",
    "ip route replace {}{} dev {}{}",
    "mount --bind",
    "mount -t tmpfs tmpfs",
    "multiport --dports {}",
    "pvecm {}",
    "pvecm add",
    "pvecm add --use_ssh",
    "pvecm create",
    "sanboot --no-describe --drive 0x80 || exit",
    "sudo -n {} {}",
];
/// The beginnings of commands that are too long to repeat in a script. The `advice` scenario runs them as printed.
const RUN_AS_PRINTED: [&str; 2] = ["perl -0pe '", "perl -pi -e 's/(?<!"];

/// Checks that every node command appears in a lab script, and that a scenario runs every mentioned playbook with the
/// mentioned variables.
pub fn commands_are_tested(sources: &[Source]) -> Vec<Finding> {
    let sources_in =
        |directory: &'static str| sources.iter().filter(move |source| source.path.starts_with(directory));
    let tested_commands: BTreeSet<&str> =
        sources_in(SCRIPTS).flat_map(|script| script.text.lines().filter_map(tested_command)).collect();
    findings(sources, messages, |_, text| {
        let text = texts::fill_placeholders(text, "{}");
        let untested_commands =
            node_commands(&text).into_iter().filter(|command| !tested_commands.contains(command.as_str()));
        let command_problems =
            untested_commands.map(|command| format!("no script in {SCRIPTS} runs {command:?}"));
        let untested_settings = playbook_settings(&text).into_iter().filter(|(playbook, setting)| {
            let names = [format!("{playbook}.yml\""), format!(" sddc.pve.{playbook}")];
            !sources_in(SCENARIOS).any(|scenario| {
                names.iter().any(|name| scenario.text.contains(name)) && scenario.text.contains(setting)
            })
        });
        let playbook_problems = untested_settings
            .map(|(playbook, setting)| format!("no scenario runs {playbook} with -e {setting}"));
        command_problems.chain(playbook_problems).collect()
    })
}

/// Checks that every script is run by a scenario. `typed.sh` is exempt, because it is prepended to all others.
pub fn scripts_are_run(sources: &[Source]) -> Vec<Finding> {
    let scenarios = sources.iter().filter(|source| source.path.starts_with(SCENARIOS));
    let lines = scenarios.flat_map(|scenario| scenario.text.lines());
    let calls = lines.filter(|line| line.contains("typed(") || line.contains("typed_by("));
    let scripts_run: BTreeSet<&str> =
        calls.flat_map(|line| texts::quoted(line, '"')).chain(["typed"]).collect();
    let untested = sources.iter().filter(|source| {
        source
            .path
            .strip_prefix(SCRIPTS)
            .is_some_and(|file| !scripts_run.contains(file.trim_end_matches(".sh")))
    });
    untested
        .map(|script| Finding {
            path: script.path.clone(),
            line: 1,
            message: "no scenario runs this script".into(),
        })
        .collect()
}

/// Returns the product's messages, excluding its documentation and the text that it runs or writes itself.
fn messages(source: &Source) -> Vec<(usize, String)> {
    let is_documentation = source.path.ends_with("/spec.rs") || source.path.contains("/meta/");
    let is_message = |text: &str| match text.split_once(": ") {
        _ if source.has_extension("rs") => !text.starts_with("# ") && !is_markdown(text),
        Some((key, _)) if source.has_extension("yml") => {
            ["msg", "fail_msg", "summary", "description"].contains(&key)
                || key.starts_with("__pve_") && !text.contains(": | ")
        }
        _ => source.path.starts_with("playbooks/templates/"),
    };
    texts::user_facing(source).into_iter().filter(|(_, text)| !is_documentation && is_message(text)).collect()
}

/// Returns whether a Rust literal is text for `docs/checks.md`, such as a general remedy. A message does not end with a
/// full stop.
fn is_markdown(text: &str) -> bool {
    text.contains('`') && text.ends_with('.')
}

fn tested_command(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("typed ").filter(|_| !line.starts_with('#'))?;
    texts::quoted(rest, rest.chars().next()?).next()
}

/// Returns the commands in a text that are meant for a shell on a node.
fn node_commands(text: &str) -> Vec<String> {
    let mut commands = Vec::new();
    for (index, segment) in text.split(['"', '`']).enumerate() {
        if index % 2 == 0 {
            commands.extend(segment.lines().flat_map(unquoted_commands));
        } else {
            let words: Vec<&str> = segment.split(' ').collect();
            let has_path = is_program_name(words[0]) && words.iter().any(|word| word.starts_with('/'));
            let is_command = begins_command(words[0], &words[1..]) || has_path || words.contains(&"&&");
            commands.extend(is_command.then(|| segment.to_owned()));
        }
    }
    commands.retain(|command| {
        !NOT_USER_COMMANDS.contains(&command.as_str())
            && !command.starts_with("ansible-playbook")
            && !RUN_AS_PRINTED.iter().any(|start| command.starts_with(start))
    });
    commands
}

/// Returns the unquoted commands in a sentence. A command extends to the next punctuation mark or English word outside
/// its own quotes and brackets.
fn unquoted_commands(line: &str) -> Vec<String> {
    let words: Vec<&str> = line.split(' ').collect();
    let (mut commands, mut rest) = (Vec::new(), words.as_slice());
    while let [first, following @ ..] = rest {
        let mut command = first.trim_start_matches('(').to_owned();
        rest = following;
        if !begins_command(&command, following) {
            continue;
        }
        while let [word, following @ ..] = rest {
            let bare = word.trim_end_matches([',', ';', ':', '.']);
            let is_nested = command.matches('\'').count() % 2 == 1 || is_in_brackets(&command);
            if !is_nested && is_in_word_list(STATEMENT_WORDS, bare) {
                command.clear();
            }
            let has_ended = command.is_empty() || command.ends_with([',', ';', ':', '.', ')']);
            if !is_nested
                && (has_ended
                    || bare.is_empty()
                    || word.starts_with('(')
                    || is_in_word_list(TERMINATORS, bare))
            {
                break;
            }
            command = format!("{command} {word}");
            rest = following;
        }
        let mut command = command.trim_end_matches([',', ';', ':', '.']);
        if !command.contains('(') {
            command = command.trim_end_matches(')');
        }
        commands.extend(command.contains(' ').then(|| command.to_owned()));
    }
    commands
}

fn is_in_brackets(text: &str) -> bool {
    text.matches('(').count() > text.matches(')').count()
}

fn begins_command(first: &str, following: &[&str]) -> bool {
    let is_option = |word: &&str| {
        let name = word.trim_start_matches('-');
        *word != "-e" && name != *word && name.starts_with(char::is_alphabetic)
    };
    is_in_word_list(PROGRAMS, first) || is_program_name(first) && following.first().is_some_and(is_option)
}

/// Returns whether a word could be the name of a program.
fn is_program_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_lowercase())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        && !is_in_word_list(TERMINATORS, word)
}

fn is_in_word_list(words: &str, word: &str) -> bool {
    words.split_whitespace().any(|entry| entry == word)
}

/// Returns each variable that follows `-e`, together with the most recently mentioned playbook, if any. Placeholder
/// values that the user fills in are omitted.
fn playbook_settings(text: &str) -> Vec<(String, String)> {
    let words: Vec<&str> =
        text.split_whitespace().map(|word| word.trim_matches(['"', '(', ')', ',', ';', ':', '.'])).collect();
    let (mut settings, mut playbook) = (Vec::new(), "");
    for pair in words.windows(2) {
        playbook = pair[0].strip_prefix("sddc.pve.").unwrap_or(playbook);
        if let ("-e", Some((name, value))) = (pair[0], pair[1].split_once('='))
            && name.starts_with("pve_")
        {
            let literal_prefix = value.split(|c: char| c == '{' || c.is_uppercase()).next();
            settings.push((playbook.to_owned(), format!("{name}={}", literal_prefix.unwrap_or_default())));
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_found_with_and_without_quotes() {
        for (text, commands) in [
            ("see \"ceph osd tree\", and \"frob --all\" there", &["ceph osd tree", "frob --all"][..]),
            (
                "pvecm updatecerts --force on it, then du -xh / | tail",
                &["pvecm updatecerts --force", "du -xh / | tail"],
            ),
            ("enter the key (pvesubscription set KEY)", &["pvesubscription set KEY"]),
            ("perl -pe 's/(a: )/b/' x >y; mv y /z (or so)", &["perl -pe 's/(a: )/b/' x >y", "mv y /z"]),
            ("compare \"sha256sum /etc/a\" here", &["sha256sum /etc/a"]),
            ("pvecm delnode did not remove \"pve2\": apt reads \"no such file\"", &[]),
        ] {
            assert_eq!(node_commands(text), commands, "{text}");
        }
    }

    #[test]
    fn a_command_that_no_test_runs_is_reported() {
        let module = r#"f("run \"ceph osd in {id}\", or sddc.pve.remove -e pve_remove={name}");
f("run \"ceph osd in {id} --now\"");
f("run sddc.pve.remove -e pve_gone=true");
f("run sddc.pve.site with -e pve_remove=NAME");"#;
        let sources = [
            ("modules/ceph/src/x.rs", module),
            ("collection/roles/a/files/a.yml", "cmd: ceph -v\ndescription: See \"ceph -s\" there."),
            ("lab/proof/commands/ceph.sh", "typed 'ceph osd in {}' {}=0\nceph -s"),
            ("lab/proof/src/acceptance/a.rs", "play(\"remove.yml\").args([\"-e\", \"pve_remove=pve2\"])"),
        ];
        let sources = sources.map(|(path, text)| Source { path: path.into(), text: text.into() });
        let lines: Vec<usize> = commands_are_tested(&sources).iter().map(|finding| finding.line).collect();
        assert_eq!(lines, [2, 3, 4, 2]);
    }

    #[test]
    fn only_commands_in_messages_need_a_script() {
        let text = "f(\"Read `ceph health detail`.\");\nf(\"read `ceph health detail`\");";
        let sources = [Source { path: "modules/ceph/src/x.rs".into(), text: text.into() }];
        let lines: Vec<usize> = commands_are_tested(&sources).iter().map(|finding| finding.line).collect();
        assert_eq!(lines, [2]);
    }

    #[test]
    fn a_script_that_no_scenario_runs_is_reported() {
        let sources = [
            ("lab/proof/commands/typed.sh", ""),
            ("lab/proof/commands/ha.sh", ""),
            ("lab/proof/commands/ceph.sh", ""),
            ("lab/proof/src/acceptance/a.rs", "play(\"ceph\");\ntyped(scene, node, &[\"ha\"])?;"),
        ];
        let sources = sources.map(|(path, text)| Source { path: path.into(), text: text.into() });
        let paths: Vec<String> = scripts_are_run(&sources).into_iter().map(|finding| finding.path).collect();
        assert_eq!(paths, ["lab/proof/commands/ceph.sh"]);
    }
}
