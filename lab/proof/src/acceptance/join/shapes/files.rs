//! Derives a row's playbook from the real play, and its inventory from the lab's. An edit fails if the text that it changes
//! is missing, so that no row can silently stop testing its shape.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use super::table::{CREATE, JOIN, Row, Shape};
use super::{NODE_COUNT, SUDO_USER};
use crate::acceptance::context::{PASSWORD, ScenarioContext};
use crate::lab::Node;

const TASKS: &str = "  tasks:\n";
const JOIN_FILE: &str = "join-one-host.yml";
const ADD_HOSTS: &str = r#"- hosts: localhost
  gather_facts: false
  tasks:
    - ansible.builtin.add_host:
        name: "{{ hostvars[item].ansible_host }}"
        groups: proxmox_nodes
        ansible_control_path_dir: "{{ hostvars[item].ansible_control_path_dir }}"
      loop: "{{ groups.machines }}"
"#;
const UNLESS_MEMBER: &str = "    - ansible.builtin.stat:
        path: /etc/pve/corosync.conf
      register: conf
    - when: not conf.stat.exists
      block:
";

pub(super) fn write_playbook(ctx: &ScenarioContext<'_>, row: &Row) -> Result<PathBuf> {
    let playbook = Playbook::derive(&fs::read_to_string(ctx.project.path(row.play))?, row.shape)?;
    if let Some(task) = &playbook.included_join {
        fs::write(ctx.dir().join(JOIN_FILE), task)?;
    }
    let path = ctx.dir().join(format!("{}.yml", row.name));
    fs::write(&path, playbook.text(row.shape))?;
    Ok(path)
}

pub(super) fn write_inventory(ctx: &ScenarioContext<'_>, row: &Row) -> Result<PathBuf> {
    let lab_inventory = fs::read_to_string(ctx.project.lab_inventory())?;
    let (hosts, variables) =
        lab_inventory.split_once("[proxmox_nodes:vars]").context("the lab's inventory has no variables")?;
    let group = if row.shape.contains(&Shape::AddHost) { "machines" } else { "proxmox_nodes" };
    let mut text = format!("[{group}]\n");
    let nodes = Node::first(NODE_COUNT);
    for number in row.group {
        text += &host_line(hosts, nodes[usize::from(*number) - 1], row.shape)?;
    }
    text += &format!("[all:vars]{variables}\n");
    if row.shape.contains(&Shape::Become) {
        let login =
            format!("ansible_user={SUDO_USER}\nansible_become=true\nansible_become_password={PASSWORD}");
        replace(&mut text, "ansible_user=root", &login)?;
    }
    let path = ctx.dir().join(format!("{}.ini", row.name));
    fs::write(&path, text)?;
    Ok(path)
}

fn host_line(lab_hosts: &str, node: Node, shapes: &[Shape]) -> Result<String> {
    let line = lab_hosts.lines().find(|line| line.starts_with(&format!("{node} ")));
    let line = line.with_context(|| format!("the lab's inventory lacks {node}"))?;
    let mut words: Vec<String> =
        line.split(' ').filter(|word| !word.starts_with("pve_link")).map(str::to_owned).collect();
    let link = |(number, value): (usize, String)| format!("pve_link{number}={value}");
    for shape in shapes {
        match shape {
            Shape::Aliases => words[0] = format!("server{}", node.number()),
            Shape::Addresses(links) => {
                words.extend(links.iter().map(|it| node.address(*it)).enumerate().map(link))
            }
            Shape::Networks(links) => words.extend(links.iter().map(|it| it.subnet()).enumerate().map(link)),
            Shape::Variable(number, variable) if *number == node.number() => {
                words.push((*variable).to_owned())
            }
            _ => {}
        }
    }
    Ok(words.join(" ") + "\n")
}

/// The text of a play with the four tasks.
struct Playbook {
    header: String,
    /// The play's additional keywords.
    keywords: String,
    tasks: [String; 4],
    /// The content of `JOIN_FILE`.
    included_join: Option<String>,
}

