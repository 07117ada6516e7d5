//! The archive format: a tar file that is compressed with gzip, encrypted with age using a password, and
//! ASCII-armoured. Nothing here accesses a node.
//!
//! The layout of version 1 is stable: `manifest.json`, `etc/pve/…`, `etc/corosync/authkey`, and each member's own
//! files under `nodes/NAME/`.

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
use formats::plural;
use host::SecretString;
use serde::{Deserialize, Serialize};
use tar::{EntryType, Header};

const MANIFEST: &str = "manifest.json";
const FORMAT: &str = "sddc.pve archive";
const VERSION: u32 = 1;
/// The archive path of the cluster file system.
pub const CLUSTER_FS_PATH: &str = "etc/pve";
/// The archive path of the corosync authentication key.
pub const AUTHKEY: &str = "etc/corosync/authkey";
const CONF: &str = "etc/pve/corosync.conf";
const CA_CERTIFICATE: &str = "etc/pve/pve-root-ca.pem";
/// The maximum size of an archive file. A file of this size still fits into a module's arguments after base64 encoding.
const MAX_FILE_SIZE: usize = 20 << 20;
/// The maximum unpacked size. pmxcfs holds at most 128 MiB (pve-cluster `src/pmxcfs/memdb.h`), and tar pads each file.
const MAX_UNPACKED_SIZE: u64 = if cfg!(test) { 1 << 20 } else { 256 << 20 };
/// The scrypt work factor, as a power of two. This is the value that age itself uses. It requires 256 MiB for about a
/// second.
const WORK_FACTOR: u8 = if cfg!(test) { 4 } else { 18 };
/// The highest work factor accepted for decryption. A higher one would take memory away from the guests.
const MAX_WORK_FACTOR: u8 = 20;

/// File contents by relative path. A directory is `None`.
pub type Entries = BTreeMap<String, Option<Vec<u8>>>;

/// The metadata of an archive.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Manifest {
    format: String,
    version: u32,
    /// The name of the archived cluster.
    pub cluster: String,
    /// When the archive was created, in UTC.
    pub created: String,
    /// The member on which the archive was created.
    pub node: String,
    /// The pve-manager version of that member.
    pub pve_manager: String,
    /// Whether the archive includes files whose names begin with a dot. Release 1.1.0 omitted them.
    pub has_dot_files: bool,
    /// What each file that could not be archived is, by the path that it would have in the archive.
    pub omitted: BTreeMap<String, String>,
}

/// A decrypted archive. It contains the cluster's secret keys.
#[derive(Clone, PartialEq, Eq)]
pub struct Archive {
    /// The archive's metadata.
    pub manifest: Manifest,
    /// All files and directories other than the manifest.
    pub entries: Entries,
}

/// A guest in an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guest<'a> {
    /// The node that owns the guest.
    pub node: &'a str,
    /// The directory of the configuration file: `qemu-server` or `lxc`.
    pub directory: &'a str,
    /// The content of the guest's configuration file.
    pub config: &'a [u8],
}

impl Manifest {
    /// Creates the manifest for a new archive, in the current format version.
    pub fn new(cluster: &str, created: String, node: String, pve_manager: String) -> Self {
        Self {
            format: FORMAT.to_owned(),
            version: VERSION,
            cluster: cluster.to_owned(),
            created,
            node,
            pve_manager,
            has_dot_files: true,
            omitted: BTreeMap::new(),
        }
    }
}

/// The error returned when the password does not decrypt the file's header.
#[derive(Debug)]
struct WrongPassword;

impl std::fmt::Display for WrongPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("cannot decrypt the archive: the password is wrong, or the file's header is damaged")
    }
}

