//! Encrypts the join data that a member sends to a joining node.
//!
//! The data travels in a sealed box for a key that the joining node generated for this one join, so neither the
//! transport nor any log ever sees corosync's authkey. This file manages the key files and defines the format of the
//! data. The join itself applies the data.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use crypto_box::{PublicKey, SecretKey};
use formats::corosync_conf::AUTHKEY_SIZES;
use formats::{base64, pasted_text};
use hmac::{Hmac, KeyInit, Mac};
use host::paths::{RUNTIME_DIR, STATE_DIR};
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use zeroize::Zeroizing;

const KEY_PATH: &str = "/run/sddc-pve/join-key.json";
/// The key for a join in which the node contacts a member directly with a token. It must survive a reboot, because only
/// its holder may fetch the same join data again or have the admission rolled back.
const TOKEN_KEY_PATH: &str = "/var/lib/sddc-pve/token-key.json";
/// The equivalent key for a join through the dedicated user, where there is no token to set the expiry time.
const USER_KEY_PATH: &str = "/var/lib/sddc-pve/asker-key.json";
/// The private SSH host keys. The node's permanent key is derived from the first that exists.
const HOST_KEYS: [&str; 3] =
    ["/etc/ssh/ssh_host_ed25519_key", "/etc/ssh/ssh_host_ecdsa_key", "/etc/ssh/ssh_host_rsa_key"];
/// How long a join key, and data encrypted for it, remains valid.
const LIFETIME: Duration = Duration::from_hours(1);
/// The lifetime of the dedicated user's join key, equal to the maximum lifetime of a token. Data encrypted for the key
/// has its own, shorter lifetime.
const USER_KEY_LIFETIME: Duration = Duration::from_hours(7 * 24);
/// Tolerated clock skew between two nodes, in seconds. Skew does not affect corosync, but it does affect certificates.
const CLOCK_LEEWAY: u64 = 300;

/// The request that a joining node sends to a member to obtain join data.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct JoinRequest {
    /// The name of the joining node.
    pub name: String,
    /// The node's X25519 public key, in base64.
    pub public_key: String,
}

/// The join data: everything that an admitted node needs to become a member.
#[derive(Debug, Deserialize, Serialize)]
pub struct JoinData {
    /// The version of this format.
    pub version: u32,
    /// The name of the cluster.
    pub cluster_name: String,
    /// The node that the data is intended for.
    pub node: String,
    /// The content of corosync.conf, which includes that node.
    pub corosync_conf: String,
    /// The cluster's corosync authkey.
    pub authkey: AuthKey,
    /// The `config_version` of corosync.conf.
    pub config_version: u64,
    /// The creation time, as a Unix timestamp.
    pub created: u64,
    /// The expiry time, as a Unix timestamp.
    pub expires: u64,
}

/// The corosync authkey. It is hidden in debug output and zeroed on drop.
#[derive(Deserialize, Serialize)]
#[serde(try_from = "Zeroizing<String>", into = "String")]
pub struct AuthKey(Zeroizing<Vec<u8>>);

#[derive(Deserialize, Serialize)]
struct KeyFile {
    node: String,
    secret: Zeroizing<String>,
    created: u64,
    /// The expiry time, as a Unix timestamp. Defaults to one hour after `created`.
    #[serde(default)]
    expires: Option<u64>,
    /// What the key was generated for, such as a token ID.
    #[serde(default)]
    #[serde(rename = "of")]
    purpose: Option<String>,
}

impl AuthKey {
    /// Wraps the content of /etc/corosync/authkey. Fails if its size is invalid.
    pub fn new(bytes: Vec<u8>) -> anyhow::Result<Self> {
        let bytes = Zeroizing::new(bytes);
        ensure!(
            AUTHKEY_SIZES.contains(&bytes.len()),
            "the corosync authkey has an invalid size of {} bytes, which corosync would reject",
            bytes.len()
        );
        Ok(Self(bytes))
    }

    /// Returns the raw key, so that it can be written to a file.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }
}

impl Clone for AuthKey {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl fmt::Debug for AuthKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AuthKey(..)")
    }
}

impl From<AuthKey> for String {
    fn from(key: AuthKey) -> Self {
        base64::encode(&key.0)
    }
}

impl TryFrom<Zeroizing<String>> for AuthKey {
    type Error = anyhow::Error;

    fn try_from(text: Zeroizing<String>) -> anyhow::Result<Self> {
        Self::new(base64::decode(&text).context("the corosync authkey in the join data is not valid base64")?)
    }
}

