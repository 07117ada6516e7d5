//! Parses command lines as PVE's tools do: bare arguments for positional parameters, and `--name value` for the rest.

use crate::api::Params;
use crate::api::schema::{Kind, Param, link_number};

/// A subcommand: its positional parameters, its full schema, and the usage line that follows an error.
pub struct Command {
    pub positional: &'static [&'static str],
    pub schema: &'static [Param],
    pub usage: &'static str,
}

/// Parses the arguments. On failure, returns the text to print on standard error.
pub fn parse(command: &Command, args: &[String]) -> Result<Params, String> {
    let mut params = Params::new();
    let mut positional_args = Vec::new();
    let mut rest = args.iter();
    let mut errors = String::new();
    while let Some(arg) = rest.next() {
        if arg == "--" {
            positional_args.extend(rest.by_ref());
            break;
        }
        let Some(option) =
            arg.strip_prefix("--").or_else(|| arg.strip_prefix('-')).filter(|stripped| !stripped.is_empty())
        else {
            positional_args.push(arg);
            continue;
        };
        let (name, inline) = match option.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (option, None),
        };
        let definition = command.schema.iter().find(|param| {
            !command.positional.contains(&param.name)
                && (param.name == name || (matches!(param.kind, Kind::Links) && link_number(name).is_some()))
        });
        let Some(param) = definition else {
            errors.push_str(&format!("Unknown option: {name}\n"));
            continue;
        };
        let value = match (inline, param.kind) {
            (Some(value), _) => value,
            (None, Kind::Boolean) => {
                let next =
                    rest.clone().next().filter(|next| crate::api::schema::parse_boolean(next).is_some());
                if next.is_some() { rest.next().cloned().unwrap_or_default() } else { "1".to_owned() }
            }
            (None, _) => match rest.next() {
                Some(value) => value.clone(),
                None => {
                    errors.push_str(&format!("Option {name} requires an argument\n"));
                    continue;
                }
            },
        };
        params.insert(name.to_owned(), value);
    }
    if !errors.is_empty() {
        return Err(format!("{errors}400 unable to parse option\n{}\n", command.usage));
    }
    if positional_args.len() > command.positional.len() {
        return Err(format!("400 too many arguments\n{}\n", command.usage));
    }
    if positional_args.len() < command.positional.len() {
        return Err(format!("400 not enough arguments\n{}\n", command.usage));
    }
    for (name, positional_arg) in command.positional.iter().zip(positional_args) {
        params.insert((*name).to_owned(), positional_arg.clone());
    }
    Ok(params)
}
