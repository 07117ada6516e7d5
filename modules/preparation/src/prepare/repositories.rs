//! Where a node gets the packages of Proxmox VE from. One file is ours; in all others an entry is switched off at most, and only
//! where it gives way to what was asked for.

use anyhow::{Context, bail, ensure};
use formats::apt_sources::{self, Source, host_of, place_of};
use host::Node;
use tools::{apt, packages};

use super::{Change, files};

/// The sources that are wanted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Repository {
    /// Those that the node has.
    #[default]
    Keep,
    /// Proxmox' public ones.
    NoSubscription,
    /// Those for nodes with a subscription.
    Enterprise,
}

/// Our file, as paragraphs and as lines.
const OURS: [&str; 2] = ["/etc/apt/sources.list.d/sddc-pve.sources", "/etc/apt/sources.list.d/sddc-pve.list"];
/// Proxmox VE 9 has paragraphs and this key; before, its keys are among those that apt trusts for every source.
const FIRST_WITH_PARAGRAPHS: u32 = 9;
const KEY: &str = "/usr/share/keyrings/proxmox-archive-keyring.gpg";
const PUBLIC: &str = "http://download.proxmox.com/debian";
/// Proxmox VE itself, in the addresses of both hosts.
const PVE: &str = "pve";

/// A file with its entries.
struct File {
    path: String,
    text: String,
    sources: Vec<Source>,
}

/// Files that are to change.
pub(super) fn differing(node: &Node, wanted: Repository) -> anyhow::Result<Vec<Change>> {
    if wanted == Repository::Keep {
        return Ok(Vec::new());
    }
    if wanted == Repository::Enterprise {
        ensure!(
            apt::has_subscription(node)?,
            "nothing was changed, since this node has no subscription, without which apt can't read the enterprise repository: enter \
             its key in the web interface under Subscription, or choose pve_repository=no-subscription"
        );
    }
    let version = packages::pve_version(node)?.context("Proxmox VE is not installed on this node")?;
    let release = node.read("/etc/os-release")?.unwrap_or_default();
    let release = release.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let release =
        release.map(|word| word.trim_matches('"')).context("/etc/os-release names no release of Debian")?;
    let mut there = Vec::new();
    for path in apt::files(node)? {
        let text = files::read(node, &path)?;
        there.push(File { sources: apt_sources::parse(&path, &text), text, path });
    }
    plan(wanted, release, version.major, &there)
}

fn plan(wanted: Repository, release: &str, major: u32, there: &[File]) -> anyhow::Result<Vec<Change>> {
    let is_ours = |file: &&File| OURS.contains(&file.path.as_str());
    let mut changes = Vec::new();
    // What Proxmox VE is made of: itself, and Ceph where it comes from the enterprise host, or came before we were here.
    let mut products = vec![PVE.to_owned()];
    let mut add = |source: &Source| {
        for uri in &source.uris {
            let product = place_of(uri).rsplit('/').next().unwrap_or_default().to_owned();
            if !products.contains(&product) {
                products.push(product);
            }
        }
    };
    there.iter().filter(is_ours).flat_map(|file| &file.sources).for_each(&mut add);
    for file in there.iter().filter(|file| !is_ours(file) && wanted == Repository::NoSubscription) {
        let mut after = file.text.clone();
        for source in file.sources.iter().filter(|source| source.is_enabled && source.is_on(apt::ENTERPRISE))
        {
            if let Some(other) = source.uris.iter().find(|uri| host_of(uri) != apt::ENTERPRISE) {
                bail!(
                    "nothing was changed, since one entry of {} has the enterprise repository and {other} together: write an entry for \
                     each",
                    file.path
                );
            }
            add(source);
            // Lines and paragraphs keep their places only while nothing is inserted: each is found again.
            let current = apt_sources::parse(&file.path, &after);
            let same = current
                .iter()
                .find(|one| one.is_enabled && one.uris == source.uris && one.suites == source.suites);
            if let Some(same) = same {
                after = apt_sources::switched_off(&after, same);
            }
        }
        if after != file.text {
            changes.push(Change { path: file.path.clone(), before: file.text.clone(), after });
        }
    }
    let others: Vec<&Source> =
        there.iter().filter(|file| !is_ours(file)).flat_map(|file| &file.sources).collect();
    let entries: Vec<Source> =
        products.iter().filter_map(|product| entry(wanted, release, major, product, &others)).collect();
    let [paragraphs, lines] = OURS;
    let (own, former) =
        if major >= FIRST_WITH_PARAGRAPHS { (paragraphs, lines) } else { (lines, paragraphs) };
    let render = if own == paragraphs { apt_sources::as_paragraph } else { apt_sources::as_line };
    let texts: Vec<String> = entries.iter().map(render).collect();
    let after = match texts.is_empty() {
        true => String::new(),
        false => {
            "# Written by the role sddc.pve.node_prepare (pve_repository).\n".to_owned()
                + &texts.join(if own == paragraphs { "\n" } else { "" })
        }
    };
    for (path, after) in [(own, after), (former, String::new())] {
        let before = there.iter().find(|file| file.path == path).map_or("", |file| &file.text);
        if before != after {
            changes.push(Change { path: path.to_owned(), before: before.to_owned(), after });
        }
    }
    Ok(changes)
}

