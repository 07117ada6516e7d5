//! The trial of root's password before the cluster is created or changed: a node that is to join by it logs in to the member's API.

use std::time::Duration;

use ansible_module::Failure;
use host::Node;
use host::https::HttpsError;
use serde::{Deserialize, Serialize};
use tools::api::{self, Peer};

use super::step::Step;

/// Ports that are still closed may drop a connection without an answer.
const CONNECT: Duration = Duration::from_secs(3);

/// What came of it.
#[derive(Clone, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Trial {
    /// There is nothing to try, or the API can't be reached before the nodes are prepared.
    #[default]
    NotMade,
    Accepted,
    Refused(String),
}

/// Tries the password where the plan says so.
pub(crate) fn try_it(node: &Node, step: &Step<'_>) -> Result<Trial, Failure> {
    let (Some(login), Some(password)) = (step.part()?.login(), &step.args.password) else {
        return Ok(Trial::NotMade);
    };
    // The check peer-ports-reachable reports that.
    if let Err(HttpsError::Unreachable { .. }) = api::served_certificate(node, login.address, CONNECT) {
        return Ok(Trial::NotMade);
    }
    Ok(match Peer::login(node, login.address, login.fingerprint, password, "password") {
        Ok(_) => Trial::Accepted,
        Err(error) => {
            Trial::Refused(format!("can't log in to {} with pve_join_password: {error:#}", login.member))
        }
    })
}
