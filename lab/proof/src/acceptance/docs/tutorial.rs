//! Runs the tutorial as written in its Markdown page: saves each file, runs each command, and compares the output with
//! what the page shows. This file provides the tutorial's prerequisites, but contains none of its steps.

use std::fs;

use anyhow::{Context, Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::ScenarioContext;
use crate::acceptance::docs::documented::Reader;
use crate::acceptance::docs::documented::TUTORIAL;
use crate::acceptance::ha::INSTALL_SENDMAIL_STUB;
use crate::acceptance::preparation::recommended_commands::NODE_PACKAGES;
use crate::lab::LINKS;
use crate::page;
use xtask::report::Browser;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "tutorial",
    description: "each command of the tutorial prints what the page shows",
    // Delays are enabled because the output on the page assumes that nodes are as slow as real ones.
    run: |ctx| follow(&ctx.with_disks(1)?.with_delays()?),
}];

/// If this environment variable is set, the pages and the screenshot are rewritten instead of compared.
const REWRITE: &str = "SDDC_PVE_REWRITE";
/// The markers between which the README repeats the end of the `site` output. That excerpt starts with `SUMMARY`.
const README_MARKERS: [&str; 2] = ["<!-- tutorial:begin -->\n```text\n", "```\n<!-- tutorial:end -->"];
const SUMMARY: &str = "The cluster prod is healthy";

/// The purpose of a fenced code block in the tutorial, or on a page that follows its conventions.
#[derive(Debug, PartialEq)]
pub(crate) enum Block<'p> {
    /// An `ini` or `yaml` file to save. Its first line is a comment with its path.
    File { path: &'p str, text: &'p str },
    /// An `sh` block with one command per line.
    Commands(&'p str),
    /// A `text` block with the output of the last command. After `<!-- from: WORDS -->`, it shows only the message that
    /// starts with those words.
    Output { from: Option<&'p str> },
    /// Any other block, which is ignored.
    Other,
}

impl<'p> Block<'p> {
    pub(crate) fn parse(prose: &'p str, fenced: &'p str) -> Result<Block<'p>> {
        let (language, text) = fenced.split_once('\n').context("a fenced block has only one line")?;
        Ok(match language {
            "ini" | "yaml" => {
                let path = text.lines().next().and_then(|line| line.strip_prefix("# "));
                Block::File {
                    path: path
                        .with_context(|| format!("a file block does not start with its path: {text}"))?,
                    text,
                }
            }
            "sh" => Block::Commands(text),
            "text" => {
                let marker = prose.lines().last().and_then(|line| line.strip_prefix("<!-- from: "));
                Block::Output { from: marker.and_then(|marker| marker.strip_suffix(" -->")) }
            }
            _ => Block::Other,
        })
    }
}

fn follow(ctx: &ScenarioContext<'_>) -> Result<()> {
    let reader = prepare_reader(ctx)?;
    let directory = reader.user.home().join("cluster");
    fs::create_dir(&directory)?;
    let substitutions = substitutions();
    let to_lab_values =
        |text: &str| substitutions.iter().fold(text.to_owned(), |text, (page, lab)| text.replace(page, lab));
    let to_page_values =
        |text: String| substitutions.iter().fold(text, |text, (page, lab)| text.replace(lab, page));

    let mut parts: Vec<String> =
        fs::read_to_string(ctx.project.path(TUTORIAL))?.split("```").map(str::to_owned).collect();
    let (mut output, mut log) = (String::new(), String::new());
    for index in (1..parts.len()).step_by(2) {
        match Block::parse(&parts[index - 1], &parts[index])? {
            Block::File { path, text } => fs::write(directory.join(path), to_lab_values(text))?,
            Block::Commands(lines) => {
                for line in lines.lines() {
                    println!("  {line}");
                    output = to_page_values(reader.user.run_in(&directory, &to_lab_values(line))?);
                    log += &format!("$ {line}\n{output}\n");
                    fs::write(ctx.dir().join("terminal.log"), &log)?;
                    let is_rerun = line.ends_with(" site.yml");
                    ensure!(!(is_rerun && output.contains("\nchanged: [")), "{line} made changes");
                }
            }
            Block::Output { from } => parts[index] = format!("text\n{}", excerpt(&output, from)?),
            Block::Other => {}
        }
    }
    ctx.await_healthy(&reader.nodes)?;
    ctx.sh(reader.host, "test -s /root/mail && test -s /root/hook")
        .context("a test notification is missing")?;
    let report = ctx.dir().join("report.html");
    fs::write(&report, to_page_values(fs::read_to_string(directory.join("prod-report.html"))?))?;

    let readme = fs::read_to_string(ctx.project.path("README.md"))?;
    let readme = page::insert(&readme, README_MARKERS, &excerpt(&log, Some(SUMMARY))?)?;
    let pages = [(TUTORIAL, parts.join("```")), ("README.md", readme)];
    if std::env::var_os(REWRITE).is_some() {
        pages.iter().try_for_each(|(name, text)| fs::write(ctx.project.path(name), text))?;
        let browser = Browser::at(ctx.project, ctx.dir().join("browser"))?;
        return browser.screenshot_top(&report, &ctx.project.path("docs/report.png"));
    }
    for (name, text) in pages {
        let stored = fs::read_to_string(ctx.project.path(name))?;
        let first_difference = stored.lines().zip(text.lines()).find(|(shown, actual)| shown != actual);
        ensure!(
            stored == text,
            "{name} differs from the actual output at {first_difference:?}: set {REWRITE}=1 to rewrite the page"
        );
    }
    Ok(())
}

