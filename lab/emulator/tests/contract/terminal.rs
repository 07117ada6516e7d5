//! Runs a command on a terminal, answers its prompts as the transcript specifies, and captures the screen output.

use std::process::Command;
use std::time::Duration;

use nix::sys::wait::WaitStatus;
use rexpect::error::Error;
use rexpect::session::{PtySession, spawn_command};

use crate::transcript::Answer;

/// The key that interrupts a command when pressed with Ctrl.
const INTERRUPT: char = 'c';

/// Runs the command and returns its exit status and screen output, without the carriage return that the terminal adds
/// to each line.
pub fn run(command: Command, answers: &[Answer], timeout: Duration) -> (String, String) {
    let timeout = u64::try_from(timeout.as_millis()).ok();
    let mut session = spawn_command(command, timeout).expect("a pseudo-terminal can be opened");
    let mut screen = String::new();
    let exit = match answer_prompts(&mut session, answers, &mut screen) {
        Ok(()) => status(&session),
        Err(Error::EOF { got, .. }) => {
            screen.push_str(&got);
            status(&session)
        }
        Err(Error::Timeout { got, .. }) => {
            screen.push_str(&got);
            "timed out".to_owned()
        }
        Err(error) => panic!("terminal error: {error}"),
    };
    (exit, screen.replace("\r\n", "\n"))
}

/// Answers each prompt, then reads until the last program that can write to the terminal has exited.
fn answer_prompts(session: &mut PtySession, answers: &[Answer], screen: &mut String) -> Result<(), Error> {
    for answer in answers {
        let (before, prompt) = session.exp_regex(&answer.prompt)?;
        screen.push_str(&before);
        screen.push_str(&prompt);
        match &answer.input {
            Some(input) => session.send_line(input).map(drop)?,
            None => session.send_control(INTERRUPT)?,
        }
    }
    screen.push_str(&session.exp_eof()?);
    Ok(())
}

fn status(session: &PtySession) -> String {
    match session.process().wait().expect("the command exits") {
        WaitStatus::Exited(_, code) => code.to_string(),
        _ => "signal".to_owned(),
    }
}
