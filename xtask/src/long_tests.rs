//! Reads and updates `xtask/long-tests.txt`, which lists the tests that CI does not run, with their areas, durations
//! and most recent passing runs.

use std::fmt;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::command::Cmd;
use crate::project::Project;

/// The file, relative to the root of the checkout.
pub const FILE: &str = "xtask/long-tests.txt";

/// The version of the project that is being tested.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LongTest {
    /// A layer or a scenario.
    pub name: String,
    /// The area that the test is listed under.
    pub area: String,
    /// The preceding test, if this test may reuse its nodes.
    pub predecessor: Option<String>,
    /// The duration of the last passing run, or an estimate.
    pub seconds: u64,
    /// The last time that the test passed on the first attempt.
    pub last_pass: Option<Pass>,
    /// The result of the most recent run, if that was not a pass.
    pub problem: Option<Problem>,
}

/// When a test passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pass {
    /// The version of the project.
    pub version: String,
    /// The date, as `YYYY-MM-DD`.
    pub date: String,
}

impl Pass {
    /// Returns a pass of this version, today.
    pub fn today() -> Result<Self> {
        let date = Cmd::new("date").args(["--utc", "+%F"]).read()?.trim().to_owned();
        Ok(Self { version: VERSION.to_owned(), date })
    }
}

/// A result that does not count as a pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// The test failed.
    Failed,
    /// The test failed, but passed when it was retried.
    Flaky,
}

impl LongTest {
    /// Records that the test has passed on the first attempt.
    pub fn record_pass(&mut self, pass: Pass, duration: Duration) {
        self.seconds = duration.as_secs().max(1);
        self.last_pass = Some(pass);
        self.problem = None;
    }

    /// Returns whether the most recent run passed with this version. A release requires this of every test.
    pub fn is_current(&self, version: &str) -> bool {
        self.problem.is_none() && self.last_pass.as_ref().is_some_and(|pass| pass.version == version)
    }

    /// Returns a sort key that puts the stalest test first: tests without a valid pass, then older versions, then older
    /// dates.
    pub fn freshness(&self, version: &str) -> Option<(bool, String)> {
        let pass = self.last_pass.as_ref().filter(|_| self.problem.is_none())?;
        Some((pass.version == version, pass.date.clone()))
    }
}

/// Formats the test as its line in the file.
impl fmt::Display for LongTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("{}{}", if self.predecessor.is_some() { "+ " } else { "" }, self.name);
        write!(f, "{name:<28} {:>5}  ", self.seconds)?;
        match &self.last_pass {
            Some(Pass { version, date }) => write!(f, "{version}  {date}")?,
            None => f.write_str("never")?,
        }
        match self.problem {
            Some(Problem::Failed) => f.write_str("  failed"),
            Some(Problem::Flaky) => f.write_str("  flaky"),
            None => Ok(()),
        }
    }
}

/// Reads all long tests, in file order.
pub fn read(project: &Project) -> Result<Vec<LongTest>> {
    let path = project.path(FILE);
    parse(&read_text(&path)?).with_context(|| path.display().to_string())
}

/// Updates the line of one test and leaves the rest of the file unchanged. The caller must serialise updates.
pub fn update(project: &Project, name: &str, change: impl FnOnce(&mut LongTest)) -> Result<()> {
    let path = project.path(FILE);
    let text = read_text(&path)?;
    let entry = parse_numbered(&text)?.into_iter().find(|(_, test)| test.name == name);
    let (index, mut test) = entry.with_context(|| format!("{FILE} does not list {name}"))?;
    change(&mut test);
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    lines[index] = test.to_string();
    let temporary = path.with_extension(std::process::id().to_string());
    fs::write(&temporary, lines.join("\n") + "\n")
        .and_then(|()| fs::rename(&temporary, &path))
        .with_context(|| format!("can't write {}", path.display()))
}

/// Parses the text of the file.
pub fn parse(text: &str) -> Result<Vec<LongTest>> {
    Ok(parse_numbered(text)?.into_iter().map(|(_, test)| test).collect())
}

fn read_text(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("can't read {}", path.display()))
}

