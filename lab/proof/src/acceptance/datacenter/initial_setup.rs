//! Scenario for what a new cluster needs before it goes into production: an API token that works with community.proxmox
//! and permits nothing more, the datacenter settings, and a check that reports guests without a backup.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::ha::CREATE_CONTAINER;
use crate::acceptance::monitoring::RECEIVER_SCRIPT;
use crate::acceptance::play::Play;
use crate::lab::{LINKS, Node};
use xtask::command::Cmd;
use xtask::venv;

/// The version of the `ansible` package that contains community.proxmox 2.1.0. The collection needs proxmoxer in
/// addition to requests.
const ANSIBLE: &str = "15.0.0";
const PROXMOXER: &str = "proxmoxer==2.3.0";
const UNPACK_SCRIPT: &str = "import sys, zipfile; wheel = zipfile.ZipFile(sys.argv[1]); \
    wheel.extractall(sys.argv[2], [name for name in wheel.namelist() if name.startswith('ansible_collections/community/proxmox/')])";
const PASSWORD: &str = "mail-Secret-1";

pub(crate) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "day-after",
    description: "the community.proxmox example works with a token that is then rotated and revoked; mail arrives; missing \
         backups are reported",
    run: |ctx| {
        let nodes = ctx.fresh(2)?;
        ctx.sh(nodes[0], CREATE_CONTAINER)?;
        let home = ctx.dir().join("home");
        example(ctx, &home)?;
        api_tokens(ctx, nodes[1], &home)?;
        settings(ctx, &nodes)?;
        backups(ctx, nodes[0])?;
        ctx.lab.down(false)
    },
}];

/// Returns a directory that contains community.proxmox and proxmoxer, and downloads them if necessary.
pub(crate) fn community_proxmox_dir(ctx: &ScenarioContext<'_>) -> Result<PathBuf> {
    let directory = ctx.project.target().join(format!("community-proxmox-{ANSIBLE}"));
    if !directory.join("proxmoxer").exists() {
        let python = || venv::program(ctx.project, "python");
        let pip = |subcommand: &str| {
            python().args(["-m", "pip", subcommand, "--quiet", "--disable-pip-version-check", "--no-deps"])
        };
        // The `ansible` package requires a newer Python version, but community.proxmox, the only part of it that is
        // used, does not.
        let options =
            ["--only-binary=:all:", "--python-version=3.13", &format!("ansible=={ANSIBLE}"), "--dest"];
        pip("download").args(options).arg(&directory).run()?;
        let wheel = directory.join(format!("ansible-{ANSIBLE}-py3-none-any.whl"));
        python().args(["-c", UNPACK_SCRIPT]).arg(&wheel).arg(&directory).run()?;
        fs::remove_file(wheel)?;
        pip("install").args([PROXMOXER, "--target"]).arg(&directory).run()?;
    }
    Ok(directory)
}

fn example(ctx: &ScenarioContext<'_>, home: &Path) -> Result<()> {
    let community_dir = community_proxmox_dir(ctx)?.display().to_string();
    let play = |label: &str| {
        Play::new(ctx.project, "docs/examples/site.yml", ctx.dir().join(format!("{label}.log")))
            .env("HOME", &home.display().to_string())
            .env("PYTHONPATH", &community_dir)
            .env(
                "ANSIBLE_COLLECTIONS_PATH",
                &format!("{}:{community_dir}", ctx.project.collections().display()),
            )
            .succeed()
    };
    let first_run = play("example")?;
    ensure!(first_run.output.contains("guests: lxc/101"), "the guest is not listed:\n{}", first_run.output);
    ensure_eq("changes in the second run", &Vec::<String>::new(), &play("example-again")?.changed)
}

