//! Handles the commands that a single `pvecm add --use_ssh` runs on a member over SSH (`PVE/CLI/pvecm.pm`): a login
//! test, the version query, the admission of its node, and the download of two files.
//!
//! The key permits these commands and no others, for one node, and only while that node is not a member. The admission
//! uses this crate's implementation, because `pvecm addnode --force` would overwrite an existing node of the same name.

use std::net::IpAddr;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::{AUTHKEY, SHARED_CONF};
use host::{Cmd, Node};

use crate::admission::NewNode;
use crate::credential::registry::{self, TokenState};

/// The environment variable in which sshd passes the client's command when a key has a forced command (sshd(8)).
const ORIGINAL_COMMAND: &str = "SSH_ORIGINAL_COMMAND";
/// The SSH command that the joining node sends when it passes its own request, rather than one from pvecm, on standard
/// input.
const REQUEST_COMMAND: &str = "join";
/// Timeout for the commands that are run here. It is far longer than a version query takes.
const TOOL_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// How a command from pvecm is answered.
pub enum Response {
    /// The command has been handled, and this is its output.
    Output(String),
    /// This command replaces the current process and inherits its standard input and output.
    Exec(Cmd),
}

/// A command that pvecm is allowed to run on the member.
#[derive(Debug, PartialEq, Eq)]
enum PvecmCommand {
    LoginTest,
    Version,
    Admission(NewNode),
    DownloadFiles(String),
}

/// Handles a command that was authenticated with a key for pvecm. Returns `None` for a request from the joining node
/// itself, and for any other kind of key.
pub fn serve(node: &Node, id: &str) -> Option<anyhow::Result<Response>> {
    let command = node.env_var(ORIGINAL_COMMAND).filter(|command| command != REQUEST_COMMAND)?;
    match registry::find(node, id) {
        Ok(Some(token)) if token.for_pvecm => Some(serve_command(node, id, &command)),
        _ => None,
    }
}

fn serve_command(node: &Node, id: &str, command: &str) -> anyhow::Result<Response> {
    let token = super::find_token(node, id)?;
    super::ensure_not_expired(node, &token)?;
    let bound_node = token.node.as_deref().context("the key is not bound to a node")?;
    match parse_command(command)? {
        PvecmCommand::LoginTest => Ok(Response::Output(String::new())),
        PvecmCommand::Version => {
            Ok(Response::Output(node.run_ok(&Cmd::new("pvecm", ["apiver"], TOOL_TIMEOUT))?.stdout))
        }
        PvecmCommand::Admission(new_node) => {
            ensure!(
                new_node.name.eq_ignore_ascii_case(bound_node),
                "this key is for node {bound_node:?}, not {:?}",
                new_node.name
            );
            let spender = Some((&token, token.public_key.as_str()));
            super::admit(node, &token.cluster_name, new_node, &token.public_key, spender)?;
            Ok(Response::Output(String::new()))
        }
        PvecmCommand::DownloadFiles(flags) => {
            ensure!(
                matches!(registry::state(node, id)?, TokenState::Spent(_)),
                "node {bound_node:?} was not admitted with this key"
            );
            let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
            let membership = observe::membership_state::MembershipState::query(node, &conf)?;
            ensure!(conf.node(bound_node).is_some(), "node {bound_node:?} is not in the cluster's node list");
            ensure!(!membership.online.contains(bound_node), "node {bound_node:?} is already a member");
            let args = ["--server", "--sender", &flags, ".", AUTHKEY, SHARED_CONF];
            Ok(Response::Exec(Cmd::new("rsync", args, TOOL_TIMEOUT)))
        }
    }
}

/// Parses a command line argument by argument, and rejects anything unknown.
fn parse_command(command: &str) -> anyhow::Result<PvecmCommand> {
    let args: Vec<&str> = command.split(' ').collect();
    match args.as_slice() {
        // ssh-copy-id tests whether it can log in.
        ["exit"] => Ok(PvecmCommand::LoginTest),
        ["pvecm", "apiver"] => Ok(PvecmCommand::Version),
        ["pvecm", "addnode", name, options @ ..] => {
            Ok(PvecmCommand::Admission(parse_addnode(name, options)?))
        }
        ["rsync", "--server", "--sender", flags, ".", AUTHKEY, SHARED_CONF] if are_allowed_flags(flags) => {
            Ok(PvecmCommand::DownloadFiles((*flags).to_owned()))
        }
        _ => bail!(
            "this key is only valid for a single \"pvecm add --use_ssh\": the command {command:?} is not allowed"
        ),
    }
}

