//! The mail program by which Proxmox VE notifies root, as of a node that it fences. Nothing is sent here.

use std::time::Duration;

use host::{Cmd, Node, RunError};

/// How the mail program is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mail {
    /// It answers.
    Answers,
    /// It was waited for in vain.
    Hangs,
    /// There is none.
    Missing,
}

/// Programs that take a mail, each with arguments by which it takes none: Postfix's `postdrop` makes a file in the queue and removes it
/// when it reads nothing (`src/postdrop/postdrop.c`), and waits without end where it can make none; `sendmail -bp` lists the queue.
const ASKED: [(&str, &[&str]); 2] = [("postdrop", &[]), ("sendmail", &["-bp"])];

/// Asks it.
pub fn ask(node: &Node, patience: Duration) -> anyhow::Result<Mail> {
    let mut found = Mail::Missing;
    for (program, args) in ASKED {
        match node.run(&Cmd::new(program, args.iter().copied(), patience)) {
            Ok(_) => found = Mail::Answers,
            Err(RunError::TimedOut { .. }) => return Ok(Mail::Hangs),
            Err(RunError::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn a_program_that_hangs_is_distinguished_from_none() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let patience = Duration::from_secs(5);
        assert_eq!(ask(&fake.node(), patience).unwrap(), Mail::Missing);
        fake.answer("sendmail -bp", 0, "Mail queue is empty\n");
        assert_eq!(ask(&fake.node(), patience).unwrap(), Mail::Answers);
        fake.on(move |_, cmd| {
            let error = RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() };
            (cmd.program == "postdrop").then_some(Err(error))
        });
        assert_eq!(ask(&fake.node(), patience).unwrap(), Mail::Hangs);
    }
}
