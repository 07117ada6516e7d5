//! Manages the email notifications of Proxmox VE, such as those about backups, replication and fencing. The
//! configuration consists of one notification target and a matcher that routes all notifications to it. Other targets
//! and matchers are preserved.

use anyhow::{Context, ensure};
use formats::certificate::digest;
use formats::section_file::{Dialect, Section, SectionFile};
use host::{FileMode, Node};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use tools::pvesh::{self, Change};

use super::Setting;

/// The file that defines the notification targets and matchers.
pub const NOTIFICATIONS_FILE: &str = "/etc/pve/notifications.cfg";
/// The file that holds the passwords of the targets, which the API never returns.
pub const PASSWORDS_FILE: &str = "/etc/pve/priv/notifications.cfg";
/// The file that holds a digest of the settings with which this node last sent a test message successfully.
const TESTED_DIGEST_FILE: &str = "/var/lib/sddc-pve/mail-tested";
/// The name of the managed target. It must differ from the matcher's name, because targets and matchers share a
/// namespace.
const TARGET: &str = "sddc-mail";
const MATCHER: &str = "sddc-all";
const ENDPOINTS: &str = "/cluster/notifications/endpoints/smtp";
const MATCHERS: &str = "/cluster/notifications/matchers";

/// The recipients of notifications, and the mail server that delivers them.
#[derive(Clone, Debug, Deserialize)]
pub struct Route {
    /// The recipient addresses.
    pub to: Vec<String>,
    /// The sender address.
    pub sender: String,
    /// The host name or IP address of the mail server.
    pub server: String,
    /// The port of the mail server.
    pub port: u16,
    /// The encryption mode: `insecure`, `starttls` or `tls`.
    pub mode: String,
    /// The user name for the mail server.
    pub login: Option<String>,
    /// The password for the mail server.
    pub password: Option<SecretString>,
}

impl Route {
    /// Validates the settings without contacting the server.
    pub fn validate(&self) -> anyhow::Result<()> {
        ensure!(!self.to.is_empty(), "no mail recipient is specified");
        ensure!(
            self.login.is_some() == self.password.is_some(),
            "the login and the password for the mail server must be specified together"
        );
        // Proxmox VE stores the password unquoted, as the remainder of a line.
        let password = self.password.as_ref().map_or("", ExposeSecret::expose_secret);
        ensure!(
            password == password.trim() && !password.contains(char::is_control),
            "Proxmox VE cannot store a password that contains a line break or begins or ends with a space: choose \
             another password"
        );
        Ok(())
    }

    /// Returns the settings as they appear in the target's section of the configuration file.
    fn settings(&self) -> Vec<(&'static str, String)> {
        let mut settings = vec![
            ("from-address", self.sender.clone()),
            ("mode", self.mode.clone()),
            ("port", self.port.to_string()),
            ("server", self.server.clone()),
        ];
        settings.extend(self.to.iter().map(|address| ("mailto", address.clone())));
        settings.extend(self.login.clone().map(|login| ("username", login)));
        settings.sort();
        settings
    }
}

/// The current state of the managed target and matcher.
#[derive(Clone, Debug)]
pub(super) struct Config {
    target: Option<Section>,
    matcher: Option<Section>,
    password: Option<SecretString>,
}

impl Config {
    pub(super) fn read(node: &Node) -> anyhow::Result<Self> {
        let find = |path: &str, kind: &str, id: &str| {
            let file = SectionFile::from_bytes(
                Dialect::Strict,
                &node.pmxcfs().read_bytes(path)?.unwrap_or_default(),
            );
            anyhow::Ok(file.into_sections().find(|section| section.kind == kind && section.id == id))
        };
        let password_section = find(PASSWORDS_FILE, "smtp", TARGET)?;
        Ok(Self {
            target: find(NOTIFICATIONS_FILE, "smtp", TARGET)?,
            matcher: find(NOTIFICATIONS_FILE, "matcher", MATCHER)?,
            password: password_section.and_then(|section| section.value("password").map(SecretString::from)),
        })
    }

    pub(super) fn plan(&self, desired: &Setting<Route>) -> Vec<Change> {
        match desired {
            Setting::Unchanged => Vec::new(),
            Setting::Present(route) => {
                self.plan_target(route).into_iter().chain(self.plan_matcher()).collect()
            }
            // The matcher is removed first, because a target that is in use cannot be removed.
            Setting::Absent => {
                let managed = [(&self.matcher, "matcher", MATCHERS), (&self.target, "target", ENDPOINTS)];
                let remove = |(section, kind, path): (&Option<Section>, &str, &str)| {
                    let id = &section.as_ref()?.id;
                    Some(Change::new(
                        format!("remove the notification {kind} {id}"),
                        "delete",
                        format!("{path}/{id}"),
                    ))
                };
                managed.into_iter().filter_map(remove).collect()
            }
        }
    }