/// What is to stand in our file for a product; nothing where another file has it, from whatever mirror.
fn entry(wanted: Repository, release: &str, major: u32, product: &str, others: &[&Source]) -> Option<Source> {
    let (base, kind) = match wanted {
        Repository::Enterprise => (format!("https://{}/debian", apt::ENTERPRISE), "enterprise"),
        _ => (PUBLIC.to_owned(), "no-subscription"),
    };
    // As in "pve-no-subscription" and "pbs-no-subscription", but for Ceph.
    let component = if product.starts_with("ceph") { kind.to_owned() } else { format!("{product}-{kind}") };
    let uri = format!("{base}/{product}");
    let is_it = |source: &&&Source| {
        source.offers(release, &component)
            && (product == PVE || source.uris.iter().any(|uri| place_of(uri).ends_with(product)))
    };
    if others.iter().any(|source| is_it(&source)) {
        return None;
    }
    // apt reads nothing at all where two entries of one place name different keys.
    let beside = others.iter().find(|source| {
        let is_same = |own: &String| place_of(own) == place_of(&uri);
        source.is_enabled
            && source.uris.iter().any(is_same)
            && source.suites.iter().any(|suite| suite == release)
    });
    let signed_by = match beside {
        Some(beside) => beside.signed_by.clone(),
        None => (major >= FIRST_WITH_PARAGRAPHS).then(|| KEY.to_owned()),
    };
    Some(Source::new(uri, release, component, signed_by))
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    const DIR: &str = "/etc/apt/sources.list.d";

    /// As the installer of Proxmox VE 9 leaves it.
    fn installed() -> Fake {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        std::fs::remove_file(fake.path("/etc/apt/sources.list.d/pve.sources")).unwrap();
        for (file, product, component) in
            [("pve-enterprise", "pve", "pve-enterprise"), ("ceph", "ceph-squid", "enterprise")]
        {
            let text = format!(
                "Types: deb\nURIs: https://enterprise.proxmox.com/debian/{product}\nSuites: trixie\nComponents: {component}\nSigned-By: \
                 {KEY}\n"
            );
            fake.write(&format!("{DIR}/{file}.sources"), text);
        }
        fake
    }

    fn apply(fake: &Fake, wanted: Repository) -> Vec<String> {
        let changes = differing(&fake.node(), wanted).unwrap();
        for change in &changes {
            match change.after.is_empty() {
                true => std::fs::remove_file(fake.path(&change.path)).unwrap(),
                false => fake.write(&change.path, &change.after),
            }
        }
        changes
            .into_iter()
            .map(|change| change.path.rsplit('/').next().unwrap_or_default().to_owned())
            .collect()
    }

    #[test]
    fn a_fresh_node_gets_the_public_repositories_once() {
        let fake = installed();
        assert!(apply(&fake, Repository::Keep).is_empty());
        assert_eq!(
            apply(&fake, Repository::NoSubscription),
            ["ceph.sources", "pve-enterprise.sources", "sddc-pve.sources"]
        );
        let ours = fake.machine().read(OURS[0]);
        assert_eq!(
            ours,
            "# Written by the role sddc.pve.node_prepare (pve_repository).\n\
             Types: deb\nURIs: http://download.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-no-subscription\n\
             Signed-By: /usr/share/keyrings/proxmox-archive-keyring.gpg\n\n\
             Types: deb\nURIs: http://download.proxmox.com/debian/ceph-squid\nSuites: trixie\nComponents: no-subscription\n\
             Signed-By: /usr/share/keyrings/proxmox-archive-keyring.gpg\n"
        );
        assert!(fake.machine().read(&format!("{DIR}/ceph.sources")).starts_with("Enabled: no\nTypes: deb\n"));
        assert!(apply(&fake, Repository::NoSubscription).is_empty());

        let error = differing(&fake.node(), Repository::Enterprise).unwrap_err().to_string();
        assert!(error.contains("enter its key in the web interface"), "{error}");
        fake.write("/etc/subscription", "pve1c-0000000000\n");
        assert_eq!(apply(&fake, Repository::Enterprise), ["sddc-pve.sources"]);
        let ours = fake.machine().read(OURS[0]);
        assert!(ours.contains("URIs: https://enterprise.proxmox.com/debian/ceph-squid\n"), "{ours}");
        assert!(apply(&fake, Repository::Enterprise).is_empty());
    }

    #[test]
    fn what_is_disabled_or_mirrored_stays() {
        let fake = installed();
        let off = "Types: deb\nURIs: http://download.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-no-subscription\nEnabled: no\n";
        fake.write(&format!("{DIR}/off.sources"), off);
        fake.write(
            &format!("{DIR}/mirror.list"),
            "deb http://mirror.example/pve trixie pve-no-subscription\r\n",
        );
        assert_eq!(
            apply(&fake, Repository::NoSubscription),
            ["ceph.sources", "pve-enterprise.sources", "sddc-pve.sources"]
        );
        let ours = fake.machine().read(OURS[0]);
        assert!(!ours.contains("pve-no-subscription") && ours.contains("ceph-squid"), "{ours}");
        assert_eq!(fake.machine().read(&format!("{DIR}/off.sources")), off);
        // With the mirror gone it is ours to supply.
        std::fs::remove_file(fake.path(&format!("{DIR}/mirror.list"))).unwrap();
        assert_eq!(apply(&fake, Repository::NoSubscription), ["sddc-pve.sources"]);
    }

    #[test]
    fn a_backup_server_beside_it_keeps_its_updates() {
        let fake = installed();
        let text = "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pbs\nSuites: trixie\nComponents: pbs-enterprise\n";
        fake.write(&format!("{DIR}/pbs-enterprise.sources"), text);
        apply(&fake, Repository::NoSubscription);
        let ours = fake.machine().read(OURS[0]);
        assert!(ours.contains("debian/pbs\nSuites: trixie\nComponents: pbs-no-subscription\n"), "{ours}");
    }

    #[test]
    fn an_entry_beside_ours_decides_on_the_key() {
        let fake = installed();
        fake.write(
            &format!("{DIR}/test.list"),
            "deb https://download.proxmox.com/debian/pve/ trixie pve-test\n",
        );
        apply(&fake, Repository::NoSubscription);
        let ours = fake.machine().read(OURS[0]);
        assert!(ours.contains("Components: pve-no-subscription\n\nTypes: deb\n"), "{ours}");
    }

    #[test]
    fn proxmox_ve_8_has_lines() {
        let fake = installed();
        for file in ["pve-enterprise", "ceph"] {
            std::fs::remove_file(fake.path(&format!("{DIR}/{file}.sources"))).unwrap();
        }
        fake.write("/etc/os-release", "VERSION_CODENAME=bookworm\n");
        fake.write(
            "/var/lib/dpkg/status",
            "Package: pve-manager\nStatus: install ok installed\nVersion: 8.4.1\n\n",
        );
        let both = "deb https://enterprise.proxmox.com/debian/pve bookworm pve-enterprise\ndeb http://a.example bookworm main\n";
        fake.write(apt::LIST, both);
        assert_eq!(apply(&fake, Repository::NoSubscription), ["sources.list", "sddc-pve.list"]);
        assert_eq!(fake.machine().read(apt::LIST), format!("# {both}"));
        let ours = fake.machine().read(OURS[1]);
        assert!(
            ours.ends_with(").\ndeb http://download.proxmox.com/debian/pve bookworm pve-no-subscription\n"),
            "{ours}"
        );
        // Upgraded to 9.
        fake.write("/etc/os-release", "VERSION_CODENAME=trixie\n");
        fake.write(
            "/var/lib/dpkg/status",
            "Package: pve-manager\nStatus: install ok installed\nVersion: 9.1.1\n\n",
        );
        assert_eq!(apply(&fake, Repository::NoSubscription), ["sddc-pve.sources", "sddc-pve.list"]);
    }

    #[test]
    fn an_entry_that_is_a_mirror_as_well_is_left_to_a_person() {
        let fake = installed();
        let text = "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve http://mirror.example/pve\nSuites: trixie\nComponents: \
                    pve-enterprise\n";
        fake.write(&format!("{DIR}/pve-enterprise.sources"), text);
        let error = differing(&fake.node(), Repository::NoSubscription).unwrap_err().to_string();
        assert!(error.contains("pve-enterprise.sources has") && error.contains("mirror.example"), "{error}");
    }
}
