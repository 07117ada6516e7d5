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

#[cfg(test)]
mod tests {
    use super::*;

    const MARKERS: [&str; 2] = ["<begin>\n", "<end>\n"];

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let page = insert("other\n## Own\n<begin>\none\n<end>\nmore\n", MARKERS, "two\n").unwrap();
        assert_eq!(page, "other\n## Own\n<begin>\ntwo\n<end>\nmore\n");
    }

    #[test]
    fn missing_marker_is_an_error() {
        assert!(insert("no marks", MARKERS, "new\n").is_err());
        assert!(insert(MARKERS[0], MARKERS, "new\n").is_err());
    }
}
