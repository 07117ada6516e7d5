//! The project's pages as the collection carries them: there, what is in `collection` is at the top, and the sources are missing.
//! Knows nothing of what the pages say.

/// The address in `galaxy.yml`, unless it is the placeholder.
pub fn repository(galaxy: &str) -> Option<&str> {
    let address = galaxy.lines().find_map(|line| line.strip_prefix("repository: "))?;
    Some(address.trim_end_matches('/')).filter(|address| !address.starts_with("https://example.org/"))
}

/// Where the collection has a file of the project.
pub fn place(path: &str) -> &str {
    path.strip_prefix("collection/").unwrap_or(path)
}

/// A page, named by its path in the project, with links to this version's tag in the repository. Galaxy serves no file of a
/// collection and gives headings no ids, so no other link leads anywhere there.
pub fn published(page: &str, text: &str, repository: &str) -> String {
    relinked(page, text, |path, heading| {
        let view = if path.ends_with(".png") { "raw" } else { "blob" };
        Some(format!("{repository}/{view}/v{}/{path}{heading}", env!("CARGO_PKG_VERSION")))
    })
}

/// The same with links to the files of the collection. Of a link to what is not there, the text stays.
pub fn in_collection(page: &str, text: &str, is_there: impl Fn(&str) -> bool) -> String {
    let top = "../".repeat(place(page).matches('/').count());
    relinked(page, text, |path, heading| {
        is_there(place(path)).then(|| format!("{top}{}{heading}", place(path)))
    })
}

/// Gives each link within the project the target that follows from its path there and its `#heading`.
fn relinked(page: &str, text: &str, target_of: impl Fn(&str, &str) -> Option<String>) -> String {
    let mut moved = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("](") {
        let Some((target, behind)) = after.split_once(')') else { break };
        moved.push_str(before);
        rest = behind;
        let (file, heading) = target.split_at(target.find('#').unwrap_or(target.len()));
        let is_elsewhere = file.contains("://") || file.contains(' ');
        let target =
            if is_elsewhere { Some(target.to_owned()) } else { target_of(&beside(page, file), heading) };
        if let Some(target) = target {
            moved.extend(["](", &target, ")"]);
        } else if let Some(opening) = moved.rfind('[') {
            moved.remove(opening);
        }
    }
    moved + rest
}

/// Where a link of a page leads in the project.
fn beside(page: &str, file: &str) -> String {
    if file.is_empty() {
        return page.to_owned();
    }
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in file.split('/') {
        match part {
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_lead_to_what_is_in_the_collection() {
        let is_there = |path: &str| ["roles/r/README.md", "docs/a.md"].contains(&path);
        let page = "[a](../collection/roles/r/README.md#x), [the *lab*](../molecule/README.md), [d](https://example.com/x), x[0](";
        assert_eq!(
            in_collection("docs/a.md", page, is_there),
            "[a](../roles/r/README.md#x), the *lab*, [d](https://example.com/x), x[0]("
        );
        let of_role = in_collection("collection/roles/r/README.md", "[a](../../../docs/a.md)", is_there);
        assert_eq!(of_role, "[a](../../docs/a.md)");
    }

    #[test]
    fn a_published_page_links_to_its_version_in_the_repository() {
        assert_eq!(repository("repository: https://example.org/sddc/pve\n"), None);
        let address = repository("name: pve\nrepository: https://git.test/r/\n").unwrap();
        assert_eq!(
            published("docs/a.md", "[a](#b) ![c](d.png)", address).replace(env!("CARGO_PKG_VERSION"), "N"),
            "[a](https://git.test/r/blob/vN/docs/a.md#b) ![c](https://git.test/r/raw/vN/docs/d.png)"
        );
    }
}
