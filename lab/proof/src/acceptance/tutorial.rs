//! The tutorial, followed from its own page: each file is saved, each command typed, and what the page shows is compared with what
//! was printed. Knows what the page takes for granted, and none of its steps.

use std::fs;

use anyhow::{Context, Result, ensure};

use super::Scenario;
use super::commands::NODE_PACKAGES;
use super::documented::Reader;
use super::documented::TUTORIAL;
use super::ha::MAIL;
use super::scene::Scene;
use crate::lab::LINKS;
use crate::page;
use xtask::report::Browser;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "tutorial",
    what: "each command of the tutorial prints what the page shows",
    // The page shows what is printed at the pace of real nodes.
    run: |scene| follow(&scene.with_disks(1)?.with_delays()?),
}];

/// The variable that has the pages and the picture written instead of compared.
const REWRITE: &str = "SDDC_PVE_REWRITE";
/// Where the README repeats the end of `site`, and how that begins.
const IN_README: [&str; 2] = ["<!-- tutorial:begin -->\n```text\n", "```\n<!-- tutorial:end -->"];
const SUMMARY: &str = "The cluster prod is healthy";

/// What a fenced block asks of the reader.
#[derive(Debug, PartialEq)]
enum Block<'p> {
    /// `ini` or `yaml`, whose first line is a comment with its path.
    File { path: &'p str, text: &'p str },
    /// `sh`: a command on each line.
    Commands(&'p str),
    /// `text`: what the last command printed. After `<!-- from: WORDS -->`, only the message from those words on.
    Output { from: Option<&'p str> },
    /// Anything else.
    Diagram,
}

impl<'p> Block<'p> {
    fn read(prose: &'p str, fenced: &'p str) -> Result<Block<'p>> {
        let (language, text) = fenced.split_once('\n').context("a block of one line")?;
        Ok(match language {
            "ini" | "yaml" => {
                let path = text.lines().next().and_then(|line| line.strip_prefix("# "));
                Block::File { path: path.with_context(|| format!("a file without a name: {text}"))?, text }
            }
            "sh" => Block::Commands(text),
            "text" => {
                let mark = prose.lines().last().and_then(|line| line.strip_prefix("<!-- from: "));
                Block::Output { from: mark.and_then(|mark| mark.strip_suffix(" -->")) }
            }
            _ => Block::Diagram,
        })
    }
}

fn follow(scene: &Scene<'_>) -> Result<()> {
    let reader = equipped(scene)?;
    let directory = reader.user.home().join("cluster");
    fs::create_dir(&directory)?;
    let places = places();
    let in_lab =
        |text: &str| places.iter().fold(text.to_owned(), |text, (page, lab)| text.replace(page, lab));
    let on_page = |text: String| places.iter().fold(text, |text, (page, lab)| text.replace(lab, page));

    let mut parts: Vec<String> =
        fs::read_to_string(scene.project.path(TUTORIAL))?.split("```").map(str::to_owned).collect();
    let (mut printed, mut log) = (String::new(), String::new());
    for at in (1..parts.len()).step_by(2) {
        match Block::read(&parts[at - 1], &parts[at])? {
            Block::File { path, text } => fs::write(directory.join(path), in_lab(text))?,
            Block::Commands(lines) => {
                for line in lines.lines() {
                    println!("  {line}");
                    printed = on_page(reader.user.run_in(&directory, &in_lab(line))?);
                    log += &format!("$ {line}\n{printed}\n");
                    fs::write(scene.dir().join("terminal.log"), &log)?;
                    let is_repetition = line.ends_with(" site.yml");
                    ensure!(!(is_repetition && printed.contains("\nchanged: [")), "{line} changed something");
                }
            }
            Block::Output { from } => parts[at] = format!("text\n{}", excerpt(&printed, from)?),
            Block::Diagram => {}
        }
    }
    scene.healthy(&reader.nodes)?;
    scene.sh(reader.host, "test -s /root/mail && test -s /root/hook").context("a test message is missing")?;
    let report = scene.dir().join("report.html");
    fs::write(&report, on_page(fs::read_to_string(directory.join("prod-report.html"))?))?;

    let readme = fs::read_to_string(scene.project.path("README.md"))?;
    let readme = page::insert(&readme, IN_README, &excerpt(&log, Some(SUMMARY))?)?;
    let pages = [(TUTORIAL, parts.join("```")), ("README.md", readme)];
    if std::env::var_os(REWRITE).is_some() {
        pages.iter().try_for_each(|(name, text)| fs::write(scene.project.path(name), text))?;
        let browser = Browser::at(scene.project, scene.dir().join("browser"))?;
        return browser.screenshot_top(&report, &scene.project.path("docs/report.png"));
    }
    for (name, text) in pages {
        let shown = fs::read_to_string(scene.project.path(name))?;
        let first = shown.lines().zip(text.lines()).find(|(shown, printed)| shown != printed);
        ensure!(shown == text, "{name} and the terminal differ at {first:?}: {REWRITE}=1 rewrites the page");
    }
    Ok(())
}

