//! Proxmox VE's own mail, as of backups, replication and fencing: one target of its notification system, and a matcher that sends
//! everything there. Other targets and matchers stay.

use anyhow::{Context, ensure};
use formats::certificate::digest;
use formats::ha_config::{self, Section};
use host::{FileMode, Node};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use tools::pvesh::{self, Change};

use super::Setting;

/// Targets and matchers.
pub const TARGETS: &str = "/etc/pve/notifications.cfg";
/// Their passwords, which the API never returns.
pub const PASSWORDS: &str = "/etc/pve/priv/notifications.cfg";
/// The digest of the settings with which this node has sent a test message.
const TESTED: &str = "/var/lib/sddc-pve/mail-tested";
/// Targets and matchers share their names, so the two differ.
const TARGET: &str = "sddc-mail";
const MATCHER: &str = "sddc-all";
const ENDPOINTS: &str = "/cluster/notifications/endpoints/smtp";
const MATCHERS: &str = "/cluster/notifications/matchers";

/// Who gets the mail, and by which server.
#[derive(Clone, Debug, Deserialize)]
pub struct Route {
    /// Addresses.
    pub to: Vec<String>,
    /// The address that it comes from.
    pub sender: String,
    /// Name or address.
    pub server: String,
    /// Its port.
    pub port: u16,
    /// `insecure`, `starttls` or `tls`.
    pub mode: String,
    /// Who logs in.
    pub login: Option<String>,
    /// With what.
    pub password: Option<SecretString>,
}

impl Route {
    /// What is wrong with it as it is written.
    pub fn check(&self) -> anyhow::Result<()> {
        ensure!(!self.to.is_empty(), "nobody is named who gets the mail");
        ensure!(
            self.login.is_some() == self.password.is_some(),
            "a login at the mail server and its password go together"
        );
        // Proxmox VE keeps it as the rest of a line.
        let password = self.password.as_ref().map_or("", ExposeSecret::expose_secret);
        ensure!(
            password == password.trim() && !password.contains(char::is_control),
            "Proxmox VE can't keep a password with a line break, or with a blank at either end: choose another"
        );
        Ok(())
    }

    /// As the target's section has it.
    fn settings(&self) -> Vec<(&'static str, String)> {
        let mut all = vec![
            ("from-address", self.sender.clone()),
            ("mode", self.mode.clone()),
            ("port", self.port.to_string()),
            ("server", self.server.clone()),
        ];
        all.extend(self.to.iter().map(|address| ("mailto", address.clone())));
        all.extend(self.login.clone().map(|login| ("username", login)));
        all.sort();
        all
    }
}

/// Our target and matcher as the cluster has them.
#[derive(Clone, Debug)]
pub(super) struct Config {
    target: Option<Section>,
    matcher: Option<Section>,
    password: Option<SecretString>,
}

impl Config {
    pub(super) fn read(node: &Node) -> anyhow::Result<Self> {
        let find = |path: &str, kind: &str, id: &str| {
            let sections = ha_config::parse_with_lists(&node.pmxcfs().read_bytes(path)?.unwrap_or_default());
            anyhow::Ok(sections.into_iter().find(|section| section.kind == kind && section.id == id))
        };
        let private = find(PASSWORDS, "smtp", TARGET)?;
        Ok(Self {
            target: find(TARGETS, "smtp", TARGET)?,
            matcher: find(TARGETS, "matcher", MATCHER)?,
            password: private
                .and_then(|mut section| section.values.remove("password"))
                .map(SecretString::from),
        })
    }

    pub(super) fn plan(&self, wanted: &Setting<Route>) -> Vec<Change> {
        match wanted {
            Setting::Kept => Vec::new(),
            Setting::Is(route) => self.target(route).into_iter().chain(self.matcher()).collect(),
            // A target that is in use can't be removed.
            Setting::Absent => {
                let ours = [(&self.matcher, "matcher", MATCHERS), (&self.target, "target", ENDPOINTS)];
                let remove = |(section, word, path): (&Option<Section>, &str, &str)| {
                    let id = &section.as_ref()?.id;
                    Some(Change::new(
                        format!("remove the notification {word} {id}"),
                        "delete",
                        format!("{path}/{id}"),
                    ))
                };
                ours.into_iter().filter_map(remove).collect()
            }
        }
    }

