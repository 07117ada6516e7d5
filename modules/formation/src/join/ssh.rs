//! Joins over SSH, with the member's host keys pinned.
//!
//! As root, it runs `pvecm add --use_ssh` with a key that is valid for this join only. As the dedicated user, it runs
//! the one command that sudo allows and then continues as a brokered join. Because pvecm starts `ssh` itself, the key
//! and the pins are passed through a temporary section in root's SSH configuration.

use std::net::IpAddr;

use anyhow::{Context, ensure};
use formats::corosync_conf::LinkAddress;
use host::{Cmd, FileMode, Node, paths};
use operation::Run;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use tools::ssh_keys;

use super::finish::ApiRestart;
use super::{Request, api, brokered, expose, token};
use crate::answer;
use crate::credential::client::{Key, SshAccess, SshFiles};
use crate::credential::protocol::{Action, PeerRequest};
use crate::credential::token::pin::Pin;
use crate::credential::token::{Member, Token};
use crate::credential::{issue, seal};

/// Path of the `pve` binary in the dedicated user's sudo rule. It is the same for all versions.
const PROGRAM: &str = "/usr/local/lib/sddc-pve/admin/pve";
const CONFIG: &str = "/root/.ssh/config";
const BEGIN: &str = "# sddc.pve, for the time of a join: begin";
const END: &str = "# sddc.pve, for the time of a join: end";

/// The parameters of a join over SSH.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SshJoin {
    /// Address of the member.
    pub peer: IpAddr,
    /// The member's accepted host keys, as `<algorithm> <base64>`.
    pub host_keys: Vec<String>,
    /// The dedicated user, or `None` for root.
    pub user: Option<String>,
    /// For root, the key that the member issued for a single `pvecm add`. For the dedicated user, the path of its
    /// private key on this node.
    #[serde(serialize_with = "expose")]
    pub key: SecretString,
    /// Node ID. Defaults to the lowest free ID.
    pub nodeid: Option<u32>,
    /// Number of votes. Defaults to 1.
    pub votes: Option<u32>,
}

impl SshJoin {
    /// Returns the ID of the key that was issued for this join.
    pub fn credential(&self) -> Option<String> {
        self.user.is_none().then(|| Token::parse(&self.key).ok().map(|token| token.id)).flatten()
    }

    /// Returns the SSH connection details for the member.
    pub fn ssh_access(&self) -> anyhow::Result<SshAccess> {
        let pins = self.host_keys.iter().cloned().map(Pin::Key).collect();
        let members = vec![Member { address: self.peer, port: None, pins }];
        Ok(match &self.user {
            None => SshAccess { members, ..SshAccess::from_token(&Token::parse(&self.key)?) },
            Some(name) => SshAccess {
                account: name.clone(),
                members,
                key: Key::File(self.key.expose_secret().to_owned()),
                command: format!("sudo -n {PROGRAM} {}", answer::ADMIT),
            },
        })
    }

    /// Builds the request to the member, with the default action. In check mode, a newly generated key for the join
    /// data is not stored.
    pub fn peer_request(
        &self,
        node: &Node,
        cluster_name: &str,
        name: &str,
        links: &[LinkAddress],
        check_mode: bool,
    ) -> anyhow::Result<PeerRequest> {
        let key = seal::persistent_request(node, name, &seal::Authentication::User, check_mode)?;
        Ok(PeerRequest {
            cluster_name: cluster_name.to_owned(),
            node: name.to_owned(),
            public_key: key.public_key,
            links: links.to_vec(),
            nodeid: self.nodeid,
            votes: self.votes,
            ..PeerRequest::default()
        })
    }
}

/// Checks that the dedicated user's private key exists and that only root can read it. The error messages from `ssh`
/// itself are less clear.
pub fn check_user_key(node: &Node, key: &str) -> anyhow::Result<()> {
    ensure!(
        node.exists(key) && node.is_private(key)?,
        "the private key {key:?} (option \"ssh_key\") is missing or readable by users other than root: run the role \
         cluster_admin on this node"
    );
    ssh_keys::repaired_private_key(node, key).map(drop)
}

