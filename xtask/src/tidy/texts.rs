//! Extracts the user-facing strings from the sources, for the rules to check.

use super::sources::Source;

/// Returns the product's user-facing strings in a file, each with the line on which it begins.
pub fn user_facing(source: &Source) -> Vec<(usize, String)> {
    let is_below =
        |directories: &[&str]| directories.iter().any(|directory| source.path.starts_with(directory));
    let texts = if source.has_extension("rs")
        && is_below(&["modules/"])
        && !is_below(&["modules/ansible-module/"])
    {
        literals(source)
    } else if source.has_extension("py") && is_below(&["collection/plugins/"]) {
        let code = source
            .lines()
            .filter(|(_, line)| !line.trim_start().starts_with('#') && !line.contains("\"\"\""));
        code.flat_map(|(number, line)| quoted(line, '"').map(move |text| (number, text.to_owned()))).collect()
    } else if !is_below(&["collection/roles/", "playbooks/"]) || source.path.ends_with(".test.yml") {
        Vec::new()
    } else if source.has_extension("yml") {
        let is_one_word = |text: &str| text.split_once(": ").is_some_and(|(_, value)| !value.contains(' '));
        entries(source).into_iter().filter(|(_, text)| !is_condition(text) && !is_one_word(text)).collect()
    } else if source.has_extension("j2") || source.has_extension("json") {
        source.lines().map(|(number, line)| (number, line.to_owned())).collect()
    } else {
        Vec::new()
    };
    // A string without a space is a name, a path or a field.
    texts.into_iter().filter(|(_, text)| text.contains(' ')).collect()
}

/// Returns the text with each Rust or Jinja placeholder replaced by `value`.
pub fn fill_placeholders(text: &str, value: &str) -> String {
    let (mut filled, mut depth) = (String::new(), 0_usize);
    for c in text.chars() {
        match (c, depth) {
            ('{', _) => depth += 1,
            ('}', 1) => {
                depth = 0;
                filled.push_str(value);
            }
            ('}', 2..) => depth -= 1,
            (_, 0) => filled.push(c),
            _ => {}
        }
    }
    filled
}

/// Returns the keys and list items of a YAML file, each joined with its value into one line.
fn entries(source: &Source) -> Vec<(usize, String)> {
    let mut texts: Vec<(usize, String)> = Vec::new();
    // The indentation of the key whose value may continue on the next line.
    let mut key_indentation = None;
    for (number, line) in source.lines().filter(|(_, line)| !line.trim_start().starts_with('#')) {
        let text = line.trim_start_matches([' ', '-']);
        let indentation = line.len() - text.len();
        match texts.last_mut() {
            Some((_, last)) if key_indentation.is_some_and(|key| indentation > key) => {
                last.extend([" ", line.trim()])
            }
            _ => {
                key_indentation =
                    (!text.is_empty() && !text.ends_with(':') || is_condition(text)).then_some(indentation);
                texts.push((number, text.trim_end_matches(" >-").to_owned()));
            }
        }
    }
    texts
}

/// Returns whether an entry is a condition, which is a Jinja expression without braces.
fn is_condition(entry: &str) -> bool {
    ["when:", "that:", "until:", "failed_when:", "changed_when:"].iter().any(|key| entry.starts_with(key))
}

/// Returns the parts of a text that are enclosed in `quote`.
pub fn quoted(text: &str, quote: char) -> impl Iterator<Item = &str> {
    text.split(quote).skip(1).step_by(2)
}

/// Returns the string literals of a Rust file. A literal that spans several lines is returned as one.
fn literals(source: &Source) -> Vec<(usize, String)> {
    let mut texts = Vec::new();
    // The literal being read: its first line, its text so far, and whether it is a raw literal (r#"…"#).
    let mut current_literal: Option<(usize, String, bool)> = None;
    for (number, line) in source.program_lines() {
        let mut previous_char = ' ';
        let mut chars = line.chars().peekable();
        while let Some(c) = chars.next() {
            match &mut current_literal {
                None if c == '"' && previous_char != '\'' => {
                    current_literal = Some((number, String::new(), previous_char == '#'));
                }
                None => {}
                // A backslash at the end of a line joins the next line. Elsewhere, the character after it is text, even
                // if it is a quote.
                Some((_, text, false)) if c == '\\' => {
                    text.extend(chars.next().map(|next| if next == 'n' { '\n' } else { next }));
                }
                Some((_, _, is_raw)) if c == '"' && (!*is_raw || chars.peek() == Some(&'#')) => {
                    texts.extend(current_literal.take().map(|(number, text, _)| (number, text)));
                }
                Some((_, text, _)) => text.push(c),
            }
            previous_char = c;
        }
        if let Some((_, text, true)) = &mut current_literal {
            text.push('\n');
        }
    }
    texts
}
