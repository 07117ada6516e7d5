//! Prompts at the terminal: for a password, echoed as one asterisk per character, and for a yes-or-no answer. Without a
//! terminal, the password is read as one line from standard input.

use std::io::{self, BufRead, IsTerminal, Read};

use nix::sys::termios::{LocalFlags, SetArg, tcgetattr, tcsetattr};

use crate::api::Terminal;
use crate::tasks::Task;

/// Shows the prompt and reads a password. On failure, returns PVE's error message.
pub fn password(task: &Task, prompt: &str) -> Result<String, String> {
    let stdin = io::stdin();
    if !stdin.is_terminal() {
        let mut line = String::new();
        return match stdin.lock().read_line(&mut line) {
            Ok(count) if count > 0 => Ok(line.trim_end_matches('\n').to_owned()),
            _ => Err("EOF while reading password".to_owned()),
        };
    }
    let to_message = |errno: nix::errno::Errno| errno.to_string();
    let original = tcgetattr(&stdin).map_err(to_message)?;
    let mut raw = original.clone();
    raw.local_flags.remove(LocalFlags::ECHO | LocalFlags::ICANON | LocalFlags::ISIG);
    // Configure the terminal before showing the prompt, so that input typed as soon as the prompt appears is neither
    // lost nor echoed.
    tcsetattr(&stdin, SetArg::TCSAFLUSH, &raw).map_err(to_message)?;
    task.print(prompt);
    let result = read_masked(task);
    tcsetattr(&stdin, SetArg::TCSADRAIN, &original).map_err(to_message)?;
    if result.is_ok() {
        // Real PVE prints its own carriage return, and the terminal then adds another.
        task.print("\r\n");
    }
    result
}

fn read_masked(task: &Task) -> Result<String, String> {
    let mut entered = Vec::new();
    for byte in io::stdin().lock().bytes().map_while(Result::ok) {
        match byte {
            b'\n' | b'\r' => return String::from_utf8(entered).map_err(|error| error.to_string()),
            3 => return Err("password input aborted".to_owned()),
            8 | 127 => {
                if entered.pop().is_some() {
                    task.print("\u{8} \u{8}");
                }
            }
            other => {
                entered.push(other);
                task.print("*");
            }
        }
    }
    Err("EOF while reading password".to_owned())
}

/// Reads answers to prompts from standard input.
pub struct Stdin;

impl Terminal for Stdin {
    fn prompt(&self, _: &str) -> Option<String> {
        let mut line = String::new();
        let count = io::stdin().lock().read_line(&mut line).ok()?;
        (count > 0).then_some(line)
    }
}
