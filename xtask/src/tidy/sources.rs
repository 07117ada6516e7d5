//! Loads the project's text files for the rules to check.

use anyhow::Result;

use crate::command::Cmd;
use crate::project::Project;

/// A text file of the project.
pub struct Source {
    /// The path relative to the root of the checkout.
    pub path: String,
    /// The whole content of the file.
    pub text: String,
}

impl Source {
    /// Returns all lines with their line numbers.
    pub fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        self.text.lines().enumerate().map(|(index, line)| (index + 1, line))
    }

    /// Returns the numbered lines of a Rust file that are compiled into a binary, which excludes tests and comments.
    pub fn program_lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let end = if self.is_test() { 0 } else { self.inline_tests_start().unwrap_or(usize::MAX) };
        let lines = self.lines().take_while(move |(number, _)| *number < end);
        lines.map(|(number, line)| (number, strip_comment(line))).filter(|(_, line)| !line.is_empty())
    }

    /// Returns whether the file has the given extension.
    pub fn has_extension(&self, extension: &str) -> bool {
        self.path.rsplit_once('.').is_some_and(|(_, actual)| actual == extension)
    }

    fn is_test(&self) -> bool {
        let components: Vec<&str> = self.path.split('/').collect();
        let is_test =
            |component: &&str| ["tests", "tests.rs", "fake", "fake.rs", "examples"].contains(component);
        components.iter().any(is_test)
    }

    /// Returns the line on which the test module at the end of the file begins.
    fn inline_tests_start(&self) -> Option<usize> {
        let lines: Vec<&str> = self.text.lines().collect();
        let starts_test_module = |pair: &[&str]| {
            pair[0].trim() == "#[cfg(test)]"
                && pair[1].starts_with("mod ")
                && pair[1].trim_end().ends_with('{')
        };
        lines.windows(2).position(starts_test_module).map(|index| index + 1)
    }
}

/// Strips the comment from a line.
fn strip_comment(line: &str) -> &str {
    let line = line.trim();
    if line.starts_with("//") { "" } else { line.split(" // ").next().unwrap_or(line) }
}

/// Reads every text file that git tracks or does not ignore.
pub fn read(project: &Project) -> Result<Vec<Source>> {
    let list = Cmd::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard", "-z"])
        .dir(project.root())
        .read()?;
    let mut sources = Vec::new();
    for path in list.split('\0').filter(|path| !path.is_empty()) {
        // There is nothing to read for a deleted file that is still in the index, a link, or a binary fixture.
        if let Ok(text) = std::fs::read_to_string(project.path(path)) {
            sources.push(Source { path: path.to_owned(), text });
        } else if path.ends_with(".png") && project.path(path).exists() {
            // Images are listed without content, because pages link to them.
            sources.push(Source { path: path.to_owned(), text: String::new() });
        }
    }
    Ok(sources)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program_line_numbers(path: &str, text: &str) -> Vec<usize> {
        let source = Source { path: path.into(), text: text.into() };
        source.program_lines().map(|(number, _)| number).collect()
    }

    #[test]
    fn program_lines_exclude_tests_and_comments() {
        let text = "a();\n// b\nc(); // d\n#[cfg(test)]\nmod tests {\n    e();\n}\n";
        assert_eq!(program_line_numbers("modules/ceph/src/x.rs", text), [1, 3]);
        for path in
            ["modules/ceph/tests/x.rs", "modules/ceph/src/x/tests.rs", "modules/base/fake/src/machine.rs"]
        {
            assert_eq!(program_line_numbers(path, text), Vec::<usize>::new(), "{path}");
        }
    }

    #[test]
    fn declaring_a_separate_test_file_does_not_end_the_program_lines() {
        assert_eq!(
            program_line_numbers("modules/ceph/src/x.rs", "#[cfg(test)]\nmod tests;\na();\n"),
            [1, 2, 3]
        );
    }
}
