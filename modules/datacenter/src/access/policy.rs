//! The API token policy in `datacenter.cfg`, which Proxmox VE enforces since 9.3 (PVE/AccessControl.pm,
//! `assert_token_policy`). This module performs no I/O.

use formats::pmxcfs::{datacenter_property, is_datacenter_property_on};
use formats::user_config::Token;

const SETTING: &str = "token-policy";
/// The lifetime in seconds of a token that must expire, if the policy sets no maximum.
const DEFAULT_LIFETIME: u64 = 365 * 24 * 3600;

/// The restrictions on API tokens. The default has none.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TokenPolicy {
    /// The lifetime of a new secret in seconds, if tokens must expire.
    lifetime: Option<u64>,
    /// Whether a token must have privilege separation.
    pub(super) requires_separate_privileges: bool,
    /// Whether a token keeps its expiry date even if it gets a new secret.
    forbids_extension: bool,
}

impl TokenPolicy {
    /// Parses the content of `datacenter.cfg`.
    pub(super) fn parse(text: &str) -> Self {
        let is_on = |property| is_datacenter_property_on(text, SETTING, property);
        let maximum = datacenter_property(text, SETTING, "max-lifetime").and_then(|text| text.parse().ok());
        Self {
            lifetime: maximum
                .filter(|seconds| *seconds > 0)
                .or(is_on("require-expiry").then_some(DEFAULT_LIFETIME)),
            requires_separate_privileges: is_on("require-privilege-separation"),
            forbids_extension: is_on("disallow-expiry-extension") && !is_on("allow-extension-on-regenerate"),
        }
    }

    /// Returns the settings of a token that gets a new secret at the Unix time `now`. Privilege separation is never
    /// turned off, because that could give the token more permissions.
    pub(super) fn settings(self, existing: Option<Token>, now: u64) -> Token {
        let limits =
            [self.lifetime.map(|lifetime| now.saturating_add(lifetime)), self.fixed_expiry(existing)];
        Token {
            expires: limits.into_iter().flatten().min(),
            has_separate_privileges: self.requires_separate_privileges
                || existing.is_some_and(|token| token.has_separate_privileges),
        }
    }

    /// Returns the expiry date of a token if a rotation cannot extend it.
    pub(super) fn fixed_expiry(self, existing: Option<Token>) -> Option<u64> {
        existing?.expires.filter(|_| self.forbids_extension)
    }
}
