//! Common ways of writing an inventory. With each one, site.yml must produce three quorate members that keep their host
//! names, a second run must change nothing, and the connection settings in the inventory must still work.

use anyhow::{Result, bail, ensure};

use super::controller::{Controller, output_tail};
use super::members::assert_members;
use super::on_node;
use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_eq};
use crate::lab::{LINKS, Node};

/// An inventory as a user would write it. `@1` to `@4` stand for node addresses, and `@net0` and `@net1` for the lab's
/// networks.
struct Form {
    name: &'static str,
    /// The file name, from which Ansible detects the format.
    file: &'static str,
    text: &'static str,
    /// Additional command-line arguments for `site.yml`.
    args: &'static [&'static str],
    /// The expected number of cluster links.
    links: u8,
    /// The preparation that the user would have done beforehand.
    prepare: fn(&Controller<'_, '_>, &ScenarioContext<'_>, &[Node]) -> Result<()>,
}

const POST_INSTALL_ARG: &str = "pve_post_install_script=@dir/post-install.sh";

/// Independent features are combined in one form, because each form needs a new cluster.
const FORMS: &[Form] = &[
    Form {
        name: "addresses",
        file: "hosts.yml",
        text: "\
proxmox_nodes:
  hosts:
    @1:
    @2:
    @3:
  vars:
    ansible_user: root
    cluster_name: homelab
",
        args: &["-e", POST_INSTALL_ARG],
        links: 1,
        prepare: windows_script,
    },
    Form {
        name: "fqdn-and-group-by-argument",
        file: "hosts.yml",
        text: "\
all:
  vars:
    ansible_user: root
    cluster_name: homelab
    pve_links: {0: @net0, 1: @net1}
  children:
    hypervisors:
      children:
        rack1:
          hosts:
            pve1.home.example:
            pve2.home.example:
        rack2:
          hosts:
            pve3.home.example:
",
        args: &["-e", "pve_group=hypervisors"],
        links: 2,
        prepare: no_preparation,
    },
    Form {
        name: "upper-case-and-group-in-inventory",
        file: "hosts.ini",
        text: "\
[proxmox]
PVE1 ansible_host=@1
PVE2 ansible_host=@2
PVE3 ansible_host=pve3.home.example

[proxmox:vars]
ansible_user=root
cluster_name=HomeLab
pve_group=proxmox
",
        args: &[],
        links: 1,
        prepare: no_preparation,
    },
    Form {
        name: "names-vault-and-sudo",
        file: "hosts.ini",
        text: "\
[proxmox_nodes]
pve1
pve2
pve3

[proxmox_nodes:vars]
ansible_user=ops
ansible_become=true
ansible_become_password=\"{{ vault_become_password }}\"
cluster_name=\"{{ vault_cluster_name }}\"
",
        args: &["--vault-password-file", "@dir/vault-password"],
        links: 1,
        prepare: sudo_user,
    },
    Form {
        name: "port-and-jump-host",
        file: "hosts.ini",
        text: "\
[proxmox_nodes]
pve1 ansible_host=@1 ansible_port=2222
pve2 ansible_host=@2 ansible_port=2222
pve3 ansible_host=@3 ansible_port=2222

[proxmox_nodes:vars]
ansible_user=root
cluster_name=homelab
ansible_ssh_extra_args=\"-o ProxyJump=pve4\"
",
        args: &[],
        links: 1,
        prepare: other_port,
    },
];

fn no_preparation(_: &Controller<'_, '_>, _: &ScenarioContext<'_>, _: &[Node]) -> Result<()> {
    Ok(())
}

/// Runs every form, including the one in which the first node is the controller, and reports all failures at the end.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let mut failures = Vec::from_iter(report_outcome("local-first-node", on_node::local_first_node(ctx)));
    failures.extend(FORMS.iter().filter_map(|form| report_outcome(form.name, run_form(ctx, form))));
    if !failures.is_empty() {
        bail!("{}", failures.join("\n\n"));
    }
    Ok(())
}

fn report_outcome(name: &str, outcome: Result<()>) -> Option<String> {
    match outcome {
        Ok(()) => {
            println!("  {name}: ok");
            None
        }
        Err(error) => {
            println!("  {name}: FAILED");
            Some(format!("{name}: {error:#}"))
        }
    }
}