impl JoinData {
    /// Creates join data that is valid for one hour from now.
    pub fn new(node: &Node, cluster_name: &str, name: &str, conf: &str, version: u64, key: AuthKey) -> Self {
        let created = unix_time(node.now());
        Self {
            version: 1,
            cluster_name: cluster_name.to_owned(),
            node: name.to_owned(),
            corosync_conf: conf.to_owned(),
            authkey: key,
            config_version: version,
            created,
            expires: created + LIFETIME.as_secs(),
        }
    }

    /// Encrypts the data for the joining node's public key, so that only that node can read it.
    pub fn seal(&self, node: &Node, public_key: &str) -> anyhow::Result<String> {
        let plaintext = Zeroizing::new(serde_json::to_vec(self).context("cannot serialise the join data")?);
        seal_bytes(node, public_key, &plaintext)
    }

    /// Decrypts join data with this node's join key. Fails if it is intended for a different node or has expired.
    pub fn open(node: &Node, name: &str, sealed: &str) -> anyhow::Result<Self> {
        let remedy =
            "create a new join request on this node and obtain new join data from pve_cluster_member";
        let plaintext = open_bytes(node, "the join data", sealed)
            .map_err(|error| anyhow::anyhow!("{error:#}: {remedy}"))?;
        let data: Option<Self> =
            std::str::from_utf8(&plaintext).ok().and_then(|text| serde_json::from_str(text).ok());
        let data =
            data.ok_or_else(|| anyhow::anyhow!("the join data has an unsupported format: {remedy}"))?;
        ensure!(
            data.version == 1,
            "the join data has version {}, but only version 1 is supported: {remedy}",
            data.version
        );
        ensure!(
            data.node == name,
            "the join data is for node {:?}, but this is {name:?}: {remedy}",
            data.node
        );
        ensure!(
            is_fresh(node, data.created, data.expires),
            "the join data has expired, or the nodes' clocks differ: {remedy}, and check that the clocks are \
             synchronised"
        );
        Ok(data)
    }
}

/// Returns whether this node's current time is between `created` and `expires`, allowing for clock skew.
pub fn is_fresh(node: &Node, created: u64, expires: u64) -> bool {
    let now = unix_time(node.now());
    now <= expires + CLOCK_LEEWAY && created <= now + CLOCK_LEEWAY
}

/// Encrypts bytes for a public key and returns the sealed box in base64.
pub fn seal_bytes(node: &Node, public_key: &str, plaintext: &[u8]) -> anyhow::Result<String> {
    let sealed = parse_public_key(public_key)?.seal(&mut node.random(), plaintext);
    Ok(base64::encode(&sealed.map_err(|_| anyhow::anyhow!("encryption for this public key failed"))?))
}

/// Decrypts a sealed box with one of this node's join keys. `description` identifies the content in error messages.
pub fn open_bytes(node: &Node, description: &str, sealed: &str) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let keys = read_keys(node)?;
    ensure!(
        !keys.is_empty(),
        "this node has no join key in {KEY_PATH:?} to decrypt {description} (the key was used, has expired or was lost in a \
         reboot)"
    );
    let bytes = base64::decode(&pasted_text::keep_characters(sealed, "+/="))
        .with_context(|| format!("{description} is truncated"))?;
    for key in &keys {
        if let Ok(plaintext) = secret_key(key)?.unseal(&bytes) {
            return Ok(Zeroizing::new(plaintext));
        }
    }
    bail!("{description} was not encrypted for this node's join key")
}

/// Returns the public part of this node's permanent key, or `None` if the node has no SSH host key. Unlike a join key,
/// it is available without writing to the node. Use it only for credentials that expire and are valid for one join.
pub fn permanent_public_key(node: &Node) -> anyhow::Result<Option<String>> {
    Ok(permanent_key(node)?.map(|key| base64::encode(key.public_key().as_bytes())))
}

/// Decrypts a sealed box with this node's permanent key.
pub fn open_with_permanent_key(node: &Node, sealed: &str) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let plaintext =
        permanent_key(node)?.zip(base64::decode(sealed)).and_then(|(key, bytes)| key.unseal(&bytes).ok());
    plaintext.map(Zeroizing::new).context("the token was not encrypted for this node's SSH host key")
}