    pub(super) fn diff(&self, desired: &Setting<Route>) -> (String, String) {
        let render = |settings: Vec<(&str, String)>| {
            settings.iter().map(|(key, value)| format!("mail {key}: {value}\n")).collect()
        };
        let after = match desired {
            Setting::Unchanged => self.settings(),
            Setting::Absent => Vec::new(),
            Setting::Present(route) => route.settings(),
        };
        (render(self.settings()), render(after))
    }

    /// Returns a warning for each entry that an administrator has disabled. A disabled target still delivers the test
    /// message, but drops all others.
    pub(super) fn warnings(&self) -> Vec<String> {
        let entries = [("target", &self.target), ("matcher", &self.matcher)].into_iter();
        let warning = |(kind, section): (&str, &Option<Section>)| {
            let id = &section.as_ref().filter(|section| section.is_on("disable"))?.id;
            Some(format!(
                "the notification {kind} {id} is disabled, so no mail is sent: enable it under Datacenter, Notifications"
            ))
        };
        entries.filter_map(warning).collect()
    }

    /// Returns the current values of the settings that a [`Route`] controls.
    fn settings(&self) -> Vec<(&'static str, String)> {
        let Some(target) = &self.target else { return Vec::new() };
        let values_of = |key: &'static str| target.values(key).map(move |value| (key, value.to_owned()));
        let mut settings: Vec<_> = ["from-address", "mailto", "mode", "port", "server", "username"]
            .into_iter()
            .flat_map(values_of)
            .collect();
        settings.sort();
        settings
    }

    fn plan_target(&self, route: &Route) -> Option<Change> {
        let [current_password, desired_password] =
            [&self.password, &route.password].map(|secret| secret.as_ref().map(ExposeSecret::expose_secret));
        if self.settings() == route.settings() && current_password == desired_password {
            return None;
        }
        let description =
            format!("send Proxmox VE notifications to {} via {}", route.to.join(", "), route.server);
        let mut change = match self.target {
            None => Change::new(description, "create", ENDPOINTS).with("name", TARGET),
            Some(_) => Change::new(description, "set", format!("{ENDPOINTS}/{TARGET}")),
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

    /// Plans the creation or update of the matcher. Conditions and targets added by an administrator are preserved.
    fn plan_matcher(&self) -> Option<Change> {
        let description = format!("route notifications to the target {TARGET}");
        let Some(matcher) = &self.matcher else {
            return Some(
                Change::new(description, "create", MATCHERS).with("name", MATCHER).with("target", TARGET),
            );
        };
        let targets = || matcher.values("target");
        if targets().any(|target| target == TARGET) {
            return None;
        }
        let change = Change::new(description, "set", format!("{MATCHERS}/{MATCHER}"));
        let targets = targets().filter(|target| *target != TARGET).chain([TARGET]);
        Some(targets.fold(change, |change, target| change.with("target", target)))
    }
}

/// Sends the Proxmox VE test message from this node, unless the node has already sent one with the same settings.
/// Returns whether a message was sent. Each node sends its own mail, and a server may accept mail from one node but
/// reject it from another.
pub fn test_once(node: &Node) -> anyhow::Result<bool> {
    let config = Config::read(node)?;
    ensure!(
        config.target.is_some(),
        "cannot send a test message: the notification target {TARGET} does not exist"
    );
    let password = config.password.as_ref().map_or("", ExposeSecret::expose_secret);
    let settings = zeroize::Zeroizing::new(format!("{:?}{password}", config.settings()));
    let settings_digest = digest(settings.as_bytes());
    if node.read(TESTED_DIGEST_FILE)?.is_some_and(|stored| stored == settings_digest) {
        return Ok(false);
    }
    let output =
        Change::new("", "create", format!("/cluster/notifications/targets/{TARGET}/test")).run(node)?;
    ensure!(
        output.is_success(),
        "the mail server did not accept the test message: {}. Correct the server, the credentials or the addresses, \
         and run this again",
        pvesh::reason(&output)
    );
    node.create_private_dir(host::paths::STATE_DIR)?;
    node.write(TESTED_DIGEST_FILE, settings_digest.as_bytes(), FileMode::Private)
        .context("the test message was sent, but this could not be recorded")?;
    Ok(true)
}