fn run_form(ctx: &ScenarioContext<'_>, form: &Form) -> Result<()> {
    let uses_jump_host = form.text.contains("ProxyJump");
    let all_nodes = ctx.fresh(if uses_jump_host { 4 } else { 3 })?;
    let nodes = &all_nodes[..3];
    let controller = Controller::new(ctx, &all_nodes, form.name)?;
    controller.write(form.file, &with_lab_addresses(form.text))?;
    (form.prepare)(&controller, ctx, nodes)?;
    let dir = controller.path("").display().to_string();
    let args: Vec<String> = form.args.iter().map(|arg| arg.replace("@dir/", &dir)).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let uses_sudo = form.text.contains("ansible_become=true");
    if uses_sudo {
        let before = ctx.baseline(nodes)?;
        controller.succeed(
            "site.yml",
            "preview",
            form.file,
            &[&args[..], &["--check", "--diff"]].concat(),
        )?;
        ctx.ensure_unchanged_except(&before, &["/home/ops"])?;
    }
    let first_run = controller.succeed("site.yml", "first", form.file, &args)?;
    assert_members(ctx, nodes, form.links)?;
    controller.assert_all_reachable(form.file, &args)?;
    let second_run = controller.play("site.yml", "again", form.file).args(args.iter().copied()).run()?;
    ensure!(second_run.is_success, "the second run failed:\n{}", output_tail(&second_run));
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    ensure!(
        first_run.output.contains(" will be created."),
        "the first run does not announce the cluster that it creates"
    );
    for run in [&first_run, &second_run] {
        let summary = output_tail(run);
        let fragments = [" is healthy.", "the failure of any 1 node", "https://"];
        ensure!(
            fragments.iter().all(|fragment| summary.contains(fragment)),
            "the output does not end with the summary:\n{summary}"
        );
    }
    if uses_sudo {
        let audit = ctx.sh(nodes[1], "grep '\"operation\":\"join\"' /var/log/pve-cluster-audit.jsonl")?;
        ensure!(
            audit.contains("\"sudo_user\":\"ops\""),
            "the audit log does not record the sudo user: {audit}"
        );
        controller.succeed("check.yml", "check", form.file, &args)?;
    }
    for node in nodes.iter().filter(|_| form.args.contains(&POST_INSTALL_ARG)) {
        ensure_eq(
            "log of the post-install script",
            &"ran\n".to_owned(),
            &ctx.sh(*node, "cat /root/post-install.log; true")?,
        )?;
    }
    Ok(())
}

/// Replaces the placeholders in a text with the lab's addresses.
pub fn with_lab_addresses(text: &str) -> String {
    let mut text = text.to_owned();
    for node in Node::first(4) {
        text = text.replace(&node.name().replace("pve", "@"), &node.address(LINKS[0]));
    }
    for link in LINKS {
        text = text.replace(&format!("@net{}", link.0), &link.subnet());
    }
    text
}

/// Writes the user's post-install script as a Windows editor would save it.
fn windows_script(controller: &Controller<'_, '_>, _: &ScenarioContext<'_>, _: &[Node]) -> Result<()> {
    let script = "\u{feff}#!/bin/bash\r\nset -e\r\necho ran >>/root/post-install.log\r\n";
    controller.write("post-install.sh", script).map(drop)
}

/// Creates an account whose sudo requires a password, and a vault that contains the password.
fn sudo_user(controller: &Controller<'_, '_>, ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        ctx.sh(
            *node,
            &format!(
                "useradd -m -s /bin/bash -p \"$(openssl passwd -6 '{PASSWORD}')\" ops; \
                 install -d -m 0700 -o ops -g ops /home/ops/.ssh; \
                 install -m 0600 -o ops -g ops /root/.ssh/authorized_keys /home/ops/.ssh/authorized_keys; \
                 echo 'ops ALL=(ALL:ALL) ALL' >/etc/sudoers.d/ops; chmod 0440 /etc/sudoers.d/ops"
            ),
        )?;
    }
    controller.write("vault-password", "of-the-vault\n")?;
    let vault = controller.write(
        "group_vars/proxmox_nodes/vault.yml",
        &format!("vault_become_password: \"{PASSWORD}\"\nvault_cluster_name: homelab\n"),
    )?;
    let encrypt =
        xtask::venv::program(ctx.project, "ansible-vault").args(["encrypt", "--vault-password-file"]);
    encrypt.arg(controller.path("vault-password")).arg(vault).read().map(drop)
}

/// Makes sshd on each node listen on an additional port.
fn other_port(_: &Controller<'_, '_>, ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let add_port =
            "printf 'Port 22\\nPort 2222\\n' >/etc/ssh/sshd_config.d/port.conf; systemctl restart ssh";
        ctx.sh(*node, add_port)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_replaced_with_lab_addresses() {
        assert_eq!(with_lab_addresses("@1 @3 @net1 @dir/x"), "10.88.0.11 10.88.0.13 10.89.0.0/24 @dir/x");
    }
}
