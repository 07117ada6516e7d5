//! Configures the apt repositories for Proxmox VE. The collection manages one file. In other files it only disables
//! entries, and only those that the requested repository replaces.

use anyhow::{Context, bail, ensure};
use formats::apt_sources::{self, Source, host_and_path, host_of};
use host::Node;
use tools::{apt, packages};

use super::{Change, files};

/// The Proxmox VE repository that a node should use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Repository {
    /// Leave the node's sources unchanged.
    #[default]
    Keep,
    /// The public no-subscription repository.
    NoSubscription,
    /// The enterprise repository, which requires a subscription.
    Enterprise,
}

/// The managed file, in deb822 format and in one-line format.
const MANAGED_FILES: [&str; 2] =
    ["/etc/apt/sources.list.d/sddc-pve.sources", "/etc/apt/sources.list.d/sddc-pve.list"];
/// Proxmox VE 9 uses the deb822 format and the keyring below. In earlier releases, the Proxmox keys are among those
/// that apt trusts for every source.
const FIRST_DEB822_RELEASE: u32 = 9;
const KEYRING: &str = "/usr/share/keyrings/proxmox-archive-keyring.gpg";
const PUBLIC_URI: &str = "http://download.proxmox.com/debian";
/// The path component for Proxmox VE itself, on both the public and the enterprise server.
const PVE: &str = "pve";

/// An apt source file and its parsed entries.
struct File {
    path: String,
    text: String,
    sources: Vec<Source>,
}

/// Returns the changes to the source files that are needed to use the desired repository.
pub(super) fn pending_changes(node: &Node, desired: Repository) -> anyhow::Result<Vec<Change>> {
    if desired == Repository::Keep {
        return Ok(Vec::new());
    }
    if desired == Repository::Enterprise {
        ensure!(
            apt::has_subscription(node)?,
            "nothing was changed because the enterprise repository requires a subscription and this node has none: \
             enter the subscription key in the web interface under Subscription, or set \
             pve_repository=no-subscription"
        );
    }
    let version = packages::pve_version(node)?.context("Proxmox VE is not installed on this node")?;
    let release = node.read("/etc/os-release")?.unwrap_or_default();
    let release = release.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let release = release
        .map(|value| value.trim_matches('"'))
        .context("/etc/os-release does not specify a Debian release codename")?;
    let mut existing = Vec::new();
    for path in apt::source_files(node)? {
        let text = files::read(node, &path)?;
        existing.push(File { sources: apt_sources::parse(&path, &text), text, path });
    }
    plan(desired, release, version.major, &existing)
}

fn plan(desired: Repository, release: &str, major: u32, existing: &[File]) -> anyhow::Result<Vec<Change>> {
    let is_managed = |file: &&File| MANAGED_FILES.contains(&file.path.as_str());
    let mut changes = Vec::new();
    // Sources are needed for Proxmox VE itself, and for other products such as Ceph if they come from the enterprise
    // server or did so before an earlier run.
    let mut products = vec![PVE.to_owned()];
    let mut add_products = |source: &Source| {
        for uri in &source.uris {
            let product = host_and_path(uri).rsplit('/').next().unwrap_or_default().to_owned();
            if !products.contains(&product) {
                products.push(product);
            }
        }
    };
    existing.iter().filter(is_managed).flat_map(|file| &file.sources).for_each(&mut add_products);
    for file in existing.iter().filter(|file| !is_managed(file) && desired == Repository::NoSubscription) {
        let mut after = file.text.clone();
        for source in
            file.sources.iter().filter(|source| source.is_enabled && source.uses_host(apt::ENTERPRISE_HOST))
        {
            if let Some(other_uri) = source.uris.iter().find(|uri| host_of(uri) != apt::ENTERPRISE_HOST) {
                bail!(
                    "nothing was changed because a single entry in {} lists both the enterprise repository and \
                     {other_uri}: split it into one entry per URI",
                    file.path
                );
            }
            add_products(source);
            // An insertion shifts the positions of the entries, so parse the text again for each one.
            let current = apt_sources::parse(&file.path, &after);
            let current_entry = current.iter().find(|candidate| {
                candidate.is_enabled && candidate.uris == source.uris && candidate.suites == source.suites
            });
            if let Some(current_entry) = current_entry {
                after = apt_sources::disable_entry(&after, current_entry);
            }
        }
        if after != file.text {
            changes.push(Change { path: file.path.clone(), before: file.text.clone(), after });
        }
    }
    let unmanaged_sources: Vec<&Source> =
        existing.iter().filter(|file| !is_managed(file)).flat_map(|file| &file.sources).collect();
    let entries: Vec<Source> = products
        .iter()
        .filter_map(|product| entry(desired, release, major, product, &unmanaged_sources))
        .collect();
    let [deb822, one_line] = MANAGED_FILES;
    let (managed_path, obsolete) =
        if major >= FIRST_DEB822_RELEASE { (deb822, one_line) } else { (one_line, deb822) };
    let render = if managed_path == deb822 { apt_sources::format_stanza } else { apt_sources::format_line };
    let texts: Vec<String> = entries.iter().map(render).collect();
    let after = if texts.is_empty() {
        String::new()
    } else {
        "# Written by the role sddc.pve.node_prepare (pve_repository).\n".to_owned()
            + &texts.join(if managed_path == deb822 { "\n" } else { "" })
    };
    for (path, after) in [(managed_path, after), (obsolete, String::new())] {
        let before = existing.iter().find(|file| file.path == path).map_or("", |file| &file.text);
        if before != after {
            changes.push(Change { path: path.to_owned(), before: before.to_owned(), after });
        }
    }
    Ok(changes)
}

