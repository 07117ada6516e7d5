//! What the emulator answers at all. The tables of `docs/lab-calls.md` are its list: whatever they lack fails by its name, and is
//! noted, so that a test finds it even where the caller has ignored the failure.

use std::io::Write;

use crate::api::sections::LIST_SEPARATOR;
use crate::api::{ApiError, Params};
use crate::host::Host;

const PAGE: &str = include_str!("../../../docs/lab-calls.md");
const NOTED: &str = "/var/lib/pve-lab/not-modelled";

/// A row of the page.
struct Row {
    /// Calls or commands.
    names: &'static str,
    parameters: &'static str,
}

/// The error for `what`.
pub fn refusal(host: &Host, what: &str) -> ApiError {
    let file = std::fs::File::options().create(true).append(true).open(host.path(NOTED));
    if let Err(error) = file.and_then(|mut file| file.write_all(format!("{what}\n").as_bytes())) {
        eprintln!("{NOTED}: {error}");
    }
    ApiError::status(501, format!("not modelled by the lab of sddc.pve: {what}\n"))
}

/// What of a call of the API is not modelled.
pub fn lacking_of_call(method: &str, path: &str, params: &Params) -> Option<String> {
    let call = format!("{method} /{}", parts(path).join("/"));
    let fits = |name: &&str| {
        let (methods, pattern) = name.split_once(' ').unwrap_or_default();
        methods.split(',').any(|one| one == method) && fits_path(pattern, path)
    };
    let Some((row, name)) = rows().find_map(|row| quoted(row.names).find(fits).map(|name| (row, name)))
    else {
        return Some(call);
    };
    // Clients repeat what is in the path.
    let own = params.iter().filter(|(key, _)| !name.contains(&format!("{{{key}}}")));
    own.filter_map(|(key, value)| row.lacking(key, value)).next().map(|what| format!("{call} with {what}"))
}

fn parts(path: &str) -> Vec<&str> {
    path.split('/').filter(|part| !part.is_empty()).collect()
}

fn fits_path(pattern: &str, path: &str) -> bool {
    let (pattern, given) = (parts(pattern), parts(path));
    pattern.len() == given.len()
        && pattern.iter().zip(&given).all(|(wanted, part)| wanted == part || wanted.starts_with('{'))
}

/// What of a command line is not modelled. The values of its options may be secrets, and are left out.
pub fn lacking_of_command(program: &str, args: &[String]) -> Option<String> {
    let is_option = |word: &&str| word.starts_with('-');
    let line = || [program].into_iter().chain(args.iter().map(String::as_str));
    let words: Vec<&str> = line().take_while(|word| !is_option(word)).collect();
    let fits = |name: &str| {
        name.split(' ').count() <= words.len()
            && name
                .split(' ')
                .zip(&words)
                .all(|(wanted, word)| wanted == *word || wanted.split('/').any(|one| one == *word))
    };
    let command = words.join(" ");
    let Some(row) = rows().find(|row| quoted(row.names).any(fits)) else { return Some(command) };
    let options =
        line().filter(is_option).map(|word| word.trim_start_matches('-').split('=').next().unwrap_or(word));
    options.filter_map(|name| row.lacking(name, "")).next().map(|what| format!("{command} with {what}"))
}

impl Row {
    fn lacking(&self, key: &str, value: &str) -> Option<String> {
        let listed = quoted(self.parameters)
            .map(|one| one.split_once('=').unwrap_or((one, "")))
            .find(|(name, _)| *name == key);
        match listed {
            _ if self.parameters == "all" => None,
            None => Some(format!("the parameter {key}")),
            Some((_, "")) => None,
            Some((_, values)) => value
                .split(LIST_SEPARATOR)
                .find(|one| !values.split('/').any(|known| known == *one))
                .map(|one| format!("{key}={one}")),
        }
    }
}

fn rows() -> impl Iterator<Item = Row> {
    PAGE.lines().filter(|line| line.starts_with("| `")).filter_map(|line| {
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
        lacking_of_call(
            method,
            path,
            &params.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(),
        )
    }

    fn command(line: &str) -> Option<String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        lacking_of_command(&words[0], &words[1..])
    }

    #[test]
    fn a_call_a_parameter_and_a_value_that_the_page_lacks_are_named() {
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
    fn so_are_a_program_a_command_and_an_option() {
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
    fn a_refusal_is_noted() {
        let root = tempfile::tempdir().unwrap();
        let host = Host::new(root.path(), Arc::new(crate::system::RealSystem));
        std::fs::create_dir_all(host.path("/var/lib/pve-lab")).unwrap();
        assert_eq!(refusal(&host, "vzdump").message, "not modelled by the lab of sddc.pve: vzdump\n");
        assert_eq!(host.read_text(NOTED).unwrap(), "vzdump\n");
    }

    /// The words of the commands of the transcripts that a cell names. A request is written as `METHOD /path`.
    fn recorded(cell: &str) -> Vec<String> {
        let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
        let mut open: Vec<_> = cell.split(", ").map(|name| golden.join(name)).collect();
        let mut text = String::new();
        while let Some(path) = open.pop() {
            if path.is_dir() {
                open.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            } else {
                let file = std::fs::read(path.with_extension("txt")).unwrap_or_else(|_| panic!("{path:?}"));
                text.extend(String::from_utf8_lossy(&file).split("\n=====").take(1).chain(["\n"]));
            }
        }
        let plain = |word: &str| match word.trim_matches(['"', '\'', ';']) {
            word if word.contains("/api2/json") => word.split("/api2/json").last().unwrap().to_owned(),
            word => word.to_owned(),
        };
        text.split_whitespace().map(|word| plain(word.split('?').next().unwrap())).collect()
    }

    /// Each call that `GET,PUT /a` or `qm list/config` stands for.
    fn variants(name: &str) -> Vec<Vec<&str>> {
        name.split(' ').fold(vec![Vec::new()], |starts, word| {
            let choices = word.split(|c| !word.starts_with('/') && "/,".contains(c));
            choices.flat_map(|one| starts.iter().map(move |start| [&start[..], &[one]].concat())).collect()
        })
    }

    #[test]
    fn each_call_is_in_a_transcript_of_its_row() {
        let verbs = [("GET", "get"), ("POST", "create"), ("PUT", "set"), ("DELETE", "delete")];
        let is_word = |(wanted, word): (&&str, &String)| {
            let is_path = wanted.starts_with('/') && word.starts_with('/') && fits_path(wanted, word);
            wanted == word || verbs.contains(&(*wanted, word)) || is_path
        };
        let mut lacking = Vec::new();
        for line in PAGE.lines().filter(|line| line.starts_with("| `") && !line.ends_with("| source |")) {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            let words = recorded(cells[3]);
            let is_there =
                |call: &Vec<&str>| words.windows(call.len()).any(|some| call.iter().zip(some).all(is_word));
            lacking.extend(
                quoted(cells[1]).flat_map(variants).filter(|call| !is_there(call)).map(|call| call.join(" ")),
            );
        }
        assert_eq!(lacking, [""; 0]);
    }
}
