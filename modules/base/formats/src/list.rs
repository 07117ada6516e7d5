//! Lists such as `pve1,pve2`, whose items are separated by commas, semicolons or whitespace (PVE/ParseUtils.pm,
//! `split_list`).

/// Returns the items of a list.
pub fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(is_separator).filter(|item| !item.is_empty())
}

/// Replaces each item with the result of `change`, and keeps the separators. `None` removes the item with one separator.
pub fn edit(text: &str, change: impl FnMut(&str) -> Option<String>) -> String {
    edit_separated(text, is_separator, change)
}

/// Like [`edit`], for any separator. The result is empty if no item is left.
pub(crate) fn edit_separated(
    text: &str,
    is_separator: fn(char) -> bool,
    mut change: impl FnMut(&str) -> Option<String>,
) -> String {
    let (mut rest, mut kept) = (text.trim_start_matches(is_separator), Vec::new());
    let (leading, trailing) =
        (&text[..text.len() - rest.len()], &rest[rest.trim_end_matches(is_separator).len()..]);
    if rest.is_empty() {
        return text.to_owned();
    }
    while !rest.is_empty() {
        let (item, after) = rest.split_at(rest.find(is_separator).unwrap_or(rest.len()));
        rest = after.trim_start_matches(is_separator);
        kept.extend(change(item).map(|item| (item, &after[..after.len() - rest.len()])));
    }
    let Some((last, _)) = kept.pop() else { return String::new() };
    let others: String = kept.into_iter().map(|(item, separator)| item + separator).collect();
    [leading, &others, &last, trailing].concat()
}

fn is_separator(character: char) -> bool {
    matches!(character, ',' | ';') || crate::setting_line::is_space(character)
}
