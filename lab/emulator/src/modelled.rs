//! Decides which calls the emulator models, based on the tables in `docs/lab-calls.md`. Any other call fails with an
//! error that identifies the call. It is also logged, so that a test detects it even if the caller ignores the failure.

use std::io::Write;

use crate::api::sections::LIST_SEPARATOR;
use crate::api::{ApiError, Params};
use crate::host::Host;

const CALLS_PAGE: &str = include_str!("../../../docs/lab-calls.md");
const NOT_MODELLED_LOG: &str = "/var/lib/pve-lab/not-modelled";

/// A table row of `docs/lab-calls.md`.
struct Row {
    /// The API calls or commands that the row covers.
    names: &'static str,
    parameters: &'static str,
}

/// Logs `feature` as not modelled and returns the error for the caller.
pub fn not_modelled_error(host: &Host, feature: &str) -> ApiError {
    let file = std::fs::File::options().create(true).append(true).open(host.path(NOT_MODELLED_LOG));
    if let Err(error) = file.and_then(|mut file| file.write_all(format!("{feature}\n").as_bytes())) {
        eprintln!("{NOT_MODELLED_LOG}: {error}");
    }
    ApiError::status(501, format!("not modelled by the lab of sddc.pve: {feature}\n"))
}

/// Describes the part of an API call that is not modelled, if there is one.
pub fn unmodelled_in_call(method: &str, path: &str, params: &Params) -> Option<String> {
    let call = format!("{method} /{}", parts(path).join("/"));
    let is_match = |name: &&str| {
        let (methods, pattern) = name.split_once(' ').unwrap_or_default();
        methods.split(',').any(|item| item == method) && path_matches(pattern, path)
    };
    let Some((row, name)) = rows().find_map(|row| quoted(row.names).find(is_match).map(|name| (row, name)))
    else {
        return Some(call);
    };
    // Clients also send the path's parameters as ordinary ones, so those are skipped.
    let extra = params.iter().filter(|(key, _)| !name.contains(&format!("{{{key}}}")));
    extra
        .filter_map(|(key, value)| row.unmodelled_parameter(key, value))
        .next()
        .map(|feature| format!("{call} with {feature}"))
}

fn parts(path: &str) -> Vec<&str> {
    path.split('/').filter(|part| !part.is_empty()).collect()
}

fn path_matches(pattern: &str, path: &str) -> bool {
    let (pattern, actual) = (parts(pattern), parts(path));
    pattern.len() == actual.len()
        && pattern.iter().zip(&actual).all(|(expected, part)| expected == part || expected.starts_with('{'))
}

/// Describes the part of a command line that is not modelled, if there is one. Option values are omitted because they
/// may be secrets.
pub fn unmodelled_in_command(program: &str, args: &[String]) -> Option<String> {
    let is_option = |word: &&str| word.starts_with('-');
    let line = || [program].into_iter().chain(args.iter().map(String::as_str));
    let words: Vec<&str> = line().take_while(|word| !is_option(word)).collect();
    let is_match = |name: &str| {
        name.split(' ').count() <= words.len()
            && name
                .split(' ')
                .zip(&words)
                .all(|(expected, word)| expected == *word || expected.split('/').any(|item| item == *word))
    };
    let command = words.join(" ");
    let Some(row) = rows().find(|row| quoted(row.names).any(is_match)) else { return Some(command) };
    let options =
        line().filter(is_option).map(|word| word.trim_start_matches('-').split('=').next().unwrap_or(word));
    options
        .filter_map(|name| row.unmodelled_parameter(name, ""))
        .next()
        .map(|feature| format!("{command} with {feature}"))
}

impl Row {
    fn unmodelled_parameter(&self, key: &str, value: &str) -> Option<String> {
        let entry = quoted(self.parameters)
            .map(|item| item.split_once('=').unwrap_or((item, "")))
            .find(|(name, _)| *name == key);
        match entry {
            _ if self.parameters == "all" => None,
            None => Some(format!("the parameter {key}")),
            Some((_, "")) => None,
            Some((_, values)) => value
                .split(LIST_SEPARATOR)
                .find(|item| !values.split('/').any(|allowed| allowed == *item))
                .map(|item| format!("{key}={item}")),
        }
    }
}

fn rows() -> impl Iterator<Item = Row> {
    CALLS_PAGE.lines().filter(|line| line.starts_with("| `")).filter_map(|line| {
        let mut cells = line.split('|').skip(1).map(str::trim);
        Some(Row { names: cells.next()?, parameters: cells.next()? })
    })
}

