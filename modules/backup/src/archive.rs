//! The format of an archive: a tar file, compressed by gzip, encrypted by age with a password, as text. Knows no node.
//!
//! Version 1 is promised: `manifest.json`, `etc/pve/…`, `etc/corosync/authkey`, and files of each member below `nodes/NAME/`.

use std::collections::BTreeMap;
use std::io::{Read, Write};

use age::DecryptError;
use age::armor::{ArmoredReader, ArmoredWriter, Format};
use anyhow::{Context, anyhow, ensure};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use formats::base64;
use formats::corosync_conf::CorosyncConf;
use host::SecretString;
use serde::{Deserialize, Serialize};
use tar::{EntryType, Header};

const MANIFEST: &str = "manifest.json";
const FORMAT: &str = "sddc.pve archive";
const VERSION: u32 = 1;
/// The cluster's file system.
pub const CLUSTER: &str = "etc/pve";
/// corosync's key.
pub const AUTHKEY: &str = "etc/corosync/authkey";
const CONF: &str = "etc/pve/corosync.conf";
const AUTHORITY: &str = "etc/pve/pve-root-ca.pem";
/// Of the file. With base64 around it, it fits into a module's arguments.
const LARGEST: usize = 20 << 20;
/// Unpacked: pmxcfs holds 128 MiB at most, and tar pads each file (pve-cluster `src/pmxcfs/memdb.h`).
const LARGEST_CONTENT: u64 = if cfg!(test) { 1 << 20 } else { 256 << 20 };
/// scrypt's cost, as a power of two: what age itself takes. It needs 256 MiB for a second.
const WORK: u8 = if cfg!(test) { 4 } else { 18 };
/// A file that asks for more would take the memory of the guests.
const MOST_WORK: u8 = 20;

/// Contents by relative path; `None` for a directory.
pub type Entries = BTreeMap<String, Option<Vec<u8>>>;

/// What an archive says of itself.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Manifest {
    format: String,
    version: u32,
    /// Cluster name.
    pub cluster: String,
    /// When it was taken, in UTC.
    pub created: String,
    /// The member that took it.
    pub node: String,
    /// That member's version of pve-manager.
    pub pve_manager: String,
    /// Whether it has the files whose names begin with a dot, which release 1.1.0 left out.
    pub has_dot_files: bool,
}

/// An archive that is open. It holds the cluster's keys.
#[derive(Clone, PartialEq, Eq)]
pub struct Archive {
    /// What it says of itself.
    pub manifest: Manifest,
    /// All else.
    pub entries: Entries,
}

/// A guest in an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guest<'a> {
    /// Its node.
    pub node: &'a str,
    /// `qemu-server` or `lxc`.
    pub directory: &'a str,
    /// Its configuration.
    pub config: &'a [u8],
}

impl Manifest {
    /// That of a new archive.
    pub fn new(cluster: &str, created: String, node: String, pve_manager: String) -> Self {
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            cluster: cluster.to_owned(),
            created,
            node,
            pve_manager,
            has_dot_files: true,
        }
    }
}

/// The password does not decrypt the file's header.
#[derive(Debug)]
struct WrongPassword;

impl std::fmt::Display for WrongPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the password does not open the archive, or its beginning is damaged")
    }
}

impl Archive {
    /// The file's text.
    pub fn seal(&self, password: &SecretString) -> anyhow::Result<String> {
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        let manifest = (&MANIFEST.to_owned(), &Some(serde_json::to_vec(&self.manifest)?));
        for (path, content) in std::iter::once(manifest).chain(&self.entries) {
            let (mut header, bytes) = (Header::new_gnu(), content.as_deref().unwrap_or_default());
            let (kind, mode) =
                if content.is_some() { (EntryType::Regular, 0o600) } else { (EntryType::Directory, 0o700) };
            header.set_entry_type(kind);
            header.set_mode(mode);
            header.set_mtime(formats::dates::parse_utc(&self.manifest.created).unwrap_or(0));
            header.set_size(bytes.len() as u64);
            tar.append_data(&mut header, path, bytes).with_context(|| format!("cannot pack {path:?}"))?;
        }
        encrypt(&tar.into_inner()?.finish()?, password)
    }

