//! The single interface through which the project's tools start other programs. It prints the command that it runs, and
//! turns a failure into an error that contains the command and the end of its output.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::{self, BufRead, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Error, Result, bail};

/// Number of trailing output lines that are included in the error for a failed command.
const TAIL_LINES: usize = 20;

/// A program to run, with its arguments.
pub struct Cmd {
    command: Command,
    display_args: Vec<OsString>,
}

impl Cmd {
    /// Creates a command for a program, given as a path or as a name on `PATH`.
    pub fn new(program: impl AsRef<OsStr>) -> Cmd {
        let program = program.as_ref();
        let mut command = Command::new(program);
        command.stdin(Stdio::null());
        Cmd { command, display_args: vec![program.to_owned()] }
    }

    /// Creates a command for the cargo executable that started this process.
    pub fn cargo() -> Cmd {
        let mut cmd = Cmd::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cmd.display_args[0] = "cargo".into();
        // Cargo sets these variables for our package. The package that the child builds must not see them.
        cmd.command.env_remove("CARGO_MANIFEST_DIR").env_remove("CARGO_PKG_NAME");
        // The build script of ring watches these variables. If they were passed on, switching between this command and
        // a plain `cargo` run would recompile everything that depends on ring.
        for component in ["MAJOR", "MINOR", "PATCH", "PRE"] {
            cmd.command.env_remove(format!("CARGO_PKG_VERSION_{component}"));
        }
        // No date is compiled in, but every change to this variable would recompile all C code.
        cmd.command.env_remove("SOURCE_DATE_EPOCH");
        cmd
    }

    /// Appends an argument.
    pub fn arg(mut self, arg: impl AsRef<OsStr>) -> Cmd {
        self.display_args.push(arg.as_ref().to_owned());
        self.command.arg(arg);
        self
    }

    /// Appends several arguments.
    pub fn args<S: AsRef<OsStr>>(self, args: impl IntoIterator<Item = S>) -> Cmd {
        args.into_iter().fold(self, Cmd::arg)
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Cmd {
        self.command.env(name, value);
        self
    }

    /// Sets several environment variables.
    pub fn envs(self, variables: impl IntoIterator<Item = (&'static str, OsString)>) -> Cmd {
        variables.into_iter().fold(self, |cmd, (name, value)| cmd.env(name, value))
    }

    /// Removes an environment variable.
    pub fn env_remove(mut self, name: &str) -> Cmd {
        self.command.env_remove(name);
        self
    }

    /// Sets the working directory.
    pub fn dir(mut self, dir: impl AsRef<Path>) -> Cmd {
        self.command.current_dir(dir);
        self
    }

    /// Prints the command and runs it with its output on the terminal. Fails on a non-zero exit status.
    pub fn run(mut self) -> Result<()> {
        eprintln!("$ {self}");
        let status = self.command.status().with_context(|| format!("can't start {self}"))?;
        if !status.success() {
            bail!("{self}: {status}");
        }
        Ok(())
    }

    /// Runs the command and returns its standard output. Fails on a non-zero exit status.
    pub fn read(self) -> Result<String> {
        let command_line = self.to_string();
        let output = self.output()?;
        if !output.status.success() {
            let combined = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
            bail!("{command_line}: {}\n{}", output.status, tail(&String::from_utf8_lossy(&combined)));
        }
        String::from_utf8(output.stdout)
            .with_context(|| format!("{command_line}: the output is not valid UTF-8"))
    }

    /// Runs the command and captures its output. The caller must check the exit status.
    pub fn output(mut self) -> Result<Output> {
        self.command.output().with_context(|| format!("can't start {self}"))
    }

    /// Runs the command with standard output and standard error redirected to `file`. The caller must check the exit
    /// status.
    pub fn log(mut self, file: &std::fs::File) -> Result<std::process::ExitStatus> {
        self.command.stdout(file.try_clone()?).stderr(file.try_clone()?);
        self.command.status().with_context(|| format!("can't start {self}"))
    }

    /// Runs the command with this process's standard input, and copies its output to both standard output and `file`.
    /// The caller must check the exit status.
    pub fn tee(mut self, mut file: std::fs::File) -> Result<std::process::ExitStatus> {
        let (reader, writer) = io::pipe()?;
        self.command.stdin(Stdio::inherit()).stdout(writer.try_clone()?).stderr(writer);
        let mut child = self.command.spawn().with_context(|| format!("can't start {self}"))?;
        // The pipe stays open for as long as the command holds its other end.
        drop(self);
        for line in io::BufReader::new(reader).split(b'\n') {
            let line = String::from_utf8_lossy(&line?).into_owned();
            println!("{line}");
            writeln!(file, "{line}")?;
        }
        Ok(child.wait()?)
    }

    /// Runs the command with standard output redirected to `file`. Fails on a non-zero exit status.
    pub fn write_to(mut self, file: std::fs::File) -> Result<()> {
        self.command.stdout(file);
        self.read().map(drop)
    }

    /// Sets the text that errors show in place of the command line. Useful for very long commands.
    pub fn shown_as(mut self, description: &str) -> Cmd {
        self.display_args = description.split(' ').map(OsString::from).collect();
        self
    }

    /// Replaces the current process with the command, which inherits the terminal. Returns only if the command cannot
    /// be started.
    pub fn exec(mut self) -> Error {
        let error = self.command.stdin(Stdio::inherit()).exec();
        Error::new(error).context(format!("can't start {self}"))
    }

    /// Runs the command with its output discarded, and returns whether it started and succeeded.
    pub fn succeeds(mut self) -> bool {
        self.command.stdout(Stdio::null()).stderr(Stdio::null());
        self.command.status().is_ok_and(|status| status.success())
    }
}

impl fmt::Display for Cmd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, arg) in self.display_args.iter().enumerate() {
            let arg = arg.to_string_lossy();
            let separator = if index == 0 { "" } else { " " };
            if arg.is_empty() || arg.contains([' ', '\'', '"', '*', '\n']) {
                write!(f, "{separator}'{}'", arg.replace('\'', "'\\''"))?;
            } else {
                write!(f, "{separator}{arg}")?;
            }
        }
        Ok(())
    }
}

/// Returns the last lines of `output`.
pub fn tail(output: &str) -> String {
    let lines: Vec<&str> = output.trim_end().lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_a_failed_command_shows_the_command_and_the_end_of_its_output() {
        let error = Cmd::new("sh").args(["-c", "echo lost >&2; exit 3"]).read().unwrap_err().to_string();
        assert_eq!(error, "sh -c 'echo lost >&2; exit 3': exit status: 3\nlost");
    }

    #[test]
    fn the_error_for_a_missing_program_shows_the_command() {
        let error = Cmd::new("no-such-program").arg("x").read().unwrap_err().to_string();
        assert_eq!(error, "can't start no-such-program x");
    }
}
