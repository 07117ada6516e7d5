//! Tests the root password before the cluster is created or changed. A node that will join with the password logs in to
//! the member's API.

use std::time::Duration;

use host::Node;
use host::https::HttpsError;
use serde::{Deserialize, Serialize};
use tools::api::{self, Peer};

use super::fields::Failure;
use super::step::Step;

/// Timeout for connecting to the member's API. Ports that are still closed may drop the connection without a response.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of the password test.
#[derive(Clone, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PasswordTest {
    /// The test was skipped, because there is no password or the API is unreachable until the nodes are prepared.
    #[default]
    NotMade,
    Accepted,
    Refused(String),
}

/// Tests the password if the plan requires it for this host.
pub(crate) fn test_login(node: &Node, step: &Step<'_>) -> Result<PasswordTest, Failure> {
    let (Some(login), Some(password)) = (step.host_plan()?.login(), &step.args.password) else {
        return Ok(PasswordTest::NotMade);
    };
    // An unreachable API is reported by the peer-ports-reachable check.
    if let Err(HttpsError::Unreachable { .. }) = api::served_certificate(node, login.address, CONNECT_TIMEOUT)
    {
        return Ok(PasswordTest::NotMade);
    }
    Ok(match Peer::login(node, login.address, login.fingerprint, password, "password") {
        Ok(_) => PasswordTest::Accepted,
        Err(error) => PasswordTest::Refused(format!(
            "cannot log in to {} with pve_join_password: {error:#}",
            login.member
        )),
    })
}
