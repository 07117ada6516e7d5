//! Probes the mail program that Proxmox VE uses to notify root, for example when it fences a node. No mail is sent.

use std::time::Duration;

use host::{Cmd, Node, RunError};

/// The state of the mail program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MailState {
    /// The program responds.
    Responds,
    /// The program did not finish within the timeout.
    Hangs,
    /// No mail program is installed.
    Missing,
}

/// The programs that accept mail, each with arguments that make it send nothing. Postfix's `postdrop` creates a file in
/// the queue and removes it again if its input is empty (`src/postdrop/postdrop.c`); it hangs forever if it cannot
/// create the file. `sendmail -bp` lists the queue.
const PROBES: [(&str, &[&str]); 2] = [("postdrop", &[]), ("sendmail", &["-bp"])];

/// Checks whether a mail program is installed and responds.
pub fn probe(node: &Node, timeout: Duration) -> anyhow::Result<MailState> {
    let mut state = MailState::Missing;
    for (program, args) in PROBES {
        match node.run(&Cmd::new(program, args.iter().copied(), timeout)) {
            Ok(_) => state = MailState::Responds,
            Err(RunError::TimedOut { .. }) => return Ok(MailState::Hangs),
            Err(RunError::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(state)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn hanging_program_is_distinguished_from_a_missing_one() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let timeout = Duration::from_secs(5);
        assert_eq!(probe(&fake.node(), timeout).unwrap(), MailState::Missing);
        fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
        assert_eq!(probe(&fake.node(), timeout).unwrap(), MailState::Responds);
        fake.on(move |_, cmd| {
            let error = RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() };
            (cmd.program == "postdrop").then_some(Err(error))
        });
        assert_eq!(probe(&fake.node(), timeout).unwrap(), MailState::Hangs);
    }
}
