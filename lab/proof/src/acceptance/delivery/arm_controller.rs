//! The scenario in which the controller is Debian on arm64, emulated by qemu-user.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use lab_nodes::base;

use crate::acceptance::container::Container;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Play;
use xtask::command::Cmd;
use xtask::package::{self, Packages};
use xtask::project::Project;
use xtask::{tool, tree, venv};

/// The Debian packages of the controller. It has no compiler.
const PACKAGES: &str = "base-files,coreutils,dash,libc-bin,netbase,openssh-client,python3,python3-pip";
/// The rule that makes the kernel start arm64 programs with QEMU.
const BINFMT_RULE: &str = "/usr/lib/binfmt.d/qemu-aarch64.conf";
/// Runs a command in the root `$1`, with the checkout `$2` and the rule `$3`. The mounts and the rule exist only in
/// new namespaces, so the host does not change. Linux has binfmt_misc in user namespaces since 6.7.
const ENTER_SCRIPT: &str = r#"
    root=$1 checkout=$2 rule=$3; shift 3
    mkdir -p "$root$checkout"
    mount --bind "$checkout" "$root$checkout"
    mount --rbind /dev "$root/dev"
    mount --rbind /proc "$root/proc"
    exec unshare --map-root-user --mount --wd "$root" sh -ec '
        mount -t binfmt_misc binfmt_misc proc/sys/fs/binfmt_misc
        cat "$0" >proc/sys/fs/binfmt_misc/register
        exec chroot . "$@"' "$rule" /usr/bin/env --ignore-environment --chdir "$checkout" "$@"
"#;

/// Installs the wheel and the tarball on the controller. Each forms a cluster, and the playbook `lab` is refused.
pub fn run(ctx: &ScenarioContext<'_>) -> Result<()> {
    let packages = package::package(ctx.project, &ctx.dir().join("packages"))?;
    let controller = create(ctx.project)?;
    for (format, collections) in install(ctx.project, &controller, &packages)? {
        let play = |playbook: &str| {
            Play::new(
                ctx.project,
                format!("sddc.pve.{playbook}"),
                ctx.dir().join(format!("{format}-{playbook}.log")),
            )
            .container(Some(controller.clone()))
            .env("ANSIBLE_COLLECTIONS_PATH", collections)
            // The emulated ssh is slow.
            .env("ANSIBLE_TIMEOUT", "60")
        };
        let nodes = ctx.fresh(3)?;
        let refused = play("lab").run()?;
        ensure!(
            !refused.is_success && refused.output.contains("use a Linux x86_64 controller"),
            "the playbook lab from the {format} was not refused:\n{}",
            refused.output
        );
        play("site").succeed().with_context(|| format!("site from the {format}"))?;
        ctx.await_healthy(&nodes)?;
        play("check").succeed().with_context(|| format!("check from the {format}"))?;
    }
    Ok(())
}

/// Returns a command that runs in the arm64 root, in the checkout. Append variables, then the program.
pub fn enter(project: &Project, root: &Path, packages: &Path) -> Cmd {
    Cmd::new("unshare")
        .args(["--mount", "sh", "-ec", ENTER_SCRIPT, "enter"])
        .args([root, project.root(), Path::new(BINFMT_RULE)])
        .args(["HOME=/root", "LC_ALL=C.UTF-8", "PATH=/usr/bin:/usr/sbin"])
        // QEMU's default processor has pointer authentication, which is very slow to emulate.
        .arg("QEMU_CPU=cortex-a72")
        .arg(format!("PYTHONPATH={}", packages.display()))
}

/// Unpacks Debian for arm64, and adds the newest tested ansible-core.
fn create(project: &Project) -> Result<Container> {
    tool::require("mmdebstrap", "mmdebstrap")?;
    tool::ensure_installed(BINFMT_RULE, "qemu-user-static", || Path::new(BINFMT_RULE).exists())?;
    let dir = project.target().join("controllers/arm64");
    tree::remove(&dir)?;
    fs::create_dir_all(&dir)?;
    let (options, root) = (dir.join("apt.conf"), dir.join("root"));
    fs::write(&options, base::apt_options()?)?;
    // The packages are only unpacked, because running their scripts under QEMU would take minutes.
    Cmd::new("mmdebstrap")
        .args(["--quiet", "--variant=extract", "--architectures=arm64", &format!("--include={PACKAGES}")])
        .args([format!("--keyring={}", base::KEYRING), format!("--aptopt={}", options.display())])
        .arg(base::SUITE)
        .arg(&root)
        .arg(base::mirror()?)
        .read()?;
    configure(&root)?;
    let [.., newest] = venv::TESTED_VERSIONS;
    Container::on_arm(project, newest, root)
}

/// Writes the files that the packages' scripts would have created: ssh needs an account, and pip a CA bundle.
fn configure(root: &Path) -> Result<()> {
    fs::write(root.join("etc/passwd"), "root:x:0:0::/root:/bin/sh\n")?;
    fs::write(root.join("etc/group"), "root:x:0:\n")?;
    let certificates = tree::list(&root.join("usr/share/ca-certificates"))?;
    let bundle = certificates.iter().map(fs::read_to_string).collect::<Result<String, _>>()?;
    Ok(fs::write(root.join("etc/ssl/certs/ca-certificates.crt"), bundle)?)
}

/// Installs both packages with the controller's own tools. Returns each format with its collections path.
fn install(
    project: &Project,
    controller: &Container,
    packages: &Packages,
) -> Result<[(&'static str, &'static str); 2]> {
    let root = controller.arm_root.as_ref().context("the controller is not emulated")?;
    let python = || enter(project, root, &controller.packages).arg("python3");
    let machine = python().args(["-c", "import platform; print(platform.machine())"]).read()?;
    ensure_eq("architecture of the controller", &"aarch64", &machine.trim())?;
    python()
        .args(["-m", "pip", "install", "--no-index", "--no-deps", "--no-compile", "--target", "/opt/wheel"])
        .arg(&packages.wheel)
        .read()?;
    python()
        .args(["-m", "ansible", "galaxy", "collection", "install", "--offline", "-p", "/opt/tarball"])
        .arg(&packages.tarball)
        .arg("--force")
        .read()?;
    Ok([("wheel", "/opt/wheel"), ("tarball", "/opt/tarball")])
}
