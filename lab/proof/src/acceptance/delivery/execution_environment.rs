//! Follows `docs/awx.md`: builds its execution environment, and runs playbooks in it with ansible-runner. No registry
//! is used, so the base image comes from mmdebstrap.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lab_nodes::base;
use xtask::command::{self, Cmd};
use xtask::newcomer::{commands, file};
use xtask::{lab_number, package, tool, tree, venv};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_failed};
use crate::acceptance::play::Run;
use crate::lab::LINKS;

const PAGE: &str = "docs/awx.md";
const PAGE_IMAGE: &str = "sddc-pve-ee";
const PREVIEW_OPTION: &str = "--cmdline=--check";
const CERTIFICATES: &str = "/etc/ssl/certs/ca-certificates.crt";
const BACKUP_PLAYBOOK: &str = "- ansible.builtin.import_playbook: sddc.pve.backup\n";

/// The reader's directory, with the page that they follow.
struct Job<'s, 'a> {
    ctx: &'s ScenarioContext<'a>,
    dir: PathBuf,
    page: String,
    image: String,
}

pub fn run(ctx: &ScenarioContext<'_>) -> Result<()> {
    let page = fs::read_to_string(ctx.project.path(PAGE)).context(PAGE)?;
    let image = format!("{PAGE_IMAGE}{}", lab_number::suffix());
    let job = Job { ctx, dir: ctx.dir().join("job"), page, image };
    let base_image = format!("{}-base", job.image);
    let result = job.build(&base_image).and_then(|()| job.form_cluster()).and_then(|()| job.back_up());
    Cmd::new("docker").args(["image", "rm", "--force", &job.image, &base_image]).output()?;
    result.and_then(|()| ctx.lab.down(false))
}

impl Job<'_, '_> {
    fn build(&self, base_image: &str) -> Result<()> {
        let tarball = package::package(self.ctx.project, &self.ctx.dir().join("packages"))?.tarball;
        for name in ["execution-environment.yml", "project/site.yml", "env/envvars"] {
            self.write(name, file(&self.page, name)?)?;
        }
        fs::copy(&tarball, self.dir.join(tarball.file_name().unwrap_or_default()))?;
        import_debian(&self.ctx.dir(), base_image)?;
        let options =
            format!("--build-arg EE_BASE_IMAGE={base_image} --extra-build-cli-args=--network=host -v3");
        let build = self.documented("build", "ansible-builder ", |command| format!("{command} {options}"))?;
        ensure!(build.is_success, "the image was not built:\n{}", command::tail(&build.output));
        Ok(())
    }

    fn form_cluster(&self) -> Result<()> {
        let nodes = self.ctx.fresh(3)?;
        let hosts: String = nodes
            .iter()
            .map(|node| {
                format!(
                    "{node} ansible_host={} pve_link1={}\n",
                    node.address(LINKS[0]),
                    node.address(LINKS[1])
                )
            })
            .collect();
        self.write(
            "inventory/hosts.ini",
            &format!("[proxmox_nodes]\n{hosts}[proxmox_nodes:vars]\nansible_user=root\n"),
        )?;
        fs::copy(self.ctx.project.lab().join("id_ed25519"), self.dir.join("env/ssh_key"))?;
        ensure_failed(&self.play("unknown-hosts", "site.yml", "")?, &["Host key verification failed"])?;
        fs::copy(self.ctx.project.lab().join("known_hosts"), self.dir.join("project/known_hosts"))?;
        let before = self.ctx.baseline(&nodes)?;
        let preview = self.play("preview", "site.yml", PREVIEW_OPTION)?;
        ensure!(preview.is_success, "{}", command::tail(&preview.output));
        self.ctx.ensure_unchanged(&before)?;
        let run = self.play("site", "site.yml", "")?;
        ensure!(run.is_success && run.output.contains(" is healthy."), "{}", command::tail(&run.output));
        self.ctx.await_healthy(&nodes)
    }