pub(super) fn run(
    run: &mut Run<'_>,
    request: &Request,
    ssh_join: &SshJoin,
    api_restart: ApiRestart,
) -> anyhow::Result<()> {
    match ssh_join.user {
        None => with_pvecm(run, request, ssh_join, api_restart),
        Some(_) => with_sudo(run, request, ssh_join, api_restart),
    }
}

fn with_pvecm(
    run: &mut Run<'_>,
    request: &Request,
    ssh_join: &SshJoin,
    api_restart: ApiRestart,
) -> anyhow::Result<()> {
    let access = ssh_join.ssh_access()?;
    // pvecm cannot wait for the join lock, so the node is admitted first. The node is therefore already in the node
    // list when pvecm runs, and the key that was issued for pvecm permits that.
    run.step("ask a member over ssh", |run| {
        let base_request =
            ssh_join.peer_request(run.node, &request.cluster_name, &request.node, &request.links, false)?;
        let peer_request = PeerRequest { admit_for_pvecm: true, ..base_request };
        let reply = token::request_admission(
            run,
            &access,
            &peer_request,
            &ssh_join.credential().unwrap_or_default(),
        )?;
        Ok(((), format!("admitted to a cluster of {} nodes", reply.nodes)))
    })?;
    api::add(run, request, api_restart, &mut |run, is_cancelled| {
        // The key files and the section are removed when pvecm exits. If this process is killed, the next run removes
        // them with the help of the snapshot.
        let mut files = SshFiles::write(run.node, "ssh", &access)?;
        for member in &access.members {
            files.trust_member(member)?;
        }
        let section = Section::write(run.node, ssh_join.peer, &files.options())?;
        let extra_args = ["--use_ssh".to_owned(), "1".to_owned()];
        let args = api::pvecm_add_args(request, ssh_join.peer, &extra_args, ssh_join.nodeid, ssh_join.votes);
        let output = run
            .node
            .run(&Cmd::new("pvecm", args, run.deadline.remaining(run.node)).cancelled_by(is_cancelled));
        section.remove()?;
        Ok(output?)
    })?;
    run.step("forget the key", |run| {
        let ids: Vec<String> = ssh_join.credential().into_iter().collect();
        // A failure is harmless: the key is only valid for this node, which no longer needs it, and it expires
        // automatically.
        let detail = issue::revoke_in(run, &ids);
        Ok(((), detail.map_or_else(|error| format!("postponed: {error:#}"), |ids| ids.join(", "))))
    })
}

fn with_sudo(
    run: &mut Run<'_>,
    request: &Request,
    ssh_join: &SshJoin,
    api_restart: ApiRestart,
) -> anyhow::Result<()> {
    let join_data = run.step("ask a member over ssh", |run| {
        let base_request =
            ssh_join.peer_request(run.node, &request.cluster_name, &request.node, &request.links, false)?;
        let peer_request = PeerRequest { action: Action::Join, ..base_request };
        // There is no credential ID, because the user has a permanent key that a join does not consume.
        let reply = token::request_admission(run, &ssh_join.ssh_access()?, &peer_request, "")?;
        let join_data = reply.material.context("the member did not return any join data")?;
        Ok((join_data, format!("admitted to a cluster of {} nodes", reply.nodes)))
    })?;
    brokered::run(run, request, &join_data, api_restart)
}

/// The temporary section that a join adds to root's SSH configuration.
struct Section<'a> {
    node: &'a Node,
}

impl<'a> Section<'a> {
    /// Inserts the section at the top of the file, because `ssh` uses the first value that it finds (ssh_config(5)).
    fn write(node: &'a Node, peer: IpAddr, options: &[String]) -> anyhow::Result<Self> {
        remove_config_section(node)?;
        let existing = node.read(CONFIG)?;
        let mut text = format!("{BEGIN}\nHost {peer}\n");
        for option in options {
            text.extend([option.as_str(), "\n"]);
        }
        // The existing content must continue to apply to all hosts.
        text.extend(["Host *\n", END, "\n", existing.as_deref().unwrap_or_default()]);
        node.create_private_dir("/root/.ssh")?;
        rewrite(node, &text)?;
        Ok(Self { node })
    }