fn permanent_key(node: &Node) -> anyhow::Result<Option<SecretKey>> {
    for path in HOST_KEYS {
        if let Some(host_key) = node.read_bytes(path)?.map(Zeroizing::new).filter(|key| !key.is_empty()) {
            let mac = <Hmac<Sha256> as KeyInit>::new_from_slice(&host_key)
                .expect("HMAC accepts a key of any length");
            let derived = mac.chain_update("sddc.pve join token").finalize().into_bytes();
            return Ok(Some(SecretKey::from(<[u8; 32]>::from(derived))));
        }
    }
    Ok(None)
}

/// Returns a join request for this node. The existing join key is reused if less than half of its lifetime has passed.
/// Otherwise a new key is generated.
pub fn request(node: &Node, name: &str) -> anyhow::Result<JoinRequest> {
    if let Some(key) = read_key(node, KEY_PATH)?
        && key.node == name
        && unix_time(node.now()).saturating_sub(key.created) < LIFETIME.as_secs() / 2
    {
        return Ok(request_for_key(name, &secret_key(&key)?));
    }
    node.create_private_dir(RUNTIME_DIR)?;
    generate_key(node, KEY_PATH, name, None, None)
}

/// How a node authenticates when it contacts a member directly.
pub enum Authentication<'a> {
    /// With a token, given as its ID and its expiry time (a Unix timestamp).
    Token(&'a str, u64),
    /// With the dedicated user's SSH key.
    User,
}

/// Returns a join request whose key survives a reboot, generating the key if necessary. In check mode, a newly
/// generated key is not stored.
pub fn persistent_request(
    node: &Node,
    name: &str,
    authentication: &Authentication<'_>,
    check_mode: bool,
) -> anyhow::Result<JoinRequest> {
    let (path, purpose, expires) = match *authentication {
        Authentication::Token(id, expires) => (TOKEN_KEY_PATH, Some(id), expires),
        Authentication::User => (USER_KEY_PATH, None, unix_time(node.now()) + USER_KEY_LIFETIME.as_secs()),
    };
    let key = read_key(node, path)?;
    match key.filter(|key| key.node == name && key.purpose.as_deref() == purpose) {
        Some(key) => Ok(request_for_key(name, &secret_key(&key)?)),
        None if check_mode => Ok(request_for_key(name, &SecretKey::generate(&mut node.random()))),
        None => {
            node.create_private_dir(STATE_DIR)?;
            generate_key(node, path, name, purpose, Some(expires + CLOCK_LEEWAY))
        }
    }
}

fn generate_key(
    node: &Node,
    path: &str,
    name: &str,
    purpose: Option<&str>,
    expires: Option<u64>,
) -> anyhow::Result<JoinRequest> {
    let secret = SecretKey::generate(&mut node.random());
    let file = KeyFile {
        node: name.to_owned(),
        secret: Zeroizing::new(base64::encode(Zeroizing::new(secret.to_bytes()).as_slice())),
        created: unix_time(node.now()),
        expires,
        purpose: purpose.map(str::to_owned),
    };
    let text = Zeroizing::new(serde_json::to_vec(&file).context("cannot serialise the join key")?);
    node.write(path, &text, FileMode::Private)?;
    Ok(request_for_key(name, &secret))
}

/// Returns a realistic join request for check mode. Its key is not stored.
pub fn sample_request(node: &Node, name: &str) -> JoinRequest {
    request_for_key(name, &SecretKey::generate(&mut node.random()))
}

/// Parses an X25519 public key from base64.
pub fn parse_public_key(text: &str) -> anyhow::Result<PublicKey> {
    let bytes = base64::decode(&pasted_text::keep_characters(text, "+/="))
        .and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
    let bytes = bytes.with_context(|| {
        format!(
            "public key {text:?} is not 32 bytes of base64: use the key from the joining node's join_request"
        )
    })?;
    Ok(PublicKey::from(bytes))
}

/// Removes all of this node's join keys.
pub fn remove_keys(node: &Node) -> anyhow::Result<()> {
    node.remove_with_temp_files(TOKEN_KEY_PATH)?;
    node.remove_with_temp_files(USER_KEY_PATH)?;
    node.remove_with_temp_files(KEY_PATH).map(|_| ())
}

fn read_keys(node: &Node) -> anyhow::Result<Vec<KeyFile>> {
    let keys = [KEY_PATH, TOKEN_KEY_PATH, USER_KEY_PATH].into_iter();
    keys.filter_map(|path| read_key(node, path).transpose()).collect()
}