impl Archive {
    /// Packs, compresses and encrypts the archive, and returns the text of the archive file.
    pub fn to_encrypted(&self, password: &SecretString) -> anyhow::Result<String> {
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
            tar.append_data(&mut header, path, bytes)
                .with_context(|| format!("cannot add {path:?} to the archive"))?;
        }
        encrypt(&tar.into_inner()?.finish()?, password)
    }

    /// Opens a base64-encoded archive file, as returned by Ansible's `slurp`. Also returns a warning if only a variant
    /// of the password decrypts the file.
    pub fn open_encoded(content: &str, password: &SecretString) -> anyhow::Result<(Self, Option<String>)> {
        let file = base64::decode(content).context("the archive content is not valid base64")?;
        let wrong_password = match Self::open(&file, password) {
            Err(error) if error.is::<WrongPassword>() => error,
            opened => return Ok((opened?, None)),
        };
        for (variant, difference) in crate::password::variants(password) {
            match Self::open(&file, &variant) {
                Err(error) if error.is::<WrongPassword>() => {}
                opened => {
                    return Ok((
                        opened?,
                        Some(format!("the archive was encrypted with the given password {difference}")),
                    ));
                }
            }
        }
        Err(wrong_password)
    }

    /// Returns warnings about the files of /etc/pve that the archive lacks.
    pub fn missing_files_warnings(&self) -> Vec<String> {
        let omitted = self.manifest.omitted.iter().filter(|(path, _)| path.starts_with(CLUSTER_FS_PATH));
        let omitted = omitted.map(|(path, reason)| {
            format!("the archive does not contain \"/{}\", {reason}", path.escape_debug())
        });
        omitted.chain(self.dot_files_warning()).collect()
    }

    fn dot_files_warning(&self) -> Option<String> {
        let has_sdn = !self.text("etc/pve/sdn/zones.cfg").trim().is_empty();
        let sdn_advice = ". This includes the applied SDN configuration: after a full restore, review the pending SDN settings, \
             then run \"pvesh set /cluster/sdn\" before you start guests";
        let warning = "this archive was created by sddc.pve 1.1.0 and does not contain files whose names begin with a dot";
        (!self.manifest.has_dot_files).then(|| format!("{warning}{}", if has_sdn { sdn_advice } else { "" }))
    }

    /// Decrypts and unpacks an archive file, and verifies that it is complete.
    pub fn open(file: &[u8], password: &SecretString) -> anyhow::Result<Self> {
        ensure!(
            file.len() <= MAX_FILE_SIZE,
            "the archive is larger than the limit of {} MiB",
            MAX_FILE_SIZE >> 20
        );
        let (compressed, mut tar) = (decrypt(file, password)?, Vec::new());
        let not_an_archive = "the file is not an archive created by sddc.pve.backup";
        GzDecoder::new(compressed.as_slice())
            .take(MAX_UNPACKED_SIZE + 1)
            .read_to_end(&mut tar)
            .context(not_an_archive)?;
        ensure!(
            tar.len() as u64 <= MAX_UNPACKED_SIZE,
            "the archive unpacks to more than the limit of {} MiB",
            MAX_UNPACKED_SIZE >> 20
        );
        let mut entries = unpack(&tar).context(not_an_archive)?;
        let manifest = entries
            .remove(MANIFEST)
            .flatten()
            .and_then(|text| serde_json::from_slice::<Manifest>(&text).ok());
        let manifest = manifest.filter(|manifest| manifest.format == FORMAT).context(not_an_archive)?;
        ensure!(
            manifest.version == VERSION,
            "the archive has format version {}: open it with a newer release of sddc.pve",
            manifest.version
        );
        let archive = Self { manifest, entries };
        for path in [AUTHKEY, CA_CERTIFICATE, "etc/pve/priv/pve-root-ca.key"] {
            ensure!(
                archive.file(path).is_some_and(|bytes| !bytes.is_empty()),
                "the archive does not contain /{path}"
            );
        }
        ensure!(
            archive.conf()?.cluster_name() == Some(&archive.manifest.cluster),
            "the corosync.conf in the archive belongs to a different cluster"
        );
        Ok(archive)
    }

    /// Fails if the archive belongs to a different cluster.
    pub fn ensure_belongs_to(&self, cluster: &str) -> anyhow::Result<()> {
        let archived_name = &self.manifest.cluster;
        ensure!(
            archived_name == cluster,
            "the archive belongs to cluster {archived_name:?}, not {cluster:?}: use a different archive, or correct \
             cluster_name"
        );
        Ok(())
    }

    /// Returns the content of a file in the archive.
    pub fn file(&self, path: &str) -> Option<&[u8]> {
        self.entries.get(path)?.as_deref()
    }

    /// Returns the content of a file as text, or an empty string if the archive does not contain the file.
    pub fn text(&self, path: &str) -> String {
        String::from_utf8_lossy(self.file(path).unwrap_or_default()).into_owned()
    }

    /// Parses the archived corosync.conf.
    pub fn conf(&self) -> anyhow::Result<CorosyncConf> {
        CorosyncConf::parse(&self.text(CONF)).context("cannot parse the corosync.conf in the archive")
    }

    /// Returns the certificate of the cluster's CA, in PEM format.
    pub fn ca_certificate(&self) -> String {
        self.text(CA_CERTIFICATE)
    }

    /// Returns all archived guests by ID.
    pub fn guests(&self) -> BTreeMap<u32, Guest<'_>> {
        let mut guests = BTreeMap::new();
        for (path, content) in &self.entries {
            if let ["etc", "pve", "nodes", node, directory @ ("qemu-server" | "lxc"), file] =
                path.split('/').collect::<Vec<_>>()[..]
                && let Some((Ok(vmid), config)) =
                    file.strip_suffix(".conf").map(str::parse).zip(content.as_deref())
            {
                guests.insert(vmid, Guest { node, directory, config });
            }
        }
        guests
    }

    /// Returns a summary of the archive, as a noun phrase for use in messages.
    pub fn describe(&self) -> anyhow::Result<String> {
        let Manifest { cluster, created, .. } = &self.manifest;
        let members = self.conf()?.nodes().into_iter().map(|node| node.name).collect::<Vec<_>>().join(", ");
        Ok(format!(
            "cluster {cluster:?} as of {created}, with {members} and the configuration of {}, but no guest disks",
            plural::count(self.guests().len(), "guest")
        ))
    }
}

