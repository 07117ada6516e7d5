//! The texts that users read, taken out of the sources. Knows nothing about what is wrong with them.

use super::sources::Source;

/// What people read of the product itself, each text with the line on which it begins.
pub fn of_product(source: &Source) -> Vec<(usize, String)> {
    let is_below = |folders: &[&str]| folders.iter().any(|folder| source.path.starts_with(folder));
    let texts = if source.is("rs") && is_below(&["modules/"]) && !is_below(&["modules/ansible-module/"]) {
        literals(source)
    } else if source.is("py") && is_below(&["collection/plugins/"]) {
        let code = source
            .lines()
            .filter(|(_, line)| !line.trim_start().starts_with('#') && !line.contains("\"\"\""));
        code.flat_map(|(number, line)| quoted(line, '"').map(move |text| (number, text.to_owned()))).collect()
    } else if !is_below(&["collection/roles/", "playbooks/"]) || source.path.ends_with(".test.yml") {
        Vec::new()
    } else if source.is("yml") {
        let is_one_word = |text: &str| text.split_once(": ").is_some_and(|(_, value)| !value.contains(' '));
        entries(source).into_iter().filter(|(_, text)| !is_condition(text) && !is_one_word(text)).collect()
    } else if source.is("j2") || source.is("json") {
        source.lines().map(|(number, line)| (number, line.to_owned())).collect()
    } else {
        Vec::new()
    };
    // A name, a path or a field has no blank.
    texts.into_iter().filter(|(_, text)| text.contains(' ')).collect()
}

/// A text with `value` in place of each placeholder of Rust or Jinja.
pub fn filled(text: &str, value: &str) -> String {
    let (mut filled, mut depth) = (String::new(), 0_usize);
    for letter in text.chars() {
        match (letter, depth) {
            ('{', _) => depth += 1,
            ('}', 1) => {
                depth = 0;
                filled.push_str(value);
            }
            ('}', 2..) => depth -= 1,
            (_, 0) => filled.push(letter),
            _ => {}
        }
    }
    filled
}

/// The keys and items of a YAML file, each on one line with its value.
fn entries(source: &Source) -> Vec<(usize, String)> {
    let mut found: Vec<(usize, String)> = Vec::new();
    // Indentation of the key whose value goes on.
    let mut open = None;
    for (number, line) in source.lines().filter(|(_, line)| !line.trim_start().starts_with('#')) {
        let text = line.trim_start_matches([' ', '-']);
        let indentation = line.len() - text.len();
        match found.last_mut() {
            Some((_, last)) if open.is_some_and(|key| indentation > key) => last.extend([" ", line.trim()]),
            _ => {
                open =
                    (!text.is_empty() && !text.ends_with(':') || is_condition(text)).then_some(indentation);
                found.push((number, text.trim_end_matches(" >-").to_owned()));
            }
        }
    }
    found
}

/// Whether an entry is Jinja without braces.
fn is_condition(entry: &str) -> bool {
    ["when:", "that:", "until:", "failed_when:", "changed_when:"].iter().any(|key| entry.starts_with(key))
}

/// What stands between quotes.
pub fn quoted(text: &str, quote: char) -> impl Iterator<Item = &str> {
    text.split(quote).skip(1).step_by(2)
}

/// String literals of a program, with those that go over several lines as one.
fn literals(source: &Source) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    // Where the literal began that is open, its text so far, and whether it is a raw one, r#"…"#.
    let mut open: Option<(usize, String, bool)> = None;
    for (number, line) in source.program_lines() {
        let mut before = ' ';
        let mut rest = line.chars().peekable();
        while let Some(letter) = rest.next() {
            match &mut open {
                None if letter == '"' && before != '\'' => {
                    open = Some((number, String::new(), before == '#'));
                }
                None => {}
                // At the end of a line it joins the next one; else what follows it is text, a quote as well.
                Some((_, text, false)) if letter == '\\' => {
                    text.extend(rest.next().map(|next| if next == 'n' { '\n' } else { next }));
                }
                Some((_, _, is_raw)) if letter == '"' && (!*is_raw || rest.peek() == Some(&'#')) => {
                    found.extend(open.take().map(|(number, text, _)| (number, text)));
                }
                Some((_, text, _)) => text.push(letter),
            }
            before = letter;
        }
        if let Some((_, text, true)) = &mut open {
            text.push('\n');
        }
    }
    found
}
