//! The rules for links in the documentation, and for the pages that the product names.

use std::collections::BTreeMap;

use super::Finding;
use super::sources::Source;

/// Checks that every link within the project points to an existing file and, if it specifies one, to an existing
/// heading.
pub fn links_resolve(sources: &[Source]) -> Vec<Finding> {
    let files: BTreeMap<&str, &Source> =
        sources.iter().map(|source| (source.path.as_str(), source)).collect();
    let pages = sources.iter().filter(|source| source.has_extension("md"));
    let links = pages.flat_map(|page| {
        page.lines().flat_map(move |(number, line)| targets(line).map(move |target| (page, number, target)))
    });
    let broken = links.filter_map(|(page, line, target)| {
        let (file, heading) = target.split_once('#').unwrap_or((target, ""));
        let path = if file.is_empty() { page.path.clone() } else { resolve(&page.path, file) };
        let is_directory = || files.keys().any(|candidate| candidate.starts_with(&format!("{path}/")));
        let message = match files.get(path.as_str()) {
            None if is_directory() => return None,
            None => format!("links to {path:?}, which does not exist"),
            Some(target_page)
                if !heading.is_empty() && !headings(target_page).any(|candidate| candidate == heading) =>
            {
                format!("links to the heading {heading:?}, which does not exist in {path:?}")
            }
            Some(_) => return None,
        };
        Some(Finding { path: page.path.clone(), line, message })
    });
    broken.collect()
}

/// Checks that every page in `docs/` that the product's sources name exists. The packages contain all of these pages.
pub fn named_pages_exist(sources: &[Source]) -> Vec<Finding> {
    let is_product = |source: &&Source| {
        ["modules/", "collection/", "playbooks/", "inventory.example"]
            .iter()
            .any(|start| source.path.starts_with(start))
    };
    let mut findings = Vec::new();
    for source in sources.iter().filter(is_product) {
        for (line, text) in source.lines() {
            let words = text.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c));
            let pages = words
                .map(|word| word.trim_end_matches('.'))
                .filter(|word| word.starts_with("docs/") && word.ends_with(".md"));
            findings.extend(pages.filter(|page| sources.iter().all(|other| other.path != *page)).map(
                |page| Finding {
                    path: source.path.clone(),
                    line,
                    message: format!("names {page:?}, which does not exist"),
                },
            ));
        }
    }
    findings
}

/// Returns the targets of the links in a line that point into the project.
fn targets(line: &str) -> impl Iterator<Item = &str> {
    let links = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    links.filter(|target| !target.contains("://") && !target.starts_with("mailto:") && !target.contains(' '))
}

/// Resolves a path relative to a page.
fn resolve(page: &str, file: &str) -> String {
    let mut components: Vec<&str> = page.split('/').collect();
    components.pop();
    for component in file.trim_end_matches('/').split('/') {
        match component {
            "." => {}
            ".." => drop(components.pop()),
            component => components.push(component),
        }
    }
    components.join("/")
}

/// Returns the headings of a page as link anchors.
fn headings(page: &Source) -> impl Iterator<Item = String> {
    page.lines().filter(|(_, line)| line.starts_with('#')).map(|(_, line)| {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        let anchor_chars = title.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        anchor_chars.map(|c| if c == ' ' { '-' } else { c }).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_page_in_a_message_is_reported() {
        let source = |path: &str, text: &str| Source { path: path.into(), text: text.into() };
        let sources =
            [source("modules/a.rs", "\"see docs/a.md\"\n\"See docs/b.md.\"\n"), source("docs/a.md", "")];
        let message = "names \"docs/b.md\", which does not exist".to_owned();
        assert_eq!(named_pages_exist(&sources), [Finding { path: "modules/a.rs".into(), line: 2, message }]);
    }

    #[test]
    fn a_broken_link_is_reported() {
        let page = |path: &str, text: &str| Source { path: path.into(), text: text.into() };
        let text = "[a](b.md) [b](../README.md#who-is-it) [c](https://example.com/x)\n\
                    [d](c.md)\n[e](b.md#else) [f](#here) [g](../docs/)\n## Here\n";
        let sources =
            [page("docs/a.md", text), page("docs/b.md", "# B\n"), page("README.md", "## Who is \"it\"?\n")];
        let actual: Vec<(usize, String)> =
            links_resolve(&sources).into_iter().map(|finding| (finding.line, finding.message)).collect();
        assert_eq!(
            actual,
            [
                (2, "links to \"docs/c.md\", which does not exist".to_owned()),
                (3, "links to the heading \"else\", which does not exist in \"docs/b.md\"".to_owned())
            ]
        );
    }
}