/// Parses the file, and returns each test with the index of its line.
fn parse_numbered(text: &str) -> Result<Vec<(usize, LongTest)>> {
    let mut tests: Vec<(usize, LongTest)> = Vec::new();
    let mut area = None;
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if let Some(name) = line.strip_circumfix('[', ']') {
            area = Some(name);
        } else if !line.is_empty() && !line.starts_with('#') {
            let test = parse_line(line, area, tests.last().map(|(_, previous)| previous))
                .with_context(|| format!("line {}", index + 1))?;
            ensure!(tests.iter().all(|(_, other)| other.name != test.name), "{} is listed twice", test.name);
            tests.push((index, test));
        }
    }
    Ok(tests)
}

fn parse_line(line: &str, area: Option<&str>, previous: Option<&LongTest>) -> Result<LongTest> {
    let area = area.context("a test is listed before the first [AREA]")?;
    let (predecessor, line) = match line.strip_prefix('+') {
        Some(rest) => {
            let previous = previous.filter(|previous| previous.area == area);
            (Some(previous.context("the first test of an area can't have `+`")?.name.clone()), rest)
        }
        None => (None, line),
    };
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (problem, fields) = match fields.split_last() {
        Some((&"failed", rest)) => (Some(Problem::Failed), rest),
        Some((&"flaky", rest)) => (Some(Problem::Flaky), rest),
        _ => (None, &fields[..]),
    };
    let (name, seconds, last_pass) = match *fields {
        [name, seconds, "never"] => (name, seconds, None),
        [name, seconds, version, date] if is_date(date) => {
            (name, seconds, Some(Pass { version: version.to_owned(), date: date.to_owned() }))
        }
        _ => bail!("expected `NAME SECONDS VERSION YYYY-MM-DD` or `NAME SECONDS never`"),
    };
    let seconds = seconds.parse().with_context(|| format!("{seconds:?} is not a number of seconds"))?;
    Ok(LongTest { name: name.to_owned(), area: area.to_owned(), predecessor, seconds, last_pass, problem })
}

fn is_date(text: &str) -> bool {
    text.split('-').map(str::len).eq([4, 2, 2]) && text.chars().all(|c| c == '-' || c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = "\
# Comment
[a]
current                         10  2.0.0  2030-01-02
+ older                         20  1.0.0  2030-01-03

[b]
broken                          30  2.0.0  2030-01-04  flaky
new                             40  never
earlier                         50  2.0.0  2030-01-01
";

    #[test]
    fn tests_are_ordered_by_missing_pass_then_version_then_date() {
        let mut tests = parse(SAMPLE).unwrap();
        tests.sort_by_key(|test| test.freshness("2.0.0"));
        let order: Vec<_> = tests.iter().map(|test| (test.name.as_str(), test.is_current("2.0.0"))).collect();
        assert_eq!(
            order,
            [("broken", false), ("new", false), ("older", false), ("earlier", true), ("current", true)]
        );
    }

    #[test]
    fn an_update_changes_one_line() {
        let dir = tempfile::tempdir().unwrap();
        let project = Project::at(dir.path().to_owned());
        fs::create_dir(project.path("xtask")).unwrap();
        fs::write(project.path(FILE), SAMPLE).unwrap();
        update(&project, "older", |test| test.problem = Some(Problem::Failed)).unwrap();
        let expected = SAMPLE.replace("2030-01-03", "2030-01-03  failed");
        assert_eq!(fs::read_to_string(project.path(FILE)).unwrap(), expected);
        assert_eq!(read(&project).unwrap()[1].predecessor.as_deref(), Some("current"));
        assert!(update(&project, "unknown", |_| ()).is_err());
    }

    #[test]
    fn an_invalid_line_is_reported() {
        for (text, expected) in [
            ("a 1 never", "line 1: a test is listed before"),
            ("[x]\na 1 never\na 2 never", "a is listed twice"),
            ("[x]\na soon never", "line 2: \"soon\" is not a number"),
            ("[x]\na 1", "line 2: expected"),
            ("[x]\na 1 never passed", "line 2: expected"),
            ("[x]\na 1 never\n[y]\n+ b 1 never", "line 4: the first test of an area"),
        ] {
            let error = format!("{:#}", parse(text).unwrap_err());
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