/// Returns whether rsync's flags have the form of `-logpqe.LsfxCIvu`: the file attributes to preserve, followed by
/// protocol capabilities (rsync: `options.c`).
fn are_allowed_flags(flags: &str) -> bool {
    let Some((preserved, protocol)) = flags.strip_prefix('-').and_then(|rest| rest.split_once("e.")) else {
        return false;
    };
    preserved.bytes().all(|letter| b"lpgoq".contains(&letter))
        && protocol.bytes().all(|letter| letter.is_ascii_alphanumeric() || letter == b'.')
}

fn parse_addnode(name: &str, options: &[&str]) -> anyhow::Result<NewNode> {
    let mut new_node = NewNode { name: name.to_owned(), ..NewNode::default() };
    let mut fallback_address = None;
    let parse_number = |value: &str| -> anyhow::Result<u32> {
        value.parse().with_context(|| format!("{value:?} is not a number"))
    };
    let parse_address = |value: &str| -> anyhow::Result<String> {
        let address = value.split(',').next().unwrap_or_default();
        let address = address.trim_prefix("address=");
        let address: IpAddr = address.parse().with_context(|| format!("{value:?} is not an IP address"))?;
        Ok(address.to_string())
    };
    for pair in options.chunks(2) {
        let [option, value] = pair else { bail!("option {:?} has no value", pair[0]) };
        match *option {
            // These options are ignored, because this admission never overwrites an existing node.
            "--force" | "--apiversion" => {}
            "--nodeid" => new_node.nodeid = Some(parse_number(value)?),
            "--votes" => new_node.votes = Some(parse_number(value)?),
            "--new_node_ip" => fallback_address = Some(parse_address(value)?),
            other => {
                let link = other.strip_prefix("--link").and_then(|number| number.parse().ok());
                let link = link.with_context(|| format!("option {other:?} is not allowed"))?;
                new_node.links.insert(link, parse_address(value)?);
            }
        }
    }
    if new_node.links.is_empty() {
        new_node.links.extend(fallback_address.map(|address| (0, address)));
    }
    Ok(new_node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_of_pvecm_add_are_parsed() {
        // These are the commands as sent by OpenSSH's ssh-copy-id, PVE 9.1 and rsync 3.4.
        assert_eq!(parse_command("exit").unwrap(), PvecmCommand::LoginTest);
        assert_eq!(parse_command("pvecm apiver").unwrap(), PvecmCommand::Version);
        let line = "pvecm addnode pve2 --force 1 --nodeid 7 --votes 2 --link1 10.89.0.12 --link0 10.88.0.12,priority=20";
        let expected = NewNode {
            name: "pve2".into(),
            links: [(0, "10.88.0.12".into()), (1, "10.89.0.12".into())].into(),
            nodeid: Some(7),
            votes: Some(2),
        };
        assert_eq!(parse_command(line).unwrap(), PvecmCommand::Admission(expected));
        let PvecmCommand::Admission(new_node) =
            parse_command("pvecm addnode pve2 --force 1 --new_node_ip 10.88.0.12").unwrap()
        else {
            panic!()
        };
        assert_eq!(new_node.links[&0], "10.88.0.12");
        let line = "rsync --server --sender -logpqe.LsfxCIvu . /etc/corosync/authkey /etc/pve/corosync.conf";
        assert_eq!(parse_command(line).unwrap(), PvecmCommand::DownloadFiles("-logpqe.LsfxCIvu".into()));
    }

    #[test]
    fn all_other_commands_are_rejected() {
        let files = "/etc/corosync/authkey /etc/pve/corosync.conf";
        for line in [
            "",
            "sh",
            "exit; id",
            "pvecm",
            "pvecm delnode pve1",
            "pvecm apiver; id",
            "pvecm addnode pve2 --force",
            "pvecm addnode pve2 --link0 `id`",
            "pvecm addnode pve2 --link0 localhost",
            "pvecm addnode pve2 --nodeid 1;id",
            "pvecm addnode pve2 --target /etc/shadow",
            "rsync --server --sender -logpqe.LsfxCIvu . /etc/shadow",
            &format!("rsync --server -logpqe.LsfxCIvu . {files}"),
            &format!("rsync --server --sender -logpqe.LsfxCIvu --rsh=sh . {files}"),
            &format!("rsync --server --sender --remove-source-files . {files}"),
            &format!("rsync --server --sender -logpqe.;id . {files}"),
            &format!("rsync --server --sender -fe._/etc/shadow . {files}"),
            &format!("rsync --server --sender -logpqe.LsfxCIvu . {files} /etc/shadow"),
            &format!("rsync --server --sender -logpqe.LsfxCIvu .  {files}"),
        ] {
            assert!(parse_command(line).is_err(), "{line:?} was accepted");
        }
    }
}