/// A reader who has what the page says is needed.
fn equipped<'s, 'a>(scene: &'s Scene<'a>) -> Result<Reader<'s, 'a>> {
    let reader = Reader::new(scene, 3)?;
    // ssh takes its configuration from the account's home, not from HOME.
    reader.write_file("bin/ssh", "#!/bin/sh\nexec /usr/bin/ssh -F \"$HOME/ssh_config\" \"$@\"\n")?;
    reader.user.run("chmod +x bin/ssh")?;
    scene.lab.provide_packages(&reader.nodes, &NODE_PACKAGES)?;
    reader.nodes.iter().try_for_each(|node| scene.sh(*node, MAIL).map(drop))?;
    reader.provide_mail_server()?;
    Ok(reader)
}

/// The networks and servers of the page, each with the one of this lab.
fn places() -> [(&'static str, String); 4] {
    let [first, second] = LINKS.map(|link| link.subnet().replace("0/24", ""));
    [
        ("10.88.0.", first),
        ("10.89.0.", second),
        ("mail.example.org:25", "127.0.0.1:25".to_owned()),
        ("https://chat.example.org", "http://127.0.0.1:8025".to_owned()),
    ]
}

/// All that was printed, or the message from the line with these words up to Ansible's next line of its own.
fn excerpt(printed: &str, from: Option<&str>) -> Result<String> {
    let Some(from) = from else { return Ok(format!("{}\n", printed.trim_end())) };
    let is_over = |line: &str| line.is_empty() || line.starts_with("ok: [") || line.starts_with("changed: [");
    let lines = printed.lines().skip_while(|line| !line.contains(from)).take_while(|line| !is_over(line));
    let message: String = lines.map(|line| format!("{}\n", line.trim_end())).collect();
    ensure!(!message.is_empty(), "{from:?} was not printed");
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_a_file_commands_or_their_output() {
        let file = Block::File { path: "a/b.yml", text: "# a/b.yml\nc: d\n" };
        assert_eq!(Block::read("", "yaml\n# a/b.yml\nc: d\n").unwrap(), file);
        assert!(Block::read("", "yaml\nc: d\n").is_err());
        assert_eq!(Block::read("", "sh\nls\n").unwrap(), Block::Commands("ls\n"));
        let output = Block::read("So:\n<!-- from: The plan -->\n", "text\nold\n").unwrap();
        assert_eq!(output, Block::Output { from: Some("The plan") });
    }

    #[test]
    fn a_message_is_shown_without_the_tasks_around_it() {
        let printed = "TASK [a]\nThe plan\n  pve1 joins\nok: [pve1]\n";
        assert_eq!(excerpt(printed, Some("The plan")).unwrap(), "The plan\n  pve1 joins\n");
        assert!(excerpt(printed, Some("healthy")).is_err());
    }
}