    /// Opens a file that comes in base64, as Ansible's `slurp` returns it. Also returns a warning if only another form of the
    /// password opens it.
    pub fn open_encoded(content: &str, password: &SecretString) -> anyhow::Result<(Self, Option<String>)> {
        let file = base64::decode(content).context("the archive is not given in base64")?;
        let wrong = match Self::open(&file, password) {
            Err(error) if error.is::<WrongPassword>() => error,
            opened => return Ok((opened?, None)),
        };
        for (variant, how) in crate::password::variants(password) {
            match Self::open(&file, &variant) {
                Err(error) if error.is::<WrongPassword>() => {}
                opened => {
                    return Ok((
                        opened?,
                        Some(format!("the archive was encrypted with the given password {how}")),
                    ));
                }
            }
        }
        Err(wrong)
    }

    /// What an archive of an earlier release lacks.
    pub fn gaps(&self) -> Option<String> {
        let has_sdn = !self.text("etc/pve/sdn/zones.cfg").trim().is_empty();
        let sdn = ". That includes the applied SDN configuration: after a whole restore, review the pending SDN settings, then run \
                   \"pvesh set /cluster/sdn\" before you start guests";
        let gap =
            "this archive was taken by sddc.pve 1.1.0, and lacks all files whose names begin with a dot";
        (!self.manifest.has_dot_files).then(|| format!("{gap}{}", if has_sdn { sdn } else { "" }))
    }

    /// Opens a file, and proves that it is whole.
    pub fn open(file: &[u8], password: &SecretString) -> anyhow::Result<Self> {
        ensure!(
            file.len() <= LARGEST,
            "the archive is larger than {} MiB, which is the limit",
            LARGEST >> 20
        );
        let (packed, mut tar) = (decrypt(file, password)?, Vec::new());
        let foreign = "the file is not an archive of sddc.pve.backup";
        GzDecoder::new(packed.as_slice()).take(LARGEST_CONTENT + 1).read_to_end(&mut tar).context(foreign)?;
        ensure!(
            tar.len() as u64 <= LARGEST_CONTENT,
            "the archive unpacks to more than {} MiB, which is the limit",
            LARGEST_CONTENT >> 20
        );
        let mut entries = unpack(&tar).context(foreign)?;
        let manifest = entries
            .remove(MANIFEST)
            .flatten()
            .and_then(|text| serde_json::from_slice::<Manifest>(&text).ok());
        let manifest = manifest.filter(|manifest| manifest.format == FORMAT).context(foreign)?;
        ensure!(
            manifest.version == VERSION,
            "the archive has format version {}: open it with a newer sddc.pve",
            manifest.version
        );
        let archive = Self { manifest, entries };
        for path in [AUTHKEY, AUTHORITY, "etc/pve/priv/pve-root-ca.key"] {
            ensure!(archive.file(path).is_some_and(|bytes| !bytes.is_empty()), "the archive lacks /{path}");
        }
        ensure!(
            archive.conf()?.cluster_name() == Some(&archive.manifest.cluster),
            "the archive's corosync.conf is of another cluster"
        );
        Ok(archive)
    }

    /// Refuses the archive of another cluster.
    pub fn ensure_of(&self, cluster: &str) -> anyhow::Result<()> {
        let own = &self.manifest.cluster;
        ensure!(
            own == cluster,
            "the archive is of cluster {own:?}, not of {cluster:?}: take another one, or correct cluster_name"
        );
        Ok(())
    }

    /// The content of a file.
    pub fn file(&self, path: &str) -> Option<&[u8]> {
        self.entries.get(path)?.as_deref()
    }

    /// The same as text; empty where there is none.
    pub fn text(&self, path: &str) -> String {
        String::from_utf8_lossy(self.file(path).unwrap_or_default()).into_owned()
    }

    /// The cluster's corosync.conf.
    pub fn conf(&self) -> anyhow::Result<CorosyncConf> {
        CorosyncConf::parse(&self.text(CONF)).context("the archive's corosync.conf can't be read")
    }

    /// The certificate of the cluster's CA, in PEM.
    pub fn authority(&self) -> String {
        self.text(AUTHORITY)
    }