impl Playbook {
    fn derive(source: &str, shapes: &[Shape]) -> Result<Self> {
        let (header, tasks) =
            source.trim_start_matches("---\n").split_once(TASKS).context("the play has no tasks")?;
        let tasks: Vec<String> = tasks.split("\n\n").map(|task| format!("{}\n", task.trim_end())).collect();
        let tasks = tasks.try_into().ok().context("the play does not have four tasks")?;
        let mut playbook =
            Self { header: header.to_owned(), keywords: String::new(), tasks, included_join: None };
        shapes.iter().try_for_each(|shape| playbook.apply(shape))?;
        Ok(playbook)
    }

    fn apply(&mut self, shape: &Shape) -> Result<()> {
        match shape {
            Shape::Keyword(keyword) => self.keywords += &format!("  {keyword}\n"),
            Shape::TaskKeyword(module, keyword) => *self.task(module)? += &format!("      {keyword}\n"),
            Shape::Without(keyword) => {
                ensure!(remove_keyword(self.task(CREATE)?, keyword), "the task has no {keyword}");
            }
            Shape::DelegateTo(host) => {
                let task = self.task(CREATE)?;
                remove_keyword(task, "delegate_to");
                *task += &format!("      delegate_to: \"{{{{ {host} }}}}\"\n");
            }
            Shape::TokensOf(host) => {
                replace(
                    self.task(JOIN)?,
                    "cluster.join_tokens",
                    &format!("hostvars[{host}].cluster.join_tokens"),
                )?;
            }
            Shape::JoinInLoop => {
                let include = format!(
                    "    - ansible.builtin.include_tasks: {JOIN_FILE}\n      loop: \"{{{{ groups.proxmox_nodes }}}}\"\n"
                );
                let join = std::mem::replace(self.task(JOIN)?, include);
                self.included_join = Some(join + "      when: inventory_hostname == item\n");
            }
            Shape::Library => self.tasks.iter_mut().try_for_each(|task| replace(task, "sddc.pve.", ""))?,
            _ => {}
        }
        Ok(())
    }

    fn task(&mut self, module: &str) -> Result<&mut String> {
        let call = format!("{module}:\n");
        self.tasks
            .iter_mut()
            .find(|task| task.contains(&call))
            .with_context(|| format!("no task calls {module}"))
    }

    fn text(&self, shapes: &[Shape]) -> String {
        let play = |keywords: &str, tasks: &[String]| {
            let mut tasks = tasks.concat();
            if shapes.contains(&Shape::MembersSkip) {
                tasks =
                    tasks.lines().fold(UNLESS_MEMBER.to_owned(), |block, line| block + "    " + line + "\n");
            }
            format!("{}{keywords}{TASKS}{tasks}", self.header)
        };
        let mut text = String::new();
        if shapes.contains(&Shape::AddHost) {
            text += ADD_HOSTS;
        }
        if shapes.contains(&Shape::SeparatePlays) {
            text += &play("", &self.tasks[..1]);
            text += &play(&self.keywords, &self.tasks[1..3]);
            text += &play("", &self.tasks[3..]);
        } else {
            text += &play(&self.keywords, &self.tasks);
        }
        text
    }
}

/// Removes a keyword from a task, and returns whether the task had it.
fn remove_keyword(task: &mut String, keyword: &str) -> bool {
    let start = format!("      {keyword}:");
    let had_keyword = task.contains(&start);
    *task = task.split_inclusive('\n').filter(|line| !line.starts_with(&start)).collect();
    had_keyword
}

fn replace(text: &mut String, old: &str, new: &str) -> Result<()> {
    ensure!(text.contains(old), "{old:?} is missing in {text:?}");
    *text = text.replace(old, new);
    Ok(())
}

#[cfg(test)]
mod tests {
    use xtask::project::Project;

    use super::super::table::{ALL_NODES_FIRST, EACH_HOST, ROLES};
    use super::*;

    #[test]
    fn every_row_can_be_derived_from_its_play() {
        let project = Project::locate().unwrap();
        for row in [EACH_HOST, ALL_NODES_FIRST, ROLES].concat().into_iter().flatten() {
            let source = fs::read_to_string(project.path(row.play)).unwrap();
            if let Err(error) = Playbook::derive(&source, row.shape) {
                panic!("{}: {error:#}", row.name);
            }
        }
    }
}
