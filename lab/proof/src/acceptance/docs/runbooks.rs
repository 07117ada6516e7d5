//! Follows the procedures of the manual that consist of more than a playbook: the README's inventory, the nightly
//! backup and search for drift, the replacement of the corosync key, and the shutdown from a UPS. The files and commands
//! come from the pages. The controller is a lab node, because the timers need its systemd.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lab_nodes::engine::client;
use xtask::newcomer::{inventories, readme_commands, section};

use crate::acceptance::Scenario;
use crate::acceptance::backup::disaster_recovery::{await_off, start_guest};
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::docs::procedure::FIND_DRIFT;
use crate::acceptance::docs::tutorial::Block;
use crate::acceptance::ha::{DEFINE_STORAGES, INSTALL_SENDMAIL_STUB};
use crate::lab::{LINKS, Node};
use crate::wait;

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "runbooks",
    description: "the README's inventory, the timers for backups and drift, the replacement of the corosync key and \
         the shutdown by NUT work as written",
    run: follow_all,
}];

/// The reader's directory on the controller.
const DIRECTORY: &str = "/home/admin/cluster";
const AUTHKEY: &str = "/etc/corosync/authkey";
/// Gives the user `admin` the paths and the SSH access that the pages assume.
const SET_UP_CONTROLLER: &str = "useradd --create-home admin && cd /home/admin && mkdir -p .ansible .ssh pve-venv/bin cluster/group_vars/all \
    && ln -s /usr/bin/ansible-playbook pve-venv/bin";
/// Creates a vault as in the tutorial.
const CREATE_VAULT: &str = "echo secret >~/.pve-vault-password \
    && printf '[defaults]\\nvault_password_file = ~/.pve-vault-password\\n' >ansible.cfg \
    && echo 'pve_archive_password: correct-horse-battery' >group_vars/all/vault.yml && ansible-vault encrypt group_vars/all/vault.yml";
/// The settings of the page that need a real UPS, and their replacements for NUT's simulated one.
const DUMMY_UPS: [(&str, &str); 4] = [
    ("usbhid-ups", "dummy-ups"),
    ("port = auto", "port = ups.dev"),
    ("offdelay =", "# offdelay ="),
    ("ondelay =", "# ondelay ="),
];

/// Where the commands of a section run.
#[derive(Clone, Copy)]
enum Shell {
    /// As `admin`, in the reader's directory on the controller.
    Admin,
    Root(Node),
}

struct Site<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    members: &'s [Node],
    controller: Node,
}

fn follow_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(4)?;
    let site = Site { ctx, members: &nodes[..3], controller: nodes[3] };
    site.form_cluster().context("the README")?;
    site.back_up_nightly().context("the nightly backup")?;
    site.find_drift_nightly().context("the nightly search for drift")?;
    site.replace_corosync_key().context("the replacement of the corosync key")?;
    site.shut_down_on_battery().context("the shutdown from a UPS")?;
    ctx.lab.down(false)
}

impl Site<'_, '_> {
    fn form_cluster(&self) -> Result<()> {
        let ctx = self.ctx;
        ctx.lab.provide_packages(&[self.controller], &["ansible-core"])?;
        ctx.sh(
            self.controller,
            &format!("apt-get install --yes --no-install-recommends ansible-core && {SET_UP_CONTROLLER}"),
        )?;
        for name in ["id_ed25519", "known_hosts"] {
            self.copy_to_controller(&ctx.project.lab().join(name), &format!("/home/admin/.ssh/{name}"))?;
        }
        let readme = fs::read_to_string(ctx.project.path("README.md"))?;
        self.copy_to_controller(&ctx.project.collections(), "/home/admin/.ansible/collections")?;
        ctx.sh(self.controller, "chown -R -h admin: /home/admin")?;

        let inventory = inventories(&readme).pop().context("the README shows no inventory")?;
        self.write(Shell::Admin, "hosts.ini", &inventory)?;
        for command in readme_commands(ctx.project, "ansible-playbook -i hosts.ini")? {
            self.run(Shell::Admin, &command)?;
        }
        ctx.await_healthy(self.members)
    }

    fn back_up_nightly(&self) -> Result<()> {
        let root = Shell::Root(self.controller);
        self.run(Shell::Admin, CREATE_VAULT)?;
        self.run(
            root,
            "mkdir /srv/cluster-archives && cd /srv/cluster-archives && touch -d '40 days ago' old.tar.gz.age notes \
             && touch -d '20 days ago' recent.tar.gz.age",
        )?;
        self.follow(root, &self.section("docs/backup.md", "Back up every night")?)?;
        let files = self.run(root, "ls /srv/cluster-archives | sed 's/[0-9]*T[0-9]*Z/TIME/' | xargs")?;
        ensure_eq("the archives", &"notes prod-TIME.tar.gz.age recent.tar.gz.age", &files.trim())?;
        let timers = self.run(root, "systemctl list-timers --no-legend cluster-backup.timer")?;
        ensure!(
            timers.contains("01:30:00") && timers.contains("cluster-backup.service"),
            "the timer is not due: {timers}"
        );
        Ok(())
    }

    fn find_drift_nightly(&self) -> Result<()> {
        let root = Shell::Root(self.controller);
        self.follow(root, &self.section(FIND_DRIFT, "2. Schedule the comparison")?)?;
        self.run(root, "systemctl list-timers --no-legend cluster-drift.timer | grep 04:30:00")?;
        self.write(Shell::Admin, "group_vars/all/drift.yml", "pve_votes: 2\n")?;
        self.run(root, "! systemctl start cluster-drift.service").context("drift does not fail the unit")?;
        self.ctx.wait_until(self.controller, "journalctl -u cluster-drift | grep pve_votes=2")?;
        self.run(Shell::Admin, "rm group_vars/all/drift.yml").map(drop)
    }