    pub(super) fn compared(&self, wanted: &Setting<Route>) -> (String, String) {
        let text = |all: Vec<(&str, String)>| {
            all.iter().map(|(key, value)| format!("mail {key}: {value}\n")).collect()
        };
        let after = match wanted {
            Setting::Kept => self.settings(),
            Setting::Absent => Vec::new(),
            Setting::Is(route) => route.settings(),
        };
        (text(self.settings()), text(after))
    }

    /// Those that a [`Route`] decides. A target that is disabled passes its test, and drops everything else.
    fn settings(&self) -> Vec<(&'static str, String)> {
        let Some(target) = &self.target else { return Vec::new() };
        let of = |key: &'static str| {
            target.value(key).unwrap_or_default().lines().map(move |value| (key, value.to_owned()))
        };
        let mut all: Vec<_> = ["from-address", "mailto", "mode", "port", "server", "username"]
            .into_iter()
            .flat_map(of)
            .collect();
        all.extend(of("disable").filter(|_| is_disabled(target)));
        all.sort();
        all
    }

    fn target(&self, route: &Route) -> Option<Change> {
        let [has, wants] =
            [&self.password, &route.password].map(|one| one.as_ref().map(ExposeSecret::expose_secret));
        if self.settings() == route.settings() && has == wants {
            return None;
        }
        let line = format!("send Proxmox VE's mail to {} by {}", route.to.join(", "), route.server);
        let mut change = match self.target {
            None => Change::new(line, "create", ENDPOINTS).with("name", TARGET),
            Some(_) => Change::new(line, "set", format!("{ENDPOINTS}/{TARGET}")).with("delete", "disable"),
        };
        if self.target.is_some() && route.login.is_none() {
            change = change.with("delete", "username").with("delete", "password");
        }
        change = route.settings().into_iter().fold(change, |change, (key, value)| change.with(key, value));
        Some(
            route
                .password
                .iter()
                .fold(change, |change, password| change.with_secret("password", password.clone())),
        )
    }

    /// Conditions and further targets that somebody has added stay.
    fn matcher(&self) -> Option<Change> {
        let line = format!("route notifications to the target {TARGET}");
        let Some(matcher) = &self.matcher else {
            return Some(Change::new(line, "create", MATCHERS).with("name", MATCHER).with("target", TARGET));
        };
        let targets = || matcher.value("target").unwrap_or_default().lines();
        if !is_disabled(matcher) && targets().any(|target| target == TARGET) {
            return None;
        }
        let change = Change::new(line, "set", format!("{MATCHERS}/{MATCHER}")).with("delete", "disable");
        let targets = targets().filter(|target| *target != TARGET).chain([TARGET]);
        Some(targets.fold(change, |change, target| change.with("target", target)))
    }
}

fn is_disabled(section: &Section) -> bool {
    matches!(section.value("disable"), Some("1" | "true" | "yes" | "on"))
}

/// Sends Proxmox VE's test message from this node, unless it has done so with the same settings; returns whether it did. Each node
/// sends its own mail, and a server may take that of one and refuse that of another.
pub fn test_once(node: &Node) -> anyhow::Result<bool> {
    let config = Config::read(node)?;
    ensure!(config.target.is_some(), "there is no notification target {TARGET} to test");
    let password = config.password.as_ref().map_or("", ExposeSecret::expose_secret);
    let settings = zeroize::Zeroizing::new(format!("{:?}{password}", config.settings()));
    let tested = digest(settings.as_bytes());
    if node.read(TESTED)?.is_some_and(|text| text == tested) {
        return Ok(false);
    }
    let output =
        Change::new("", "create", format!("/cluster/notifications/targets/{TARGET}/test")).run(node)?;
    ensure!(
        output.is_success(),
        "the mail server did not take the test message: {}: correct the server, its login or the addresses, and run this again",
        pvesh::reason(&output)
    );
    node.create_private_dir(host::paths::STATE_DIR)?;
    node.write(TESTED, tested.as_bytes(), FileMode::Private).context("the test message was sent")?;
    Ok(true)
}
