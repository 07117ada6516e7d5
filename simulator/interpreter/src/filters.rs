//! The filters, tests and lookups of Ansible and of the collection.

use std::path::PathBuf;

use minijinja::value::{Kwargs, Rest, ValueKind, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, State, UndefinedBehavior, Value, context};
use regex::Regex;

use crate::WORKING_DIRECTORY;
use crate::template::{Omit, entries, get, items, unknown};

type Result<T = Value> = std::result::Result<T, Error>;

pub fn environment() -> Environment<'static> {
    let mut env = Environment::new();
    env.set_undefined_behavior(UndefinedBehavior::Chainable);
    env.set_unknown_method_callback(minijinja_contrib::pycompat::unknown_method_callback);
    env.add_global("omit", Value::from_object(Omit));
    env.add_function("undef", |_: Kwargs| Value::UNDEFINED);
    env.add_function("now", |_: Kwargs| "20260101T000000Z");
    env.add_function("lookup", lookup);
    env.add_function("query", lookup);
    env.add_filter("mandatory", mandatory);
    env.add_filter("sddc.pve.collect", collect);
    env.add_filter("bool", |value: Value| is_yes(&value));
    env.add_filter("flatten", |value: Value| flatten(&value));
    env.add_filter("difference", |left: Value, right: Value| keep(&left, &right, false));
    env.add_filter("intersect", |left: Value, right: Value| keep(&left, &right, true));
    env.add_filter("dict2items", |map: Value| -> Result {
        Ok(entries(&map)?.into_iter().map(|(key, value)| context! { key, value }).collect())
    });
    env.add_filter("items2dict", |list: Value, options: Kwargs| -> Result {
        let key = options.get::<Option<&str>>("key_name")?.unwrap_or("key");
        let value = options.get::<Option<&str>>("value_name")?.unwrap_or("value");
        options.assert_all_used()?;
        Ok(Value::from_pairs(items(&list)?.iter().map(|item| (get(item, key), get(item, value)))))
    });
    env.add_filter("combine", |left: Value, right: Value| -> Result {
        Ok(Value::from_pairs(entries(&left)?.into_iter().chain(entries(&right)?)))
    });
    env.add_filter("extract", |key: Value, container: Value, more: Option<Value>| -> Result {
        let path = flatten(&Value::from_iter(more))?;
        path.iter().try_fold(container.get_item(&key)?, |value, key| value.get_item(key))
    });
    env.add_filter("product", |left: Vec<Value>, right: Vec<Value>| -> Value {
        left.iter().flat_map(|a| right.iter().map(move |b| vec![a.clone(), b.clone()])).collect()
    });
    env.add_filter("regex_escape", |text: &str| regex::escape(text));
    env.add_filter("regex_replace", |text: &str, pattern: &str, with: &str| -> Result<String> {
        Ok(Regex::new(pattern).map_err(unknown)?.replace_all(text, regex::NoExpand(with)).into_owned())
    });
    env.add_filter("path_join", |parts: Vec<String>| parts.iter().collect::<PathBuf>().display().to_string());
    env.add_filter("normpath", |path: String| {
        PathBuf::from(path).components().collect::<PathBuf>().display().to_string()
    });
    env.add_filter("realpath", |path: &str| plain(if path == "." { WORKING_DIRECTORY } else { path }));
    env.add_filter("expanduser", plain);
    env.add_filter("quote", plain);
    env.add_test("failed", |result: Value| mandatory(result).map(|result| get(&result, "failed").is_true()));
    env.add_test("changed", |result: Value| {
        mandatory(result).map(|result| get(&result, "changed").is_true())
    });
    env.add_test("vault_encrypted", |_: Value| false);
    env.add_test("match", |text: &str, pattern: &str| -> Result<bool> {
        Ok(Regex::new(&format!("^(?:{})", pattern.replace(r"\Z", r"\z"))).map_err(unknown)?.is_match(text))
    });
    env
}

/// Returns a path that needs neither quoting nor expansion.
fn plain(path: &str) -> Result<String> {
    let is_plain = path.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter));
    if is_plain { Ok(path.to_owned()) } else { Err(unknown(format!("the path {path}"))) }
}

pub fn mandatory(value: Value) -> Result {
    if value.is_undefined() { Err(ErrorKind::UndefinedError.into()) } else { Ok(value) }
}