    fn back_up(&self) -> Result<()> {
        self.write("project/backup.yml", BACKUP_PLAYBOOK)?;
        let volume = self.ctx.dir().join("archives");
        fs::create_dir_all(&volume)?;
        let mount = format!("--container-volume-mount {}:/archives", volume.display());
        // AWX sets `awx_job_id` in every job.
        for (label, variables, is_refused) in [
            ("container", "pve_archive_dir: /tmp", true),
            ("awx", "awx_job_id: 1", true),
            ("awx-temporary", "awx_job_id: 1\npve_archive_dir: /tmp\npve_archive_temporary: true", false),
            ("awx-volume", "awx_job_id: 1\npve_archive_dir: /archives", false),
            ("project", "", false),
        ] {
            self.write(
                "env/extravars",
                &format!("pve_archive_password: correct-horse-battery\n{variables}\n"),
            )?;
            let run = self.play(&format!("backup-{label}"), "backup.yml", &mount)?;
            let outcome = (run.is_success, run.output.contains("is discarded when the job ends"));
            ensure_eq(&format!("success and refusal of {label}"), &(!is_refused, is_refused), &outcome)?;
        }
        for dir in [volume, self.dir.join("project")] {
            let count = tree::list(&dir)?
                .iter()
                .filter(|path| path.extension().is_some_and(|end| end == "age"))
                .count();
            ensure_eq(&format!("archives in {}", dir.display()), &1, &count)?;
        }
        Ok(())
    }

    fn play(&self, label: &str, playbook: &str, options: &str) -> Result<Run> {
        let (network, address) = (LINKS[0].network(), LINKS[0].address(200));
        self.documented(label, "ansible-runner ", |command| {
            let command = command.replace("site.yml", playbook).replace(PREVIEW_OPTION, "");
            format!(
                "{command} --container-option=--network={network} --container-option=--ip={address} {options}"
            )
        })
    }

    /// Runs the command of the page that begins with `prefix`, as `adapt` changes it.
    fn documented(&self, label: &str, prefix: &str, adapt: impl Fn(&str) -> String) -> Result<Run> {
        let command =
            commands(&self.page, prefix).pop().with_context(|| format!("{PAGE} does not run {prefix}"))?;
        let command = adapt(&command.replace(PAGE_IMAGE, &self.image));
        let log = self.ctx.dir().join(format!("{label}.log"));
        let status = venv::program(self.ctx.project, prefix.trim_end())
            .args(command.split_whitespace().skip(1))
            .dir(&self.dir)
            .log(&fs::File::create(&log)?)?;
        Ok(Run::parse(
            String::from_utf8_lossy(&fs::read(&log)?).into_owned(),
            status.success(),
            Duration::ZERO,
        ))
    }

    fn write(&self, name: &str, text: &str) -> Result<()> {
        let path = self.dir.join(name);
        fs::create_dir_all(path.parent().unwrap_or(&path))?;
        fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))
    }
}

/// Creates a minimal Debian image, which uses this host's mirror and trusts the same certificates for pip.
fn import_debian(dir: &Path, image: &str) -> Result<()> {
    tool::require("mmdebstrap", "mmdebstrap")?;
    let (options, archive) = (dir.join("apt.conf"), dir.join("debian.tar"));
    fs::write(&options, base::apt_options()?)?;
    Cmd::new("mmdebstrap")
        .args([
            "--quiet",
            "--variant=minbase",
            &format!("--customize-hook=upload {CERTIFICATES} /etc/pip.crt"),
        ])
        .args([format!("--keyring={}", base::KEYRING), format!("--aptopt={}", options.display())])
        .arg(base::SUITE)
        .arg(&archive)
        .arg(base::mirror()?)
        .read()?;
    Cmd::new("docker")
        .args(["import", "--change", "ENV PIP_CERT=/etc/pip.crt"])
        .arg(&archive)
        .arg(image)
        .read()?;
    Ok(fs::remove_file(&archive)?)
}