    /// All guests, by id.
    pub fn guests(&self) -> BTreeMap<u32, Guest<'_>> {
        let mut guests = BTreeMap::new();
        for (path, content) in &self.entries {
            if let ["etc", "pve", "nodes", node, directory @ ("qemu-server" | "lxc"), file] =
                Vec::from_iter(path.split('/'))[..]
                && let Some((Ok(vmid), config)) =
                    file.strip_suffix(".conf").map(str::parse).zip(content.as_deref())
            {
                guests.insert(vmid, Guest { node, directory, config });
            }
        }
        guests
    }

    /// What it is, in a sentence's words.
    pub fn describe(&self) -> anyhow::Result<String> {
        let Manifest { cluster, created, .. } = &self.manifest;
        let members = Vec::from_iter(self.conf()?.nodes().into_iter().map(|node| node.name)).join(", ");
        Ok(format!(
            "cluster {cluster:?} at {created}, with {members} and the configuration of {} guests",
            self.guests().len()
        ))
    }
}

pub(crate) fn encrypt(bytes: &[u8], password: &SecretString) -> anyhow::Result<String> {
    let mut recipient = age::scrypt::Recipient::new(password.clone());
    recipient.set_work_factor(WORK);
    let encryptor = age::Encryptor::with_recipients(std::iter::once(&recipient as &dyn age::Recipient))?;
    let mut writer = encryptor.wrap_output(ArmoredWriter::wrap_output(Vec::new(), Format::AsciiArmor)?)?;
    writer.write_all(bytes)?;
    Ok(String::from_utf8(writer.finish()?.finish()?)?)
}

fn decrypt(file: &[u8], password: &SecretString) -> anyhow::Result<Vec<u8>> {
    const DAMAGED: &str = "the archive is damaged or cut short: take another copy, or an older one";
    // As text it may have been through an editor or a mail.
    let mut text = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file).trim_ascii_start().to_vec();
    if text.starts_with(b"-----BEGIN AGE ENCRYPTED FILE-----") {
        let lines = text.split(|byte| b"\r\n".contains(byte)).map(<[u8]>::trim_ascii);
        text = Vec::from_iter(lines.filter(|line| !line.is_empty())).join(&b'\n');
    } else {
        let is_age = text.starts_with(b"age-encryption.org/");
        ensure!(is_age, "the file is not an archive of sddc.pve.backup: it is not encrypted by age");
    }
    let mut identity = age::scrypt::Identity::new(password.clone());
    identity.set_max_work_factor(MOST_WORK);
    let opened = age::Decryptor::new_buffered(ArmoredReader::new(text.as_slice()))
        .and_then(|decryptor| decryptor.decrypt(std::iter::once(&identity as &dyn age::Identity)));
    let mut reader = opened.map_err(|error| match error {
        DecryptError::DecryptionFailed => anyhow!(WrongPassword),
        DecryptError::NoMatchingKeys => anyhow!("the file is encrypted for a key, not by a password"),
        DecryptError::ExcessiveWork { .. } => anyhow!("the file's encryption needs too much memory"),
        _ => anyhow!(DAMAGED),
    })?;
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).map_err(|_| anyhow!(DAMAGED))?;
    Ok(bytes)
}

/// Files and directories of a tar file. A path that leads out of it, a link or a device is an error.
pub(crate) fn unpack(tar: &[u8]) -> anyhow::Result<Entries> {
    let mut entries = Entries::new();
    for entry in tar::Archive::new(tar).entries()? {
        let mut entry = entry?;
        let path = String::from_utf8(entry.path_bytes().into_owned())?;
        let parts = Vec::from_iter(path.split('/').filter(|part| !part.is_empty() && *part != "."));
        ensure!(!path.starts_with('/') && !parts.contains(&".."), "it has the path {path:?}");
        let content = match entry.header().entry_type() {
            EntryType::Directory => None,
            EntryType::Regular => {
                let mut bytes = Vec::new();
                entry.read_to_end(&mut bytes)?;
                Some(bytes)
            }
            _ => anyhow::bail!("{path:?} is neither a file nor a directory"),
        };
        entries.insert(parts.join("/"), content);
    }
    Ok(entries)
}