fn read_key(node: &Node, path: &str) -> anyhow::Result<Option<KeyFile>> {
    let bytes = node.read_bytes(path)?.map(Zeroizing::new);
    let key: Option<KeyFile> =
        bytes.and_then(|bytes| serde_json::from_str(std::str::from_utf8(&bytes).ok()?).ok());
    let now = unix_time(node.now());
    Ok(key.filter(|key| now <= key.expires.unwrap_or(key.created + LIFETIME.as_secs())))
}

fn secret_key(file: &KeyFile) -> anyhow::Result<SecretKey> {
    let bytes = base64::decode(&file.secret).map(Zeroizing::new);
    let bytes = bytes.and_then(|bytes| <[u8; 32]>::try_from(bytes.as_slice()).ok().map(Zeroizing::new));
    Ok(SecretKey::from(*bytes.with_context(|| {
        format!("the join key in {KEY_PATH:?}, {TOKEN_KEY_PATH:?} or {USER_KEY_PATH:?} is damaged: remove it")
    })?))
}

fn request_for_key(name: &str, secret: &SecretKey) -> JoinRequest {
    JoinRequest { name: name.to_owned(), public_key: base64::encode(secret.public_key().as_bytes()) }
}

fn unix_time(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use fake::Fake;

    use super::*;

    fn join_data(node: &Node, name: &str) -> JoinData {
        let key = AuthKey::new((0..=255).collect()).unwrap();
        JoinData::new(node, "oracle", name, "totem {\n}\n", 2, key)
    }

    #[test]
    fn join_data_can_only_be_decrypted_by_the_requesting_node() {
        let (joiner, other) =
            (Fake::standalone("pve2", "10.88.0.12"), Fake::standalone("pve3", "10.88.0.13"));
        let (joiner_node, other_node) = (joiner.node(), other.node());
        let join_request = request(&joiner_node, "pve2").unwrap();
        let sealed =
            join_data(&joiner_node, "pve2").seal(&host::Node::real(), &join_request.public_key).unwrap();
        let opened = JoinData::open(&joiner_node, "pve2", &sealed).unwrap();
        assert_eq!(opened.authkey.expose(), (0..=255).collect::<Vec<u8>>());
        assert_eq!((opened.cluster_name.as_str(), opened.config_version), ("oracle", 2));
        request(&other_node, "pve3").unwrap();
        let error = JoinData::open(&other_node, "pve3", &sealed).unwrap_err().to_string();
        assert!(error.contains("not encrypted for this node's join key"), "{error}");
    }

    #[test]
    fn join_data_for_another_node_is_refused_even_with_the_right_key() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        let join_request = request(&node, "pve2").unwrap();
        let sealed = join_data(&node, "pve9").seal(&host::Node::real(), &join_request.public_key).unwrap();
        let error = JoinData::open(&node, "pve2", &sealed).unwrap_err().to_string();
        assert!(error.contains("is for node \"pve9\", but this is \"pve2\""), "{error}");
    }

    #[test]
    fn join_key_is_private_and_is_reused_until_it_is_removed() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        let first = request(&node, "pve2").unwrap();
        assert_eq!(request(&node, "pve2").unwrap(), first);
        let mode = std::fs::metadata(fake.path(KEY_PATH)).unwrap().permissions().mode();
        assert_eq!(mode & 0o7777, 0o600);
        let sealed = join_data(&node, "pve2").seal(&host::Node::real(), &first.public_key).unwrap();
        remove_keys(&node).unwrap();
        assert!(JoinData::open(&node, "pve2", &sealed).unwrap_err().to_string().contains("no join key"));
        assert_ne!(request(&node, "pve2").unwrap(), first);
    }

    #[test]
    fn expired_join_data_is_refused() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        let join_request = request(&node, "pve2").unwrap();
        let mut stale = join_data(&node, "pve2");
        stale.expires = stale.created - 301;
        let error = JoinData::open(
            &node,
            "pve2",
            &stale.seal(&host::Node::real(), &join_request.public_key).unwrap(),
        )
        .unwrap_err()
        .to_string();
        assert!(error.contains("expired"), "{error}");
    }

    #[test]
    fn debug_output_hides_the_authkey() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        assert!(format!("{:?}", join_data(&fake.node(), "pve2")).contains("authkey: AuthKey(..)"));
    }

    #[test]
    fn invalid_public_key_is_reported() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let error =
            join_data(&fake.node(), "pve2").seal(&host::Node::real(), "AAAA").unwrap_err().to_string();
        assert!(error.contains("is not 32 bytes of base64"), "{error}");
    }
}