    fn replace_corosync_key(&self) -> Result<()> {
        let (ctx, first, last) = (self.ctx, self.members[0], self.members[2]);
        self.members.iter().try_for_each(|node| ctx.sh(*node, INSTALL_SENDMAIL_STUB).map(drop))?;
        ctx.sh(first, DEFINE_STORAGES)?;
        start_guest(ctx, first, 100, "shared")?;
        ctx.sh(first, "ha-manager add ct:100")?;
        ctx.wait_until(first, "ha-manager status | grep 'ct:100 (pve1, started)'")?;
        let (save_key, restore_key) =
            (format!("cp {AUTHKEY} /root/leaked"), format!("cp /root/leaked {AUTHKEY}"));
        self.members.iter().try_for_each(|node| ctx.sh(*node, &save_key).map(drop))?;
        let ring = || ctx.sh(first, "corosync-quorumtool -s | grep 'Ring ID'");
        let ring_before = ring()?;
        self.follow(Shell::Admin, &self.section("docs/leaked-secrets.md", "Replace the corosync key")?)?;
        ensure_eq("the membership", &ring_before, &ring()?)?;

        ctx.sh(last, &format!("{restore_key} && systemctl restart corosync"))?;
        wait::at_most(&ctx.lab, last, "corosync-quorumtool -s", Duration::from_secs(10))?;
        ctx.sh(last, "corosync-quorumtool -s | grep 'Quorate: *No'").context("the leaked key still works")?;

        // The emulator finds its shared /etc/pve by the corosync key, so the next procedure needs the original one.
        self.members.iter().try_for_each(|node| ctx.sh(*node, &restore_key).map(drop))?;
        ctx.sh(first, "corosync-cfgtool -R")?;
        ctx.wait_until(first, "test $(grep -c '\"online\": 1' /etc/pve/.members) = 3")?;
        ctx.await_healthy(self.members)
    }

    fn shut_down_on_battery(&self) -> Result<()> {
        let (ctx, first) = (self.ctx, self.members[0]);
        let report = |runtime: u32, status: &str| {
            let text = format!("battery.charge: 90\nbattery.runtime: {runtime}\nups.status: {status}");
            ctx.lab.write(first, "/etc/nut/ups.dev", &text)?;
            ctx.wait_until(first, &format!("upsc ups ups.status | grep {status}"))
        };
        self.follow(Shell::Admin, &self.section("docs/shutdown.md", "Shut down from a UPS")?)?;
        ctx.lab.provide_packages(&[first], &["nut-server", "nut-client"])?;
        ctx.sh(first, "mkdir /etc/nut && echo 'ups.status: OL' >/etc/nut/ups.dev")?;
        let page = self.section("docs/shutdown.md", "Example with NUT")?;
        let page = DUMMY_UPS.iter().fold(page, |page, (real, dummy)| page.replace(real, dummy));
        // Unlike a reader, the test restarts the server so soon after its installation that systemd's rate limit can apply.
        let page = page.replace("systemctl restart", "systemctl reset-failed && systemctl restart");
        self.follow(Shell::Root(first), &page)?;
        report(3000, "OL")?;
        // The UPS itself never reports a low battery, so only the page's threshold can start the shutdown.
        report(500, "OB")?;
        await_off(self.members)?;
        // An ordinary power-off would not have recorded the running guest.
        ctx.lab.start(first)?;
        ctx.sh(first, "grep '\"vmid\":100' /var/lib/sddc-pve/held.json")
            .context("the guest was not recorded")
            .map(drop)
    }

    fn section(&self, page: &str, heading: &str) -> Result<String> {
        Ok(section(&fs::read_to_string(self.ctx.project.path(page))?, heading)?.to_owned())
    }

    /// Saves the files of a section and runs its commands, in the order of the page.
    fn follow(&self, shell: Shell, section: &str) -> Result<()> {
        for fenced in section.split("```").skip(1).step_by(2) {
            match Block::parse("", fenced)? {
                Block::File { path, text } => self.write(shell, path, text)?,
                Block::Commands(lines) => {
                    {
                        // The blocks of a numbered list are indented.
                        lines.trim().lines().try_for_each(|line| self.run(shell, line.trim()).map(drop))?
                    }
                }
                Block::Output { .. } | Block::Other => {}
            }
        }
        Ok(())
    }

    fn write(&self, shell: Shell, path: &str, text: &str) -> Result<()> {
        self.exec(shell, &format!("cat >{path} <<'END'\n{text}END")).map(drop)
    }

    fn run(&self, shell: Shell, command: &str) -> Result<String> {
        println!("  {command}");
        self.exec(shell, command)
    }

    /// Runs a script, with the lab's addresses in place of those of the pages.
    fn exec(&self, shell: Shell, script: &str) -> Result<String> {
        let [first, second] = LINKS.map(|link| link.subnet().replace("0/24", ""));
        let script = script
            .replace("10.89.0.", &second)
            .replace("10.88.0.", &first)
            .replace("10.10.1.21", &self.members[0].address(LINKS[0]));
        match shell {
            Shell::Root(node) => self.ctx.sh(node, &script),
            Shell::Admin => {
                let script = format!("export LANG=C.UTF-8; cd {DIRECTORY} && {script}");
                self.ctx
                    .lab
                    .exec_checked(self.controller, &["runuser", "--login", "admin", "--command", &script])
            }
        }
    }

    fn copy_to_controller(&self, file: &Path, destination: &str) -> Result<()> {
        client(["cp"])
            .arg(file)
            .arg(format!("{}:{destination}", self.controller.container()))
            .read()
            .map(drop)
    }
}