/// Returns the entry for a product in the managed file, or `None` if another file already provides it from any mirror.
fn entry(
    desired: Repository,
    release: &str,
    major: u32,
    product: &str,
    unmanaged_sources: &[&Source],
) -> Option<Source> {
    let (base, kind) = match desired {
        Repository::Enterprise => (format!("https://{}/debian", apt::ENTERPRISE_HOST), "enterprise"),
        _ => (PUBLIC_URI.to_owned(), "no-subscription"),
    };
    // Components are named like "pve-no-subscription" and "pbs-no-subscription", except for Ceph, which has no prefix.
    let component = if product.starts_with("ceph") { kind.to_owned() } else { format!("{product}-{kind}") };
    let uri = format!("{base}/{product}");
    let provides_product = |source: &&&Source| {
        source.provides(release, &component)
            && (product == PVE || source.uris.iter().any(|uri| host_and_path(uri).ends_with(product)))
    };
    if unmanaged_sources.iter().any(|source| provides_product(&source)) {
        return None;
    }
    // apt refuses to read any source if two entries for the same repository specify different keys.
    let same_repository = unmanaged_sources.iter().find(|source| {
        let is_same_uri = |existing_uri: &String| host_and_path(existing_uri) == host_and_path(&uri);
        source.is_enabled
            && source.uris.iter().any(is_same_uri)
            && source.suites.iter().any(|suite| suite == release)
    });
    let signed_by = match same_repository {
        Some(same_repository) => same_repository.signed_by.clone(),
        None => (major >= FIRST_DEB822_RELEASE).then(|| KEYRING.to_owned()),
    };
    Some(Source::new(uri, release, component, signed_by))
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    const DIR: &str = "/etc/apt/sources.list.d";

    /// Returns a node with the sources that the Proxmox VE 9 installer creates.
    fn freshly_installed_node() -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        std::fs::remove_file(fake.path("/etc/apt/sources.list.d/pve.sources")).unwrap();
        for (file, product, component) in
            [("pve-enterprise", "pve", "pve-enterprise"), ("ceph", "ceph-squid", "enterprise")]
        {
            let text = format!(
                "Types: deb\nURIs: https://enterprise.proxmox.com/debian/{product}\nSuites: trixie\nComponents: {component}\nSigned-By: \
                 {KEYRING}\n"
            );
            fake.write(&format!("{DIR}/{file}.sources"), text);
        }
        fake
    }

    fn apply(fake: &Fake, desired: Repository) -> Vec<String> {
        let changes = pending_changes(&fake.node(), desired).unwrap();
        for change in &changes {
            if change.after.is_empty() {
                std::fs::remove_file(fake.path(&change.path)).unwrap()
            } else {
                fake.write(&change.path, &change.after)
            }
        }
        changes
            .into_iter()
            .map(|change| change.path.rsplit('/').next().unwrap_or_default().to_owned())
            .collect()
    }

    #[test]
    fn fresh_node_gets_the_public_repositories_once() {
        let fake = freshly_installed_node();
        assert!(apply(&fake, Repository::Keep).is_empty());
        assert_eq!(
            apply(&fake, Repository::NoSubscription),
            ["ceph.sources", "pve-enterprise.sources", "sddc-pve.sources"]
        );
        let managed = fake.machine().read(MANAGED_FILES[0]);
        assert_eq!(
            managed,
            "# Written by the role sddc.pve.node_prepare (pve_repository).\n\
             Types: deb\nURIs: http://download.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-no-subscription\n\
             Signed-By: /usr/share/keyrings/proxmox-archive-keyring.gpg\n\n\
             Types: deb\nURIs: http://download.proxmox.com/debian/ceph-squid\nSuites: trixie\nComponents: no-subscription\n\
             Signed-By: /usr/share/keyrings/proxmox-archive-keyring.gpg\n"
        );
        assert!(fake.machine().read(&format!("{DIR}/ceph.sources")).starts_with("Enabled: no\nTypes: deb\n"));
        assert!(apply(&fake, Repository::NoSubscription).is_empty());

        let error = pending_changes(&fake.node(), Repository::Enterprise).unwrap_err().to_string();
        assert!(error.contains("enter the subscription key in the web interface"), "{error}");
        fake.write("/etc/subscription", "pve1c-0000000000\n");
        assert_eq!(apply(&fake, Repository::Enterprise), ["sddc-pve.sources"]);
        let managed = fake.machine().read(MANAGED_FILES[0]);
        assert!(managed.contains("URIs: https://enterprise.proxmox.com/debian/ceph-squid\n"), "{managed}");
        assert!(apply(&fake, Repository::Enterprise).is_empty());
    }

    #[test]
    fn disabled_entries_and_mirrors_are_preserved() {
        let fake = freshly_installed_node();
        let disabled = "Types: deb\nURIs: http://download.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-no-subscription\nEnabled: no\n";
        fake.write(&format!("{DIR}/off.sources"), disabled);
        fake.write(
            &format!("{DIR}/mirror.list"),
            "deb http://mirror.example/pve trixie pve-no-subscription\r\n",
        );
        assert_eq!(
            apply(&fake, Repository::NoSubscription),
            ["ceph.sources", "pve-enterprise.sources", "sddc-pve.sources"]
        );
        let managed = fake.machine().read(MANAGED_FILES[0]);
        assert!(!managed.contains("pve-no-subscription") && managed.contains("ceph-squid"), "{managed}");
        assert_eq!(fake.machine().read(&format!("{DIR}/off.sources")), disabled);
        // Once the mirror is removed, the managed file must provide the repository.
        std::fs::remove_file(fake.path(&format!("{DIR}/mirror.list"))).unwrap();
        assert_eq!(apply(&fake, Repository::NoSubscription), ["sddc-pve.sources"]);
    }

    #[test]
    fn backup_server_on_the_same_host_keeps_receiving_updates() {
        let fake = freshly_installed_node();
        let text = "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pbs\nSuites: trixie\nComponents: pbs-enterprise\n";
        fake.write(&format!("{DIR}/pbs-enterprise.sources"), text);
        apply(&fake, Repository::NoSubscription);
        let managed = fake.machine().read(MANAGED_FILES[0]);
        assert!(
            managed.contains("debian/pbs\nSuites: trixie\nComponents: pbs-no-subscription\n"),
            "{managed}"
        );
    }

    #[test]
    fn existing_entry_for_the_same_repository_determines_the_signing_key() {
        let fake = freshly_installed_node();
        fake.write(
            &format!("{DIR}/test.list"),
            "deb https://download.proxmox.com/debian/pve/ trixie pve-test\n",
        );
        apply(&fake, Repository::NoSubscription);
        let managed = fake.machine().read(MANAGED_FILES[0]);
        assert!(managed.contains("Components: pve-no-subscription\n\nTypes: deb\n"), "{managed}");
    }

    #[test]
    fn proxmox_ve_8_uses_the_one_line_format() {
        let fake = freshly_installed_node();
        for file in ["pve-enterprise", "ceph"] {
            std::fs::remove_file(fake.path(&format!("{DIR}/{file}.sources"))).unwrap();
        }
        fake.write("/etc/os-release", "VERSION_CODENAME=bookworm\n");
        fake.write(
            "/var/lib/dpkg/status",
            "Package: pve-manager\nStatus: install ok installed\nVersion: 8.4.1\n\n",
        );
        let sources_list = "deb https://enterprise.proxmox.com/debian/pve bookworm pve-enterprise\ndeb http://a.example bookworm main\n";
        fake.write(apt::SOURCES_LIST, sources_list);
        assert_eq!(apply(&fake, Repository::NoSubscription), ["sources.list", "sddc-pve.list"]);
        assert_eq!(fake.machine().read(apt::SOURCES_LIST), format!("# {sources_list}"));
        let managed = fake.machine().read(MANAGED_FILES[1]);
        assert!(
            managed
                .ends_with(").\ndeb http://download.proxmox.com/debian/pve bookworm pve-no-subscription\n"),
            "{managed}"
        );
        // Simulate an upgrade to Proxmox VE 9.
        fake.write("/etc/os-release", "VERSION_CODENAME=trixie\n");
        fake.write(
            "/var/lib/dpkg/status",
            "Package: pve-manager\nStatus: install ok installed\nVersion: 9.1.1\n\n",
        );
        assert_eq!(apply(&fake, Repository::NoSubscription), ["sddc-pve.sources", "sddc-pve.list"]);
    }

    #[test]
    fn entry_with_both_enterprise_and_mirror_uris_is_refused() {
        let fake = freshly_installed_node();
        let text = "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve http://mirror.example/pve\nSuites: trixie\nComponents: \
                    pve-enterprise\n";
        fake.write(&format!("{DIR}/pve-enterprise.sources"), text);
        let error = pending_changes(&fake.node(), Repository::NoSubscription).unwrap_err().to_string();
        assert!(
            error.contains("pve-enterprise.sources lists both") && error.contains("mirror.example"),
            "{error}"
        );
    }
}
