//! User passwords, stored in priv/shadow.cfg or in the node's system accounts.

use serde_json::Value;

use super::schema::{self, Kind, required};
use super::user_cfg::UserCfg;
use super::{ApiError, ApiResult, Request};
use crate::host::Host;

pub(super) const SHADOW_CFG: &str = "/etc/pve/priv/shadow.cfg";

pub(super) fn name_without_realm(user: &str) -> &str {
    user.rsplit_once('@').map_or(user, |(name, _)| name)
}

/// `PUT /access/password`: for a user in the `pve` realm, updates shadow.cfg. For a user in the `pam` realm, updates
/// the system account on this node only.
pub fn change_password(request: &Request<'_>) -> ApiResult {
    let params = &request.params;
    schema::verify(&[required("userid", Kind::Text), required("password", Kind::Password)], params)?;
    request.caller.require_root()?;
    UserCfg::load(request.host).existing("user", &params["userid"])?;
    set_password(request.host, &params["userid"], &params["password"])?;
    Ok(Value::Null.into())
}

pub(super) fn set_password(host: &Host, user: &str, password: &str) -> Result<(), ApiError> {
    let name = name_without_realm(user);
    if user.ends_with("@pam") {
        let output = host.system.run(&["chpasswd"], Some(format!("{name}:{password}\n").as_bytes()));
        return if output.succeeded() {
            Ok(())
        } else {
            Err(ApiError::die(format!("change password failed: {}\n", output.stderr.trim())))
        };
    }
    let hash = host.system.run(&["openssl", "passwd", "-5", "-stdin"], Some(password.as_bytes()));
    let line = format!("{name}:{}:", hash.stdout.trim());
    edit_lines(host, SHADOW_CFG, |line| !line.starts_with(&format!("{name}:")), Some(&line))
}

/// Returns whether `password` matches the user's hash in shadow.cfg.
pub fn check_pve_password(host: &Host, name: &str, password: &str) -> bool {
    let shadow = host.read_text(SHADOW_CFG).unwrap_or_default();
    let hash = shadow.lines().find_map(|line| line.strip_prefix(&format!("{name}:"))?.split(':').next());
    let Some((hash, salt)) = hash.and_then(|hash| Some((hash, hash.split('$').nth(2)?))) else {
        return false;
    };
    let computed =
        host.system.run(&["openssl", "passwd", "-5", "-salt", salt, "-stdin"], Some(password.as_bytes()));
    computed.succeeded() && computed.stdout.trim() == hash
}

pub(super) fn edit_lines(
    host: &Host,
    path: &str,
    keep: impl Fn(&str) -> bool,
    new_line: Option<&str>,
) -> Result<(), ApiError> {
    let text = host.read_text(path).unwrap_or_default();
    let mut lines: Vec<&str> = text.lines().filter(|line| !line.is_empty() && keep(line)).collect();
    lines.extend(new_line);
    let new_text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    if new_text == text {
        return Ok(());
    }
    Ok(host.write(path, new_text.as_bytes(), 0o600)?)
}