/// Sets up a simulated reader with the prerequisites that the page lists.
fn prepare_reader<'s, 'a>(ctx: &'s ScenarioContext<'a>) -> Result<Reader<'s, 'a>> {
    let reader = Reader::new(ctx, 3)?;
    // ssh reads its configuration from the account's home directory and ignores HOME.
    reader.write_file("bin/ssh", "#!/bin/sh\nexec /usr/bin/ssh -F \"$HOME/ssh_config\" \"$@\"\n")?;
    reader.user.run("chmod +x bin/ssh")?;
    ctx.lab.provide_packages(&reader.nodes, &NODE_PACKAGES)?;
    reader.nodes.iter().try_for_each(|node| ctx.sh(*node, INSTALL_SENDMAIL_STUB).map(drop))?;
    reader.provide_mail_server()?;
    Ok(reader)
}

/// Returns the networks and servers used on the page, each paired with its counterpart in this lab.
fn substitutions() -> [(&'static str, String); 4] {
    let [first, second] = LINKS.map(|link| link.subnet().replace("0/24", ""));
    [
        ("10.88.0.", first),
        ("10.89.0.", second),
        ("mail.example.org:25", "127.0.0.1:25".to_owned()),
        ("https://chat.example.org", "http://127.0.0.1:8025".to_owned()),
    ]
}

/// Returns the whole output or, if `from` is given, the message from the line that contains it up to the next blank
/// line or Ansible status line.
fn excerpt(output: &str, from: Option<&str>) -> Result<String> {
    let Some(from) = from else { return Ok(format!("{}\n", output.trim_end())) };
    let ends_message =
        |line: &str| line.is_empty() || line.starts_with("ok: [") || line.starts_with("changed: [");
    let lines = output.lines().skip_while(|line| !line.contains(from)).take_while(|line| !ends_message(line));
    let message: String = lines.map(|line| format!("{}\n", line.trim_end())).collect();
    ensure!(!message.is_empty(), "{from:?} was not printed");
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_is_parsed_as_a_file_commands_or_output() {
        let file = Block::File { path: "a/b.yml", text: "# a/b.yml\nc: d\n" };
        assert_eq!(Block::parse("", "yaml\n# a/b.yml\nc: d\n").unwrap(), file);
        assert!(Block::parse("", "yaml\nc: d\n").is_err());
        assert_eq!(Block::parse("", "sh\nls\n").unwrap(), Block::Commands("ls\n"));
        let output = Block::parse("So:\n<!-- from: The plan -->\n", "text\nold\n").unwrap();
        assert_eq!(output, Block::Output { from: Some("The plan") });
    }

    #[test]
    fn excerpt_omits_the_surrounding_tasks() {
        let output = "TASK [a]\nThe plan\n  pve1 joins\nok: [pve1]\n";
        assert_eq!(excerpt(output, Some("The plan")).unwrap(), "The plan\n  pve1 joins\n");
        assert!(excerpt(output, Some("healthy")).is_err());
    }
}
