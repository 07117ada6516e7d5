//! Whether the installer would take an answer, and whether what it makes of it would work. It is stricter than
//! `proxmox-auto-install-assistant validate-answer`, which lets pass what fails on the machine, or after its disks were wiped.

mod disks;
mod network;

use host::https::Fingerprint;
use secrecy::ExposeSecret;
use tools::ssh_keys;

use super::answer::{Answer, FirstBoot, Global, Webhook};
use super::places::Places;
pub use disks::remark;

/// Letters of the shortest password that the installer takes.
const SHORTEST: usize = 8;
/// Layouts of the installer (pve-installer 9.2, `country.pl`).
const KEYBOARDS: [&str; 25] = [
    "de", "de-ch", "dk", "en-gb", "en-us", "es", "fi", "fr", "fr-be", "fr-ca", "fr-ch", "hu", "is", "it",
    "jp", "lt", "mk", "nl", "no", "pl", "pt", "pt-br", "se", "si", "tr",
];
/// Prefixes of crypt(5) that Debian 13 lets in, and how long the hash behind them is.
const HASHES: [(&str, usize); 8] =
    [("y", 43), ("gy", 43), ("7", 43), ("6", 86), ("5", 43), ("2b", 53), ("2y", 53), ("2a", 53)];

/// Everything that prevents an answer, each with what helps; nothing where it would work. `disks` is how many are meant, if that is
/// known.
pub fn faults(answer: &Answer, disks: Option<usize>, places: &Places) -> Vec<String> {
    let mut faults = Vec::new();
    global(&answer.global, places, &mut faults);
    network::faults(&answer.network, &mut faults);
    disks::faults(&answer.disk_setup, disks, &mut faults);
    if let Some(webhook) = &answer.post_installation_webhook {
        report(webhook, &mut faults);
    }
    if let Some(script) = &answer.first_boot {
        first_boot(script, &mut faults);
    }
    faults
}

fn global(global: &Global, places: &Places, faults: &mut Vec<String>) {
    let Global { keyboard, country, fqdn, mailto, timezone, .. } = global;
    if !KEYBOARDS.contains(&keyboard.as_str()) {
        faults.push(format!(
            "the installer does not know keyboard {keyboard:?}: use one of {}",
            KEYBOARDS.join(", ")
        ));
    }
    if !places.countries.contains(country) {
        faults.push(format!("country {country:?} is not valid: write two lower-case letters, as in \"at\""));
    }
    if !places.zones.contains(timezone) {
        faults.push(format!(
            "the installer does not know time zone {timezone:?}: use one of `timedatectl list-timezones` that names a place, \
             as \"Europe/Vienna\", or \"UTC\""
        ));
    }
    faults.extend(name_fault(fqdn));
    match mailto {
        None => faults.push("no mail address for root's mail is given: set pve_install_mail".to_owned()),
        Some(mailto) if !is_mail_address(mailto) => {
            faults
                .push(format!("mail address {mailto:?} is not valid: write it as in \"admin@example.com\""));
        }
        Some(_) => {}
    }
    password(global, faults);
    if let Some(mode) =
        global.reboot_mode.as_ref().filter(|mode| !["reboot", "power-off"].contains(&mode.as_str()))
    {
        faults.push(format!("reboot-mode is {mode:?}: the installer knows \"reboot\" and \"power-off\""));
    }
    if global.subscription_key.as_ref().is_some_and(|key| !is_subscription_key(key.expose_secret())) {
        faults.push(
            "the subscription key is not a Proxmox VE key: write it as in \"pve2c-1234567890\"".to_owned(),
        );
    }
    for key in &global.root_ssh_keys {
        let is_line = !key.trim().contains(['\n', '\r']);
        if !is_line || !ssh_keys::parse_pins(std::slice::from_ref(key)).is_ok_and(|keys| keys.len() == 1) {
            let start: String = key.chars().take(40).collect();
            faults.push(format!(
                "ssh key \"{start}…\" is not one whole public key: use the line of a .pub file"
            ));
        }
    }
}

fn password(global: &Global, faults: &mut Vec<String>) {
    let plain = global.root_password.as_ref().map(ExposeSecret::expose_secret);
    let hash = global.root_password_hashed.as_ref().map(ExposeSecret::expose_secret);
    let is_left = |text: &str| text.contains("{{") || text.contains("${");
    match (plain, hash) {
        (None, None) => faults.push(
            "no root password is given: set pve_install_password, or pve_install_password_hash to its hash".to_owned(),
        ),
        (Some(_), Some(_)) => {
            faults.push("the answer file has root-password and root-password-hashed: remove one".to_owned());
        }
        (Some(plain), None) if is_left(plain) => faults.push(
            "root's password is a placeholder: fill in the template first, or set pve_install_password".to_owned(),
        ),
        (Some(plain), None) if plain.len() < SHORTEST || plain.contains(['\n', '\r']) => {
            faults.push(format!(
                "root's password is too short: the installer needs {SHORTEST} characters, in one line: set pve_install_password"
            ));
        }
        (None, Some(hash)) if !is_password_hash(hash) => faults.push(
            "the password hash is not a crypt(5) hash, or is truncated: make one with `openssl passwd -6`, or set pve_install_password".to_owned(),
        ),
        _ => {}
    }
}

