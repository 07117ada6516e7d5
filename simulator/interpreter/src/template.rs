//! Evaluates Jinja expressions and templates to native values.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use minijinja::value::{Object, Serde};
use minijinja::{Environment, Error, ErrorKind, Expression, Value};
use regex::Regex;
use serde_json::Value as Json;

use crate::Stop;

/// The value of `omit`.
#[derive(Debug)]
pub struct Omit;

impl Object for Omit {}

pub fn is_omit(value: &Value) -> bool {
    value.downcast_object_ref::<Omit>().is_some()
}

/// Returns an error that stops the interpreter, and not just the task.
pub fn unknown(what: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::UnknownFunction, what.to_string())
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        match error.kind() {
            ErrorKind::UndefinedError | ErrorKind::InvalidOperation => Self::Failed(error.to_string()),
            _ => Self::Unsupported(error.into()),
        }
    }
}

type Compiled = Arc<Expression<'static, 'static>>;

fn compile(source: &str) -> Result<Compiled, Error> {
    static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(crate::filters::environment);
    static CACHE: Mutex<BTreeMap<String, Compiled>> = Mutex::new(BTreeMap::new());
    // Ansible allows attributes of an undefined value, but rejects it as an operand. minijinja has no such mode.
    static OPERAND: LazyLock<Result<Regex, regex::Error>> =
        LazyLock::new(|| Regex::new(r"\b(in|not) (__pve[\w.]+)(\s*$|\)| and | or | else )"));
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(found) = cache.get(source) {
        return Ok(found.clone());
    }
    let strict = OPERAND.as_ref().map_err(unknown)?.replace_all(source, "$1 ($2 | mandatory)$3");
    let compiled = Arc::new(ENVIRONMENT.compile_expression_owned(strict.into_owned())?);
    cache.insert(source.to_owned(), compiled.clone());
    Ok(compiled)
}

/// Evaluates an expression, whose value must be defined.
pub fn evaluate(source: &str, scope: &Value) -> Result<Value, Error> {
    let value = compile(source)?.eval(scope)?;
    if value.is_undefined() {
        return Err(Error::new(ErrorKind::UndefinedError, source.trim().to_owned()));
    }
    Ok(value)
}

fn render_text(text: &str, scope: &Value) -> Result<Value, Error> {
    if text.contains("{%") {
        return Err(unknown(format!("Jinja statements in {text}")));
    }
    let (mut output, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("{{") {
        let (source, after) =
            after.split_once(" }}").ok_or_else(|| unknown(format!("the template {text}")))?;
        let value = evaluate(source, scope)?;
        if rest.len() == text.len() && before.is_empty() && after.is_empty() {
            return Ok(value);
        }
        output += before;
        output += &value.to_string();
        rest = after;
    }
    Ok(Value::from(output + rest))
}

/// Evaluates all templates in a value, and drops the elements that are `omit`.
pub fn render(source: &Json, scope: &Value) -> Result<Value, Error> {
    match source {
        Json::String(text) => render_text(text, scope),
        Json::Array(items) => items
            .iter()
            .map(|item| render(item, scope))
            .filter(|item| !item.as_ref().is_ok_and(is_omit))
            .collect(),
        Json::Object(entries) => entries
            .iter()
            .map(|(key, item)| Ok((key.as_str(), render(item, scope)?)))
            .filter(|entry| !entry.as_ref().is_ok_and(|(_, item)| is_omit(item)))
            .collect::<Result<Vec<_>, _>>()
            .map(Value::from_pairs),
        other => Ok(Value::from(Serde(other))),
    }
}

/// Returns the first condition that does not hold.
pub fn first_false<'a>(
    conditions: impl IntoIterator<Item = &'a Json>,
    scope: &Value,
) -> Result<Option<&'a Json>, Stop> {
    for condition in conditions {
        let value = match condition {
            Json::String(source) => evaluate(source, scope)?,
            other => Value::from(Serde(other)),
        };
        if !bool::try_from(value).map_err(|_| Stop::Failed(format!("{condition} is not a boolean")))? {
            return Ok(Some(condition));
        }
    }
    Ok(None)
}

pub fn to_json(value: &Value) -> Result<Json, Stop> {
    serde_json::to_value(value).map_err(|error| Stop::Unsupported(error.into()))
}

/// Returns an attribute, which is undefined if it is missing.
pub fn get(value: &Value, name: &str) -> Value {
    value.get_attr(name).unwrap_or_default()
}

pub fn items(value: &Value) -> Result<Vec<Value>, Error> {
    Ok(crate::filters::mandatory(value.clone())?.try_iter()?.collect())
}

pub fn entries(value: &Value) -> Result<Vec<(Value, Value)>, Error> {
    items(value)?.into_iter().map(|key| Ok((key.clone(), value.get_item(&key)?))).collect()
}
