//! Rewrites the links in the project's pages for the packaged collection, where the contents of `collection` are at the
//! root and the sources are absent. The rest of each page is left unchanged.

/// Returns the repository URL from `galaxy.yml`, unless it is the placeholder.
pub fn repository(galaxy: &str) -> Option<&str> {
    let url = galaxy.lines().find_map(|line| line.strip_prefix("repository: "))?;
    Some(url.trim_end_matches('/')).filter(|url| !url.starts_with("https://example.org/"))
}

/// Maps a path in the project to its path in the collection.
pub fn collection_path(path: &str) -> &str {
    path.trim_prefix("collection/")
}

/// Rewrites the links of a page to point to this version's tag in the repository. `page` is the page's path in the
/// project. Relative links do not work on Galaxy, which neither serves a collection's files nor assigns IDs to
/// headings.
pub fn published(page: &str, text: &str, repository: &str) -> String {
    rewrite_links(page, text, |path, heading| {
        let view = if path.ends_with(".png") { "raw" } else { "blob" };
        Some(format!("{repository}/{view}/v{}/{path}{heading}", env!("CARGO_PKG_VERSION")))
    })
}

/// Rewrites the links of a page to point to files in the collection. A link whose target is not in the collection is
/// replaced by its text.
pub fn in_collection(page: &str, text: &str, exists: impl Fn(&str) -> bool) -> String {
    let root_prefix = "../".repeat(collection_path(page).matches('/').count());
    rewrite_links(page, text, |path, heading| {
        exists(collection_path(path)).then(|| format!("{root_prefix}{}{heading}", collection_path(path)))
    })
}

/// Replaces the target of each link within the project. `new_target` computes the replacement from the link's path in
/// the project and its `#heading`.
fn rewrite_links(page: &str, text: &str, new_target: impl Fn(&str, &str) -> Option<String>) -> String {
    let mut rewritten = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("](") {
        let Some((target, remainder)) = after.split_once(')') else { break };
        rewritten.push_str(before);
        rest = remainder;
        let (file, heading) = target.split_at(target.find('#').unwrap_or(target.len()));
        let is_external = file.contains("://") || file.contains(' ');
        let target =
            if is_external { Some(target.to_owned()) } else { new_target(&resolve(page, file), heading) };
        if let Some(target) = target {
            rewritten.extend(["](", &target, ")"]);
        } else if let Some(opening) = rewritten.rfind('[') {
            rewritten.remove(opening);
        }
    }
    rewritten + rest
}

/// Resolves a link on `page` to a path in the project.
fn resolve(page: &str, file: &str) -> String {
    if file.is_empty() {
        return page.to_owned();
    }
    let mut components: Vec<&str> = page.split('/').collect();
    components.pop();
    for component in file.split('/') {
        match component {
            ".." => drop(components.pop()),
            component => components.push(component),
        }
    }
    components.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_to_files_in_the_collection_are_kept() {
        let exists = |path: &str| ["roles/r/README.md", "docs/a.md"].contains(&path);
        let page = "[a](../collection/roles/r/README.md#x), [the *lab*](../molecule/README.md), [d](https://example.com/x), x[0](";
        assert_eq!(
            in_collection("docs/a.md", page, exists),
            "[a](../roles/r/README.md#x), the *lab*, [d](https://example.com/x), x[0]("
        );
        let role_page = in_collection("collection/roles/r/README.md", "[a](../../../docs/a.md)", exists);
        assert_eq!(role_page, "[a](../../docs/a.md)");
    }

    #[test]
    fn a_published_page_links_to_its_version_in_the_repository() {
        assert_eq!(repository("repository: https://example.org/sddc/pve\n"), None);
        let url = repository("name: pve\nrepository: https://git.test/r/\n").unwrap();
        assert_eq!(
            published("docs/a.md", "[a](#b) ![c](d.png)", url).replace(env!("CARGO_PKG_VERSION"), "N"),
            "[a](https://git.test/r/blob/vN/docs/a.md#b) ![c](https://git.test/r/raw/vN/docs/d.png)"
        );
    }
}
