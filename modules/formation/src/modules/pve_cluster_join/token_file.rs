//! Supports joining without a controller, by running `pve pve_cluster_join --token-file FILE` from a shell or a
//! first-boot unit. This file builds the module's arguments from the command line and the token file, and the module
//! does the rest.

use formats::pasted_text;
use host::{Node, SecretString};
use serde_json::{Map, Value, json};

use crate::credential::token::Token;

const USAGE: &str = "usage: pve pve_cluster_join --token-file FILE [--linkN ADDRESS]… [--timeout SECONDS]";

/// Returns the module's arguments, or `None` if the command line is not a `--token-file` invocation.
pub fn arguments(node: &Node, command_line: &[String]) -> Option<Result<Map<String, Value>, String>> {
    let (name, rest) = command_line.split_first()?;
    let name = name.rsplit('/').next().unwrap_or(name);
    let options = match (name, rest) {
        ("pve_cluster_join", [option, ..]) if option == "--token-file" => rest,
        (_, [module, option, ..]) if module == "pve_cluster_join" && option == "--token-file" => &rest[1..],
        _ => return None,
    };
    Some(parse_options(node, options))
}

fn parse_options(node: &Node, options: &[String]) -> Result<Map<String, Value>, String> {
    let mut args = Map::new();
    let mut links = Vec::new();
    for pair in options.chunks(2) {
        let [option, value] = pair else { return Err(format!("{} requires a value; {USAGE}", pair[0])) };
        match option.as_str() {
            "--token-file" => {
                let text = read_token_file(node, value)?;
                let token = Token::parse(&text).map_err(|error| format!("{value:?}: {error:#}"))?;
                args.insert("cluster_name".to_owned(), token.context.cluster.into());
                args.insert("token".to_owned(), host::ExposeSecret::expose_secret(&text).trim().into());
            }
            "--timeout" => {
                args.insert("timeout".to_owned(), value.as_str().into());
            }
            link => {
                let number = link.strip_prefix("--link").and_then(|number| number.parse::<u8>().ok());
                let Some(number) = number else { return Err(format!("unknown option {link:?}; {USAGE}")) };
                links.push(json!({ "number": number, "address": value }));
            }
        }
    }
    args.insert("method".to_owned(), "token".into());
    if !links.is_empty() {
        args.insert("links".to_owned(), links.into());
    }
    Ok(args)
}

/// Reads the token file, which must be owned by root and not be readable by other users.
fn read_token_file(node: &Node, file: &str) -> Result<SecretString, String> {
    if !file.starts_with('/') {
        return Err(format!("{file:?} is not an absolute path; {USAGE}"));
    }
    if !node.is_private(file).map_err(|error| format!("{error:#}"))? {
        return Err(format!(
            "{file:?} is readable by users other than root: run chown root {file}; chmod 0600 {file}"
        ));
    }
    let bytes = node.read_bytes(file).map_err(|error| format!("{error:#}"))?;
    Ok(SecretString::from(pasted_text::decode(&bytes.unwrap_or_default()).as_str()))
}
