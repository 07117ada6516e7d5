//! Measured tables in the project's pages, each between two marks. Knows nothing of what they say.

use anyhow::{Context, Result};

/// The page with the table in place of the one before.
pub fn insert(page: &str, [begin, end]: [&str; 2], table: &str) -> Result<String> {
    let (before, rest) = page.split_once(begin).with_context(|| format!("the page has no mark {begin:?}"))?;
    let (_, after) = rest.split_once(end).with_context(|| format!("the page has no mark {end:?}"))?;
    Ok(format!("{before}{begin}{table}{end}{after}"))
}

/// The same; a page without the table gets it at its end, under this heading.
pub fn insert_or_append(page: &str, marks: [&str; 2], heading: &str, table: &str) -> Result<String> {
    let [begin, end] = marks;
    if page.contains(begin) {
        return insert(page, marks, table);
    }
    Ok(format!("{}\n{heading}{begin}{table}{end}", page.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKS: [&str; 2] = ["<begin>\n", "<end>\n"];

    #[test]
    fn a_table_replaces_its_own_and_nobody_elses() {
        let first = insert_or_append("other\n\n", MARKS, "## Own\n", "one\n").unwrap();
        assert_eq!(first, "other\n## Own\n<begin>\none\n<end>\n");
        let second = insert_or_append(&format!("{first}more\n"), MARKS, "## Own\n", "two\n").unwrap();
        assert_eq!(second, "other\n## Own\n<begin>\ntwo\n<end>\nmore\n");
    }

    #[test]
    fn a_missing_mark_is_an_error() {
        assert!(insert("no marks", MARKS, "new\n").is_err());
        assert!(insert_or_append(MARKS[0], MARKS, "", "new\n").is_err());
    }
}
