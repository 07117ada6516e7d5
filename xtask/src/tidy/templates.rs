//! The rule for HTML templates: every value must be escaped where it is printed, because Ansible's template engine does
//! not escape automatically.

use super::Finding;
use super::sources::Source;

/// Checks that each `{{ … }}` in an HTML template either ends with an `| e` that applies to the whole expression, or
/// calls one of the templates' macros.
pub fn values_escaped(sources: &[Source]) -> Vec<Finding> {
    let templates = sources.iter().filter(|source| source.path.ends_with(".html.j2"));
    let mut findings = Vec::new();
    for source in templates {
        for (offset, _) in source.text.match_indices("{{") {
            let Some((expression, _)) = source.text[offset + 2..].split_once("}}") else { continue };
            if !is_escaped(expression) && !is_macro(expression, &source.text) {
                let line = source.text[..offset].lines().count();
                let message =
                    format!("prints {:?} without applying | e to the whole expression", expression.trim());
                findings.push(Finding { path: source.path.clone(), line, message });
            }
        }
    }
    findings
}

/// Returns whether an expression has the form `a.b | filter(…) | e`. It must have no operator outside parentheses,
/// because filters bind more tightly than operators.
fn is_escaped(expression: &str) -> bool {
    let top_level = outside_brackets(expression);
    let parts: Vec<&str> = top_level.split('|').map(str::trim).collect();
    let is_one_word = |part: &&str| !part.is_empty() && !part.contains(char::is_whitespace);
    matches!(parts.as_slice(), [values @ .., "e"] if !values.is_empty() && values.iter().all(is_one_word))
}

/// Returns whether an expression calls a macro of this file as `name(…)`, or a shared one as `parts.name(…)`.
fn is_macro(expression: &str, template: &str) -> bool {
    let top_level = outside_brackets(expression);
    let Some(name) = top_level.trim().strip_suffix("()") else { return false };
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '_');
    match name.strip_prefix("parts.") {
        Some(name) => is_name(name),
        None => is_name(name) && template.contains(&format!("macro {name}(")),
    }
}

/// Returns the expression with the contents of its strings and brackets removed.
fn outside_brackets(expression: &str) -> String {
    let (mut top_level, mut depth, mut quote) = (String::new(), 0_usize, None);
    for c in expression.chars() {
        match (quote, c) {
            (Some(opening_quote), _) if c == opening_quote => quote = None,
            (Some(_), _) => {}
            (None, '\'' | '"') => {
                quote = Some(c);
                if depth == 0 {
                    top_level.push('s');
                }
            }
            (None, '(' | '[' | '{') => {
                if depth == 0 {
                    top_level.push(c);
                }
                depth += 1;
            }
            (None, ')' | ']' | '}') => {
                depth = depth.saturating_sub(1);
                if depth == 0 {
                    top_level.push(c);
                }
            }
            (None, _) if depth == 0 => top_level.push(c),
            (None, _) => {}
        }
    }
    top_level
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_findings(text: &str) -> usize {
        values_escaped(&[Source { path: "playbooks/templates/a.html.j2".into(), text: text.into() }]).len()
    }

    #[test]
    fn a_value_that_is_not_fully_escaped_is_reported() {
        for text in [
            "{{ name }}",
            "{{ name | upper }}",
            "{{ name | e | upper }}",
            "{{ a ~ b | e }}",
            "{{ a if b else c | e }}",
            "{{ '| e' ~ name }}",
            "{{ lookup('env', 'HOME') }}",
            "{{ a }}{{ b | e }}",
        ] {
            assert_eq!(count_findings(text), 1, "{text}");
        }
    }

    #[test]
    fn escaped_values_and_macro_calls_are_accepted() {
        for text in [
            "{{ name | e }}",
            "{{ node.info[key] | default('-', true) | join(', ') | e }}",
            "{{ (a ~ b if c else 'x') | e }}",
            "{{ {'a': 1}[b] | e }}",
            "{{ parts.badge('ok', a ~ b) }}",
            "{% macro cell(x) %}{% endmacro %}{{ cell(a) }}",
        ] {
            assert_eq!(count_findings(text), 0, "{text}");
        }
        assert!(
            values_escaped(&[Source { path: "a.sudoers.j2".into(), text: "{{ name }}".into() }]).is_empty()
        );
    }
}