/// `pve`, the number of sockets, the level, and ten digits of base 16.
fn is_subscription_key(text: &str) -> bool {
    let Some((product, number)) = text.strip_prefix("pve").and_then(|rest| rest.split_once('-')) else {
        return false;
    };
    let sockets = product.trim_end_matches(['c', 'b', 's', 'p']);
    let is_digits =
        |text: &str, digits: &str| !text.is_empty() && text.chars().all(|letter| digits.contains(letter));
    product.len() == sockets.len() + 1
        && is_digits(sockets, "0123456789")
        && number.len() == 10
        && is_digits(number, "0123456789abcdef")
}

/// What is wrong with the full name of a node.
fn name_fault(fqdn: &str) -> Option<String> {
    let (host, domain) = fqdn.split_once('.').unwrap_or((fqdn, ""));
    if domain.is_empty() {
        return Some(format!(
            "name {fqdn:?} has no domain: the installer needs one, as in \"{host}.example.com\": set pve_install_domain"
        ));
    }
    if host.bytes().all(|letter| letter.is_ascii_digit()) {
        return Some(format!("name {fqdn:?} begins with a number alone: the installer refuses that"));
    }
    let is_good = fqdn.len() <= 253 && fqdn.split('.').all(is_label);
    (!is_good)
        .then(|| format!("name {fqdn:?} is not valid: its parts have 1 to 63 letters, digits and hyphens"))
}

fn is_label(text: &str) -> bool {
    let is_inner = |letter: u8| letter.is_ascii_alphanumeric() || letter == b'-';
    (1..=63).contains(&text.len())
        && text.bytes().all(is_inner)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// As a browser takes it in a form, which is the installer's rule; it refuses its own example, too.
fn is_mail_address(text: &str) -> bool {
    let is_letter = |letter: u8| letter.is_ascii_alphanumeric() || b".!#$%&'*+/=?^_`{|}~-".contains(&letter);
    let Some((name, domain)) = text.split_once('@') else { return false };
    let is_address = !name.is_empty() && name.bytes().all(is_letter) && domain.split('.').all(is_label);
    is_address && text != "mail@example.invalid"
}

fn is_password_hash(text: &str) -> bool {
    let parts: Vec<&str> = text.split('$').collect();
    let ["", id, _, .., hash] = parts.as_slice() else { return false };
    let length = HASHES.iter().find(|(known, _)| known == id).map(|(_, length)| *length);
    let is_letter = |letter: u8| letter.is_ascii_alphanumeric() || b"./".contains(&letter);
    let is_setting = |letter: u8| is_letter(letter) || b"$=,-_".contains(&letter);
    length.is_some_and(|length| hash.len() >= length)
        && hash.bytes().all(is_letter)
        && text.bytes().all(is_setting)
}

/// A property of udev with a pattern for its value.
fn property(name: &str, pattern: &str, faults: &mut Vec<String>) {
    let is_letter = |letter: u8| letter.is_ascii_uppercase() || letter.is_ascii_digit() || letter == b'_';
    if name.is_empty() || !name.bytes().all(is_letter) {
        faults.push(format!("{name:?} is not a property of udev: write it as in \"ID_SERIAL_SHORT\""));
    }
    // The installer can't read these.
    if pattern.is_empty() || pattern.contains("**") || !are_brackets_closed(pattern) {
        faults.push(format!("{name}={pattern} is not a pattern: it may have *, ? and [abc] in it"));
    }
}

fn are_brackets_closed(pattern: &str) -> bool {
    let mut rest = pattern;
    while let Some((_, inside)) = rest.split_once('[') {
        // A `]` that comes first is a letter as any other.
        let skipped = inside.strip_prefix('!').unwrap_or(inside);
        let Some((at, _)) = skipped.char_indices().skip(1).find(|(_, letter)| *letter == ']') else {
            return false;
        };
        rest = &skipped[at + 1..];
    }
    true
}

/// The service knows a node's report by its certificate only.
fn report(webhook: &Webhook, faults: &mut Vec<String>) {
    faults.extend(fingerprint_fault(webhook.cert_fingerprint.as_deref().unwrap_or_default()));
    if !webhook.url.expose_secret().starts_with("https://") {
        faults.push(
            "the report of the installation would not come over https, and anybody could send one".to_owned(),
        );
    }
}

fn fingerprint_fault(fingerprint: &str) -> Option<String> {
    let is_written_out = |read: Fingerprint| read.to_string().eq_ignore_ascii_case(fingerprint);
    let is_good = fingerprint.parse().is_ok_and(is_written_out);
    (!is_good)
        .then(|| format!("fingerprint {fingerprint:?} is not SHA-256 of a certificate, as in \"AB:CD:…\""))
}

fn first_boot(script: &FirstBoot, faults: &mut Vec<String>) {
    let is_url = |url: &String| url.starts_with("http://") || url.starts_with("https://");
    match script.source.as_str() {
        "from-iso" => {}
        "from-url" if script.url.as_ref().is_some_and(is_url) => {}
        "from-url" => {
            faults.push("first-boot comes from a URL, but none is given: set first-boot.url".to_owned())
        }
        other => {
            faults.push(format!(
                "first-boot.source is {other:?}: the installer knows \"from-iso\" and \"from-url\""
            ));
        }
    }
    let times = ["before-network", "network-online", "fully-up"];
    if let Some(time) = script.ordering.as_ref().filter(|time| !times.contains(&time.as_str())) {
        faults.push(format!("first-boot.ordering is {time:?}: use one of {}", times.join(", ")));
    }
    faults.extend(script.cert_fingerprint.as_deref().and_then(fingerprint_fault));
}

#[cfg(test)]
mod tests;