pub(crate) fn encrypt(bytes: &[u8], password: &SecretString) -> anyhow::Result<String> {
    let mut recipient = age::scrypt::Recipient::new(password.clone());
    recipient.set_work_factor(WORK_FACTOR);
    let encryptor = age::Encryptor::with_recipients(std::iter::once(&recipient as &dyn age::Recipient))?;
    let mut writer = encryptor.wrap_output(ArmoredWriter::wrap_output(Vec::new(), Format::AsciiArmor)?)?;
    writer.write_all(bytes)?;
    Ok(String::from_utf8(writer.finish()?.finish()?)?)
}

fn decrypt(file: &[u8], password: &SecretString) -> anyhow::Result<Vec<u8>> {
    const DAMAGED: &str = "the archive is damaged or truncated: use another copy or an older archive";
    // The file is text, so an editor or a mail program may have changed its white space.
    let mut text = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file).trim_ascii_start().to_vec();
    if text.starts_with(b"-----BEGIN AGE ENCRYPTED FILE-----") {
        let lines = text.split(|byte| b"\r\n".contains(byte)).map(<[u8]>::trim_ascii);
        text = lines.filter(|line| !line.is_empty()).collect::<Vec<_>>().join(&b'\n');
    } else {
        let is_age = text.starts_with(b"age-encryption.org/");
        ensure!(
            is_age,
            "the file is not an archive created by sddc.pve.backup: it is not encrypted with age"
        );
    }
    let mut identity = age::scrypt::Identity::new(password.clone());
    identity.set_max_work_factor(MAX_WORK_FACTOR);
    let opened = age::Decryptor::new_buffered(ArmoredReader::new(text.as_slice()))
        .and_then(|decryptor| decryptor.decrypt(std::iter::once(&identity as &dyn age::Identity)));
    let mut reader = opened.map_err(|error| match error {
        DecryptError::DecryptionFailed => anyhow!(WrongPassword),
        DecryptError::NoMatchingKeys => {
            anyhow!("the file is encrypted with a public key, not with a password")
        }
        DecryptError::ExcessiveWork { .. } => anyhow!("decrypting the file would require too much memory"),
        _ => anyhow!(DAMAGED),
    })?;
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).map_err(|_| anyhow!(DAMAGED))?;
    Ok(bytes)
}

/// Reads the files and directories of a tar file. Fails on a link, a device, or a path that points outside the archive.
pub(crate) fn unpack(tar: &[u8]) -> anyhow::Result<Entries> {
    let mut entries = Entries::new();
    for entry in tar::Archive::new(tar).entries()? {
        let mut entry = entry?;
        let path = String::from_utf8(entry.path_bytes().into_owned())?;
        let components: Vec<_> =
            path.split('/').filter(|component| !component.is_empty() && *component != ".").collect();
        ensure!(
            !path.starts_with('/') && !components.contains(&".."),
            "it contains the unsafe path {path:?}"
        );
        let content = match entry.header().entry_type() {
            EntryType::Directory => None,
            EntryType::Regular => {
                let mut bytes = Vec::new();
                entry.read_to_end(&mut bytes)?;
                Some(bytes)
            }
            _ => anyhow::bail!("{path:?} is neither a file nor a directory"),
        };
        entries.insert(components.join("/"), content);
    }
    Ok(entries)
}