fn api_tokens(ctx: &ScenarioContext<'_>, node: Node, home: &Path) -> Result<()> {
    let config_dir = home.join(".config/sddc-pve/sddc-cluster");
    let file = config_dir.join("ansible.token");
    let read_secret = || fs::read_to_string(&file).context("cannot read the token file");
    let http_status = |secret: &str, method: &str, path: &str| {
        Cmd::new("curl")
            .args([
                "--silent",
                "--noproxy",
                "*",
                "--output",
                "/dev/null",
                "--write-out",
                "%{http_code}",
                "--request",
                method,
            ])
            .args(["--header", &format!("Authorization: PVEAPIToken=ansible@pve!api={secret}"), "--cacert"])
            .arg(config_dir.join("authority.pem"))
            .arg(format!("https://{}:8006/api2/json{path}", node.address(LINKS[0])))
            .read()
    };
    let play = |label: &str, extra_args: &[&str]| {
        let play = ctx.play("access.yml", label).env("HOME", &home.display().to_string());
        play.args(extra_args.iter().copied()).succeed()
    };
    let old_secret = read_secret()?;
    ensure_eq("mode of the token file", &0o600, &(fs::metadata(&file)?.permissions().mode() & 0o777))?;
    for (method, path, expected) in [
        ("GET", "/cluster/status", "200"),
        ("POST", "/access/users", "403"),
        ("PUT", "/cluster/options", "403"),
    ] {
        ensure_eq(path, &expected, &http_status(&old_secret, method, path)?.trim())?;
    }

    let rotated = play("rotate", &["-e", "pve_access_rotate=ansible", "-vvv", "--diff"])?;
    let new_secret = read_secret()?;
    ensure!(
        rotated.output.contains("api_user: ansible@pve"),
        "the output does not show the settings to paste"
    );
    let logs =
        ctx.sh(Node::first(1)[0], "journalctl; cat /var/log/pve-cluster-audit.jsonl")? + &rotated.output;
    ensure!(!logs.contains(&old_secret) && !logs.contains(&new_secret), "a secret was logged");
    ensure_eq(
        "HTTP status with the old secret",
        &"401",
        &http_status(&old_secret, "GET", "/version")?.trim(),
    )?;
    ensure_eq(
        "HTTP status with the new secret",
        &"200",
        &http_status(&new_secret, "GET", "/version")?.trim(),
    )?;
    // Status 400 means that the request was authorised and only lacks parameters.
    ensure_eq(
        "HTTP status for a privilege that must survive the rotation",
        &"400",
        &http_status(&new_secret, "POST", "/storage")?.trim(),
    )?;

    let vault = ["-e", "pve_access_vault_password=open"];
    play("vault", &vault)?;
    fs::write(home.join("password"), "open")?;
    let view_command = venv::program(ctx.project, "ansible-vault").args(["view", "--vault-password-file"]);
    ensure_eq(
        "secret in the vault",
        &new_secret.as_str(),
        &view_command.arg(home.join("password")).arg(&file).read()?.trim(),
    )?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &play("vault-again", &vault)?.changed)?;

    let encrypted = fs::read(&file)?;
    let refusal = play("no-vault", &["-e", "pve_access_rotate=ansible"])
        .err()
        .context("the rotation without a vault password was not refused")?;
    ensure!(format!("{refusal:#}").contains("would be overwritten with plain text"), "{refusal:#}");
    ensure_eq("content of the encrypted file", &encrypted, &fs::read(&file)?)?;
    ensure_eq(
        "HTTP status after the refused rotation",
        &"200",
        &http_status(&new_secret, "GET", "/version")?.trim(),
    )?;

    play("revoke", &["-e", "pve_access_revoke=ansible"])?;
    ensure_eq(
        "HTTP status with the revoked secret",
        &"401",
        &http_status(&new_secret, "GET", "/version")?.trim(),
    )?;
    ensure!(!file.exists(), "the file of the revoked token still exists");
    ctx.sh(node, "! grep ansible /etc/pve/user.cfg /etc/pve/priv/token.cfg").map(drop)
}

fn settings(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let variables = format!(
        "pve_migration_network={} pve_notification_mail=admin@example.org pve_monitoring_smarthost=127.0.0.1:25 \
         pve_monitoring_login=jane pve_monitoring_password={PASSWORD} pve_backup_storage=backup pve_backup_keep=keep-last=3",
        LINKS[1].subnet()
    );
    let play = |playbook: &str, label: &str| ctx.play(playbook, label).args(["-e", &variables]);
    start_mail_server(ctx, nodes[0])?;
    let before = ctx.baseline(nodes)?;
    ensure_refused(
        &play("datacenter.yml", "no-mail-server").run()?,
        &["[ERROR mail-server] pve2 cannot reach"],
    )?;
    ctx.ensure_unchanged(&before)?;

    start_mail_server(ctx, nodes[1])?;
    let deployed = play("deploy.yml", "deploy").succeed()?;
    ensure!(
        deployed.output.contains("101 (no backup yet)"),
        "the guest without a backup is not reported:\n{}",
        deployed.output
    );
    let second_run = play("datacenter.yml", "again").args(["-vvv"]).succeed()?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    ensure!(!second_run.output.contains(PASSWORD), "the output contains the mail server password");
    for node in nodes {
        ensure_eq(
            "test messages",
            &"1",
            &ctx.sh(*node, "grep -c '^To: admin@example.org' /root/mail")?.trim(),
        )?;
    }
    let stored = ctx.sh(nodes[1], "cd /etc/pve; cat datacenter.cfg jobs.cfg priv/notifications.cfg")?;
    for line in [&format!("network={}", LINKS[1].subnet()), "prune-backups keep-last=3", PASSWORD] {
        ensure!(stored.contains(line), "{line} is missing from the configuration:\n{stored}");
    }
    Ok(())
}

fn backups(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    for (date, is_reported) in [("2 days ago", true), ("now", false)] {
        let name = format!("vzdump-lxc-101-$(date -d '{date}' +%Y_%m_%d-%H_%M_%S).tar.zst");
        ctx.sh(node, &format!("mkdir -p /mnt/backup/dump && touch /mnt/backup/dump/{name}"))?;
        let output = ctx.play("check.yml", "check").succeed()?.output;
        ensure_eq(
            &format!("whether a backup dated \"{date}\" causes a warning"),
            &is_reported,
            &output.contains("backups-recent"),
        )?;
    }
    Ok(())
}

/// Starts a mail server on a node, because the lab's Debian has none.
pub(crate) fn start_mail_server(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.lab.write(node, "/root/receiver.py", RECEIVER_SCRIPT)?;
    ctx.sh(node, "systemd-run --quiet --unit receiver python3 /root/receiver.py")?;
    ctx.wait_until(node, "ss -ltn | grep -q :25")
}
