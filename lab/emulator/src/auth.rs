//! Authentication: verifies passwords with the system's own check, and signs tickets and CSRF tokens with the cluster's
//! keys.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use ring::rand::SystemRandom;
use ring::signature::{self, RsaKeyPair, UnparsedPublicKey};
use ring::{digest, hmac};

use crate::api::passwords;
use crate::api::user_cfg::UserCfg;
use crate::certificates::{AUTH_KEY, WWW_KEY, pem_bytes};
use crate::host::Host;
use crate::tasks::epoch;

/// Lifetime of a ticket in seconds. A node whose clock is behind by up to `MAX_CLOCK_SKEW` seconds still accepts a
/// newly issued ticket.
const TICKET_LIFETIME: u64 = 7200;
const MAX_CLOCK_SKEW: u64 = 300;

fn auth_key(host: &Host) -> Result<RsaKeyPair, String> {
    let pem = host.read_text(AUTH_KEY).map_err(|error| format!("{AUTH_KEY}: {error}"))?;
    let der = pem_bytes(&pem).ok_or_else(|| format!("{AUTH_KEY}: not a PEM file"))?;
    RsaKeyPair::from_pkcs8(&der).or_else(|_| RsaKeyPair::from_der(&der)).map_err(|error| error.to_string())
}

/// Issues a ticket in the format `PVE:<user>:<time>::<signature>`.
pub fn issue_ticket(host: &Host, user: &str) -> Result<String, String> {
    let payload = format!("PVE:{user}:{:08X}", epoch());
    let key = auth_key(host)?;
    let mut signature_bytes = vec![0; key.public().modulus_len()];
    key.sign(&signature::RSA_PKCS1_SHA256, &SystemRandom::new(), payload.as_bytes(), &mut signature_bytes)
        .map_err(|error| error.to_string())?;
    Ok(format!("{payload}::{}", STANDARD.encode(signature_bytes)))
}

/// Returns the ticket's user if the ticket is valid.
pub fn check_ticket(host: &Host, ticket: &str) -> Option<String> {
    let (payload, encoded_signature) = ticket.split_once("::")?;
    let (user, time) = payload.strip_prefix("PVE:")?.rsplit_once(':')?;
    // A ticket that still needs the second factor does not authenticate any user.
    (is_fresh(time) && !user.starts_with("!tfa!")).then_some(())?;
    let key = auth_key(host).ok()?;
    let public_key = UnparsedPublicKey::new(&signature::RSA_PKCS1_2048_8192_SHA256, key.public().as_ref());
    public_key.verify(payload.as_bytes(), &STANDARD.decode(encoded_signature).ok()?).ok()?;
    Some(user.to_owned())
}

fn is_fresh(time: &str) -> bool {
    let Ok(issued) = u64::from_str_radix(time, 16) else { return false };
    let now = epoch();
    issued <= now + MAX_CLOCK_SKEW && now <= issued + TICKET_LIFETIME
}

fn csrf_key(host: &Host) -> Result<hmac::Key, String> {
    let secret = host.read(WWW_KEY).map_err(|error| format!("{WWW_KEY}: {error}"))?;
    let hashed = digest::digest(&digest::SHA256, &secret);
    Ok(hmac::Key::new(hmac::HMAC_SHA256, hashed.as_ref()))
}

pub fn csrf_token(host: &Host, user: &str) -> Result<String, String> {
    let time = format!("{:08X}", epoch());
    let mac = hmac::sign(&csrf_key(host)?, format!("{time}:{user}").as_bytes());
    Ok(format!("{time}:{}", STANDARD_NO_PAD.encode(mac)))
}

pub fn check_csrf(host: &Host, user: &str, token: &str) -> bool {
    let Some((time, mac)) = token.split_once(':') else { return false };
    let (Ok(key), Ok(mac)) = (csrf_key(host), STANDARD_NO_PAD.decode(mac)) else { return false };
    is_fresh(time) && hmac::verify(&key, format!("{time}:{user}").as_bytes(), &mac).is_ok()
}

/// Returns whether this login also needs a second factor. This is the case if the user has one in priv/tfa.cfg, unless
/// the password is a ticket, which already counts as a complete login (`PVE::API2::AccessControl`).
pub fn needs_second_factor(host: &Host, user: &str, password: &str) -> bool {
    let text = host.read_text("/etc/pve/priv/tfa.cfg").unwrap_or_default();
    let config: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
    let kinds = config["users"][user].as_object();
    let has_factor = kinds.is_some_and(|kinds| {
        kinds.values().any(|list| list.as_array().is_some_and(|entries| !entries.is_empty()))
    });
    has_factor && check_ticket(host, password).as_deref() != Some(user)
}

/// Verifies a password, or the user's own ticket if that is passed as the password. A user must exist and be enabled
/// in user.cfg. The exception is root@pam, who may log in unless user.cfg disables the account.
pub fn check_password(host: &Host, user: &str, password: &str) -> bool {
    if user == "root@pam" && UserCfg::load(host).is_blocked(user) {
        return false;
    }
    if password.starts_with("PVE:") && check_ticket(host, password).as_deref() == Some(user) {
        return true;
    }
    if user != "root@pam" && !UserCfg::load(host).is_valid(user) || password.is_empty() {
        return false;
    }
    if let Some(name) = user.strip_suffix("@pve") {
        return passwords::check_pve_password(host, name, password);
    }
    let Some(name) = user.strip_suffix("@pam") else { return false };
    if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b)) {
        return false;
    }
    // This pam_unix helper reads the password up to a NUL byte and compares it with /etc/shadow.
    let mut input = password.as_bytes().to_vec();
    input.push(0);
    host.system.run(&["unix_chkpwd", name, "nonull"], Some(&input)).succeeded()
}