fn quoted(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;

    fn call(line: &str, params: &[(&str, &str)]) -> Option<String> {
        let (method, path) = line.split_once(' ').unwrap();
        unmodelled_in_call(
            method,
            path,
            &params.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(),
        )
    }

    fn command(line: &str) -> Option<String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        unmodelled_in_command(&words[0], &words[1..])
    }

    #[test]
    fn unlisted_calls_parameters_and_values_are_reported() {
        assert_eq!(call("GET nodes/pve1/qemu/", &[]), None);
        assert_eq!(call("POST /nodes/pve1/qemu/100/migrate", &[("vmid", "100"), ("target", "pve2")]), None);
        assert_eq!(call("GET /cluster/sdn/zones", &[]).unwrap(), "GET /cluster/sdn/zones");
        assert_eq!(call("PUT /version", &[]).unwrap(), "PUT /version");
        assert_eq!(call("POST /storage", &[("type", "nfs")]).unwrap(), "POST /storage with type=nfs");
        assert_eq!(
            call("POST /nodes/pve1/qemu", &[("cipassword", "secret")]).unwrap(),
            "POST /nodes/pve1/qemu with the parameter cipassword"
        );
    }

    #[test]
    fn unlisted_programs_commands_and_options_are_reported() {
        for line in [
            "qm start 100",
            "pveceph osd create /dev/sdb --encrypted",
            "pveversion -v",
            "pvesh ls /cluster/config",
        ] {
            assert_eq!(command(line), None, "{line}");
        }
        assert_eq!(command("vzdump --all 1").unwrap(), "vzdump");
        assert_eq!(command("pct create 100 --password secret").unwrap(), "pct create 100");
        assert_eq!(command("qm start 100 --machine=q35").unwrap(), "qm start 100 with the parameter machine");
    }

    #[test]
    fn unmodelled_calls_are_logged() {
        let root = tempfile::tempdir().unwrap();
        let host = Host::new(root.path(), Arc::new(crate::system::RealSystem));
        std::fs::create_dir_all(host.path("/var/lib/pve-lab")).unwrap();
        assert_eq!(
            not_modelled_error(&host, "vzdump").message,
            "not modelled by the lab of sddc.pve: vzdump\n"
        );
        assert_eq!(host.read_text(NOT_MODELLED_LOG).unwrap(), "vzdump\n");
    }

    /// Returns the command words of the transcripts listed in a table cell. An HTTP request is represented as `METHOD
    /// /path`.
    fn recorded_words(cell: &str) -> Vec<String> {
        let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
        let mut pending: Vec<_> = cell.split(", ").map(|name| golden.join(name)).collect();
        let mut text = String::new();
        while let Some(path) = pending.pop() {
            if path.is_dir() {
                pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            } else {
                let file = std::fs::read(path.with_extension("txt")).unwrap_or_else(|_| panic!("{path:?}"));
                text.extend(String::from_utf8_lossy(&file).split("\n=====").take(1).chain(["\n"]));
            }
        }
        let normalise = |word: &str| match word.trim_matches(['"', '\'', ';']) {
            word if word.contains("/api2/json") => word.split("/api2/json").last().unwrap().to_owned(),
            word => word.to_owned(),
        };
        text.split_whitespace().map(|word| normalise(word.split('?').next().unwrap())).collect()
    }

    /// Expands a pattern such as `GET,PUT /a` or `qm list/config` into the individual calls.
    fn variants(name: &str) -> Vec<Vec<&str>> {
        name.split(' ').fold(vec![Vec::new()], |prefixes, word| {
            let choices = word.split(|c| !word.starts_with('/') && "/,".contains(c));
            choices
                .flat_map(|item| prefixes.iter().map(move |prefix| [&prefix[..], &[item]].concat()))
                .collect()
        })
    }

    #[test]
    fn every_listed_call_occurs_in_a_transcript_of_its_row() {
        let verbs = [("GET", "get"), ("POST", "create"), ("PUT", "set"), ("DELETE", "delete")];
        let word_matches = |(expected, word): (&&str, &String)| {
            let is_path = expected.starts_with('/') && word.starts_with('/') && path_matches(expected, word);
            expected == word || verbs.contains(&(*expected, word)) || is_path
        };
        let mut missing = Vec::new();
        for line in CALLS_PAGE.lines().filter(|line| line.starts_with("| `") && !line.ends_with("| source |"))
        {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            let words = recorded_words(cells[3]);
            let is_recorded = |call: &Vec<&str>| {
                words.windows(call.len()).any(|window| call.iter().zip(window).all(word_matches))
            };
            missing.extend(
                quoted(cells[1])
                    .flat_map(variants)
                    .filter(|call| !is_recorded(call))
                    .map(|call| call.join(" ")),
            );
        }
        assert_eq!(missing, [""; 0]);
    }
}