pub fn is_yes(value: &Value) -> bool {
    matches!(value.to_string().to_lowercase().as_str(), "true" | "yes" | "on" | "1")
}

fn flatten(list: &Value) -> Result<Vec<Value>> {
    let mut flat = Vec::new();
    for item in items(list)? {
        match item.kind() {
            ValueKind::Seq | ValueKind::Iterable => flat.extend(flatten(&item)?),
            ValueKind::None => {}
            _ => flat.push(item),
        }
    }
    Ok(flat)
}

fn keep(left: &Value, right: &Value, if_shared: bool) -> Result<Vec<Value>> {
    let (right, mut kept) = (items(right)?, Vec::new());
    for item in items(left)? {
        if right.contains(&item) == if_shared && !kept.contains(&item) {
            kept.push(item);
        }
    }
    Ok(kept)
}

fn lookup(state: &State<'_, '_>, name: &str, terms: Rest<ValueOrKwargs>) -> Result {
    let terms: Vec<Value> = terms.0.into_iter().map(ValueOrKwargs::into_value).collect();
    let variable = |name| state.lookup(name).unwrap_or_default();
    match (name, terms.first().and_then(Value::as_str)) {
        ("ansible.builtin.env", Some("PWD")) => Ok(WORKING_DIRECTORY.into()),
        ("ansible.builtin.env", Some("AWX_ISOLATED_DATA_DIR")) => Ok("".into()),
        ("ansible.builtin.config", Some("ssh_common_args")) => Ok("".into()),
        ("sddc.pve.copyable", _) if terms.len() == 1 => Ok(terms[0].clone()),
        ("ansible.builtin.password", Some("/dev/null")) => {
            let length =
                usize::try_from(terms.last().map(|options| get(options, "length")).unwrap_or_default())?;
            let text = variable(crate::variables::RANDOM_TEXT).to_string();
            text.get(..length).map(Value::from).ok_or_else(|| unknown("a password of this length"))
        }
        ("sddc.pve.ignored", _) if !variable("pve_ignore_checks").is_true() => {
            let additional =
                flatten(&terms.iter().skip(1).filter(|term| !term.is_kwargs()).cloned().collect())?;
            let joined = additional.iter().map(Value::to_string).collect::<Vec<_>>().join(",");
            let ids = joined.split(',').map(str::trim).filter(|id| !id.is_empty()).collect();
            Ok(keep(&ids, &Value::from(Vec::<Value>::new()), false)?.into())
        }
        _ => Err(unknown(format!("this use of the lookup {name}"))),
    }
}

/// A port of `filter/collect.py`.
fn collect(hosts: Value, variables: Value, path: Option<&str>, options: Kwargs) -> Result {
    let (only, into): (Option<Vec<String>>, Option<Value>) = (options.get("only")?, options.get("into")?);
    options.assert_all_used()?;
    let keys = path.unwrap_or_default().split('.').filter(|key| !key.is_empty());
    let host_of = match hosts.kind() {
        ValueKind::Map => entries(&hosts)?,
        _ => items(&hosts)?.into_iter().map(|host| (host.clone(), host)).collect(),
    };
    let mut collected = Vec::new();
    for (name, host) in host_of {
        let mut value =
            keys.clone().fold(mandatory(variables.get_item(&host)?)?, |value, key| get(&value, key));
        if value.is_undefined() || value.is_none() {
            continue;
        }
        if let Some(only) = &only {
            let fields = only.iter().map(|key| (key.as_str(), get(&value, key)));
            value = Value::from_pairs(fields.filter(|(_, it)| !it.is_undefined()));
        }
        collected.push((name, value));
    }
    let Some(into) = into else { return Ok(Value::from_pairs(collected)) };
    let key = Value::from(keys.clone().next_back().unwrap_or_default());
    let extend = |(name, row): (Value, Value)| {
        let added =
            collected.iter().find(|(other, _)| *other == name).map(|(_, value)| (key.clone(), value.clone()));
        Ok((name, Value::from_pairs(entries(&row)?.into_iter().chain(added))))
    };
    entries(&into)?.into_iter().map(extend).collect::<Result<Vec<_>>>().map(Value::from_pairs)
}
