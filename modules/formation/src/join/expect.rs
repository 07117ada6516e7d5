//! Answers the prompts of `pvecm add` on a terminal, as an administrator would.
//!
//! It types the password when prompted, confirms the fingerprint only if it matches the pinned one, and answers no
//! other prompt. It performs no I/O: it takes the terminal output and returns what to type.

use std::sync::LazyLock;

use anyhow::bail;
use host::PromptAction;
use host::https::Fingerprint;
use regex::Regex;
use secrecy::{ExposeSecret, SecretString};

/// A prompt is always at the end of the output (`PVE::PTY`, `PVE::APIClient::LWP`).
static PASSWORD: LazyLock<Regex> = LazyLock::new(|| pattern(r"\(root\) password for '([^']*)': $"));
static YES_OR_NO: LazyLock<Regex> = LazyLock::new(|| pattern(r"\(yes/no\)\? $"));
/// Captures the last fingerprint in the output, without the full stop that follows it.
static FINGERPRINT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?s)^.*key fingerprint is ([^\n]*?)[.\s]*(?:\n|$)"));
/// Output that has no trailing newline but is not a prompt (`PVE::Cluster::Setup`).
const NOT_PROMPTS: [&str; 1] = ["waiting for quorum..."];

/// Answers the prompts of one interactive `pvecm add`.
pub struct PromptResponder<'a> {
    peer: &'a str,
    pin: Fingerprint,
    password: &'a SecretString,
    has_typed_password: bool,
    /// The reason why the session was aborted.
    abort_reason: Option<String>,
}

impl<'a> PromptResponder<'a> {
    /// Creates a responder for a join through `peer`.
    pub fn new(peer: &'a str, pin: Fingerprint, password: &'a SecretString) -> Self {
        Self { peer, pin, password, has_typed_password: false, abort_reason: None }
    }

    /// Decides how to respond to the output since the last answer.
    pub fn respond(&mut self, output: &str, is_silent: bool) -> PromptAction {
        let last_line = output.rsplit('\n').next().unwrap_or_default();
        let asks_for_password = PASSWORD.captures(last_line).is_some_and(|prompt| &prompt[1] == self.peer);
        if asks_for_password && !self.has_typed_password {
            self.has_typed_password = true;
            return PromptAction::Answer(self.password.expose_secret().into());
        }
        if YES_OR_NO.is_match(last_line) {
            return match self.verify_fingerprint(output) {
                Ok(()) => PromptAction::Answer("yes".into()),
                Err(error) => self.abort(format!("{error:#}")),
            };
        }
        let is_prompt =
            last_line.ends_with(": ") || last_line.ends_with("? ") || !last_line.trim().is_empty();
        if is_silent && is_prompt && !NOT_PROMPTS.contains(&last_line.trim()) {
            let prompt_text = last_line.trim().to_owned();
            return self.abort(format!("pvecm add shows an unexpected prompt: {prompt_text:?}"));
        }
        PromptAction::Wait
    }

    /// Returns the reason why the session was aborted, if it was.
    pub fn abort_reason(&self) -> Option<&str> {
        self.abort_reason.as_deref()
    }

    fn verify_fingerprint(&self, output: &str) -> anyhow::Result<()> {
        let Some(captures) = FINGERPRINT.captures(output) else {
            bail!("pvecm add asks for confirmation without showing a fingerprint");
        };
        match captures[1].parse::<Fingerprint>() {
            Ok(fingerprint) if fingerprint == self.pin => Ok(()),
            Ok(fingerprint) => bail!(
                "{} presented certificate {fingerprint}, not the expected {}: the password was not sent to it",
                self.peer,
                self.pin
            ),
            Err(error) => bail!("pvecm add shows an invalid fingerprint: {error}"),
        }
    }

    fn abort(&mut self, reason: String) -> PromptAction {
        self.abort_reason = Some(reason);
        PromptAction::Kill
    }
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is a valid regular expression")
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE_FINGERPRINT: &str = "Establishing API connection with host '10.88.0.11'\nThe authenticity of host '10.88.0.11' can't be \
                         established.\nX509 SHA256 key fingerprint is ";
    const AFTER_FINGERPRINT: &str = ".\nAre you sure you want to continue connecting (yes/no)? ";

    fn typed_text(action: &PromptAction) -> Option<&str> {
        match action {
            PromptAction::Answer(text) => Some(text.expose_secret()),
            _ => None,
        }
    }

    #[test]
    fn pvecm_add_prompts_are_answered_in_order() {
        let (pin, password) = (Fingerprint([7; 32]), SecretString::from("geheim"));
        let mut responder = PromptResponder::new("10.88.0.11", pin, &password);
        assert!(matches!(responder.respond("", true), PromptAction::Wait));
        let prompt = "Please enter superuser (root) password for '10.88.0.11': ";
        assert_eq!(typed_text(&responder.respond(prompt, false)), Some("geheim"));
        assert!(matches!(responder.respond("******\n", false), PromptAction::Wait));
        assert_eq!(
            typed_text(
                &responder.respond(&format!("******\n{BEFORE_FINGERPRINT}{pin}{AFTER_FINGERPRINT}"), false)
            ),
            Some("yes")
        );
        assert!(matches!(
            responder.respond("Login succeeded.\nwaiting for quorum...", true),
            PromptAction::Wait
        ));
        // A second prompt means that the password was rejected, so typing it again is pointless.
        assert!(matches!(responder.respond(prompt, true), PromptAction::Kill));
    }

    #[test]
    fn wrong_fingerprint_or_unexpected_prompt_aborts_the_session() {
        let (pin, password) = (Fingerprint([7; 32]), SecretString::from("geheim"));
        for (output, reason) in [
            (
                format!("{BEFORE_FINGERPRINT}{}{AFTER_FINGERPRINT}", Fingerprint([8; 32])),
                "not the expected 07:07",
            ),
            (format!("{BEFORE_FINGERPRINT}nonsense{AFTER_FINGERPRINT}"), "an invalid fingerprint"),
            ("Really (yes/no)? ".to_owned(), "without showing a fingerprint"),
            ("Enter OTP code for user root@pam: ".to_owned(), "unexpected prompt: \"Enter OTP code"),
            ("Please enter superuser (root) password for '10.66.6.6': ".to_owned(), "10.66.6.6"),
        ] {
            let mut responder = PromptResponder::new("10.88.0.11", pin, &password);
            assert!(matches!(responder.respond(&output, true), PromptAction::Kill), "{output}");
            assert!(responder.abort_reason().unwrap().contains(reason), "{:?}", responder.abort_reason());
        }
    }
}
