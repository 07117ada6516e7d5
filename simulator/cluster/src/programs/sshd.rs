//! sshd: the key files that decide who may log in, and the sessions that run a command.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use host::Output;

use super::shell;
use crate::process::Process;
use crate::world::World;

/// The name of the processes that run sessions.
pub const SESSION_PROCESS: &str = "sshd";

/// A line of an authorized_keys file.
pub struct AuthorisedKey {
    options: String,
    /// The key in base64.
    key: String,
}

impl AuthorisedKey {
    fn parse(line: &str) -> Option<Self> {
        let line = format!(" {line}");
        let (options, rest) = line.split_once(" ssh-").filter(|_| !line.starts_with(" #"))?;
        Some(Self { options: options.to_owned(), key: rest.split(' ').nth(1)?.to_owned() })
    }

    /// Returns the value of an option, such as `command`.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.split_once(&format!("{name}=\""))?.1.split('"').next()
    }

    pub fn is_valid_at(&self, time: SystemTime) -> bool {
        let time = time::OffsetDateTime::from(time);
        let digits = [time.month().into(), time.day(), time.hour(), time.minute(), time.second()]
            .map(|number| format!("{number:02}"));
        self.option("expiry-time")
            .is_none_or(|expiry| *format!("{}{}Z", time.year(), digits.concat()) <= *expiry)
    }
}

impl World {
    /// Returns the lines that sshd reads when a user logs in.
    pub fn authorised_keys(&self, node: usize, user: &str) -> Vec<AuthorisedKey> {
        let home = match user {
            "root" => Some("/root".to_owned()),
            _ => self.text(node, "/etc/passwd").and_then(|accounts| {
                let account = accounts.lines().find(|line| line.split(':').next() == Some(user))?;
                account.split(':').nth(5).map(str::to_owned)
            }),
        };
        let paths = home
            .iter()
            .flat_map(|home| ["", "2"].map(|suffix| format!("{home}/.ssh/authorized_keys{suffix}")));
        let text = paths.filter_map(|path| self.text(node, &path)).collect::<Vec<_>>().join("\n");
        text.lines().filter_map(AuthorisedKey::parse).collect()
    }

    /// Returns the line that lets a user log in from an address with the public key in `key_line`.
    pub fn authorise(
        &self,
        node: usize,
        user: &str,
        key_line: &str,
        source: IpAddr,
    ) -> Option<AuthorisedKey> {
        let (key, source) = (key_line.split_whitespace().nth(1)?, source.to_string());
        self.authorised_keys(node, user).into_iter().find(|line| {
            line.key == key
                && line.is_valid_at(self.wall_clock())
                && line.option("from").is_none_or(|list| list.split(',').any(|address| address == source))
        })
    }

    /// Whether a node gives root a shell for the public key in this line.
    pub fn accepts_key(&self, node: usize, key_line: &str) -> bool {
        let Some(key) = key_line.split_whitespace().nth(1) else { return false };
        let mut files = ["/root/.ssh/authorized_keys", "/root/.ssh/authorized_keys2"]
            .iter()
            .filter_map(|path| self.text(node, path));
        files.any(|text| text.lines().any(|line| line.starts_with("ssh-") && line.contains(key)))
    }
}

/// Runs the client's command, or the forced command of its key.
pub fn run_session(
    session: &Process,
    key: &AuthorisedKey,
    script: &str,
    input: &str,
    timeout: Duration,
) -> Output {
    let mut world = session.simulation.world();
    world.log(session.node, &format!("runs {script} for another node"));
    if let Some(own) = world.processes.get_mut(&session.pid).filter(|_| key.option("command").is_some()) {
        own.environment.insert("SSH_ORIGINAL_COMMAND", script.to_owned());
    }
    drop(world);
    shell::run(session, key.option("command").unwrap_or(script), input, timeout)
}