    fn remove(self) -> anyhow::Result<()> {
        remove_config_section(self.node)
    }
}

impl Drop for Section<'_> {
    fn drop(&mut self) {
        // `remove` reports errors on the normal path. On any other path, something else has already failed.
        let _ = remove_config_section(self.node);
    }
}

/// Removes the key files that a killed process left behind.
pub(super) fn remove_key_files(node: &Node) -> anyhow::Result<()> {
    let names = node.list(paths::RUNTIME_DIR)?;
    // This includes temporary files that were not yet renamed.
    let is_key = |name: &str| name.starts_with("ssh-") || name.starts_with("token-");
    for name in names.iter().filter(|name| is_key(name.trim_start_matches('.'))) {
        node.remove(&format!("{}/{name}", paths::RUNTIME_DIR))?;
    }
    Ok(())
}

/// Removes the temporary section from root's SSH configuration, if it is present.
pub(super) fn remove_config_section(node: &Node) -> anyhow::Result<()> {
    let text = node.read(CONFIG)?.unwrap_or_default();
    let Some((head, rest)) = text.split_once(&format!("{BEGIN}\n")) else { return Ok(()) };
    let tail = rest.split_once(&format!("{END}\n")).map_or("", |(_, tail)| tail);
    match format!("{head}{tail}") {
        text if text.is_empty() => node.remove(CONFIG).map(drop),
        text => rewrite(node, &text),
    }
}

/// Writes root's SSH configuration and preserves its mode.
fn rewrite(node: &Node, text: &str) -> anyhow::Result<()> {
    let mode = node.files().metadata(CONFIG).map(|meta| meta.mode & 0o777).ok();
    node.write(CONFIG, text.as_bytes(), FileMode::Private)?;
    if let Some(mode) = mode {
        node.files().set_mode(CONFIG, mode).with_context(|| format!("cannot set the mode of {CONFIG:?}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use fake::Fake;

    use super::*;

    #[test]
    fn section_is_inserted_first_and_its_removal_restores_the_file() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        fake.write(CONFIG, "Ciphers aes128-ctr\n");
        std::fs::set_permissions(fake.path(CONFIG), std::fs::Permissions::from_mode(0o640)).unwrap();
        let peer = "10.88.0.11".parse().unwrap();
        let section = Section::write(&node, peer, &["IdentityFile=/run/x".to_owned()]).unwrap();
        let text = node.read(CONFIG).unwrap().unwrap();
        let expected =
            format!("{BEGIN}\nHost 10.88.0.11\nIdentityFile=/run/x\nHost *\n{END}\nCiphers aes128-ctr\n");
        assert_eq!(text, expected);
        // If the process is killed here, the next run replaces the section instead of adding a second one.
        std::mem::forget(section);
        let section = Section::write(&node, peer, &["IdentityFile=/run/x".to_owned()]).unwrap();
        assert_eq!(node.read(CONFIG).unwrap().unwrap(), expected);
        section.remove().unwrap();
        assert_eq!(node.read(CONFIG).unwrap().unwrap(), "Ciphers aes128-ctr\n");
        assert_eq!(std::fs::metadata(fake.path(CONFIG)).unwrap().permissions().mode() & 0o777, 0o640);
    }

    #[test]
    fn config_file_is_removed_if_it_did_not_exist_before() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        let node = fake.node();
        let peer = "10.88.0.11".parse().unwrap();
        Section::write(&node, peer, &[]).unwrap().remove().unwrap();
        assert!(!node.exists(CONFIG));
    }

    #[test]
    fn key_files_left_by_a_killed_process_are_removed() {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        for name in ["token-7.key", "ssh-7.hosts", ".token-7.key.sddc.7", "operation.lock"] {
            fake.write(&format!("{}/{name}", paths::RUNTIME_DIR), "");
        }
        remove_key_files(&fake.node()).unwrap();
        assert_eq!(fake.node().list(paths::RUNTIME_DIR).unwrap(), ["operation.lock"]);
    }
}
