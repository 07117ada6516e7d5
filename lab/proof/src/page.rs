//! Replaces the generated tables in the project's documentation, each of which lies between two markers. It does not
//! interpret their content.

use anyhow::{Context, Result};

/// Returns the page with the text between the markers replaced by `table`.
pub fn insert(page: &str, [begin, end]: [&str; 2], table: &str) -> Result<String> {
    let (before, rest) =
        page.split_once(begin).with_context(|| format!("the page does not contain the marker {begin:?}"))?;
    let (_, after) =
        rest.split_once(end).with_context(|| format!("the page does not contain the marker {end:?}"))?;
    Ok(format!("{before}{begin}{table}{end}{after}"))
}

/// Like [`insert`], but appends the table under `heading` if the page does not contain it yet.
pub fn insert_or_append(page: &str, markers: [&str; 2], heading: &str, table: &str) -> Result<String> {
    let [begin, end] = markers;
    if page.contains(begin) {
        return insert(page, markers, table);
    }
    Ok(format!("{}\n{heading}{begin}{table}{end}", page.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKERS: [&str; 2] = ["<begin>\n", "<end>\n"];

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let first = insert_or_append("other\n\n", MARKERS, "## Own\n", "one\n").unwrap();
        assert_eq!(first, "other\n## Own\n<begin>\none\n<end>\n");
        let second = insert_or_append(&format!("{first}more\n"), MARKERS, "## Own\n", "two\n").unwrap();
        assert_eq!(second, "other\n## Own\n<begin>\ntwo\n<end>\nmore\n");
    }

    #[test]
    fn missing_marker_is_an_error() {
        assert!(insert("no marks", MARKERS, "new\n").is_err());
        assert!(insert_or_append(MARKERS[0], MARKERS, "", "new\n").is_err());
    }
}
