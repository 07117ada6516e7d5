//! What the lab asks of Docker or Podman, one function a question. Knows nothing of PVE.

use std::ffi::OsStr;
use std::process::Output;
use std::sync::OnceLock;

use anyhow::{Result, bail, ensure};
use command::Cmd;

use super::layout::{Link, prefix};
use super::{rights, say};

/// What runs containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    /// As a user who may talk to its daemon.
    Docker,
    /// As root: this machine can't reach the containers of other users at their addresses.
    Podman,
}

static CHOSEN: OnceLock<Engine> = OnceLock::new();

/// Has this process use an engine: the wanted one, or else the first that answers. Docker, where nobody chooses.
pub fn choose(wanted: Option<Engine>) -> Result<Engine> {
    let mut reasons = Vec::new();
    for engine in [Engine::Docker, Engine::Podman] {
        if wanted.is_none_or(|wanted| wanted == engine) {
            match answers(engine) {
                Ok(()) => return Ok(*CHOSEN.get_or_init(|| engine)),
                Err(error) => reasons.push(format!("{error:#}")),
            }
        }
    }
    bail!("this machine can't run containers:\n  {}", reasons.join("\n  "))
}

fn answers(engine: Engine) -> Result<()> {
    if engine == Engine::Podman {
        rights::need("podman", "podman")?;
        rights::need_root("Podman for the lab")?;
        return rights::as_root("podman").arg("info").read().map(drop);
    }
    rights::need("docker", "docker.io")?;
    let version = Cmd::new("docker").arg("--version").read()?;
    ensure!(!version.contains("podman"), "docker is only another name of podman");
    let Ok(info) =
        Cmd::new("docker").args(["info", "--format", "{{.OperatingSystem}} {{.SecurityOptions}}"]).read()
    else {
        bail!("Docker does not answer: start it, and be root or in the group docker");
    };
    ensure!(
        !info.contains("Docker Desktop") && !info.contains("name=rootless"),
        "containers of Docker Desktop and of rootless Docker can't be reached at their addresses: use Docker Engine"
    );
    Ok(())
}

fn is_podman() -> bool {
    CHOSEN.get() == Some(&Engine::Podman)
}

/// The words that start the engine's client.
pub(crate) fn words() -> Vec<&'static str> {
    if is_podman() { [rights::sudo(), &["podman"]].concat() } else { vec!["docker"] }
}

/// The engine's client with these arguments.
pub fn client<S: AsRef<OsStr>>(args: impl IntoIterator<Item = S>) -> Cmd {
    let words = words();
    Cmd::new(words[0]).args(&words[1..]).args(args)
}

/// Makes a link's network. The nodes have a way out, as hosts have, that leads nowhere: nothing can be fetched.
pub(crate) fn make_network(link: Link) -> Result<()> {
    let bridge = format!("--opt=com.docker.network.bridge.name={}", link.bridge());
    let closed = match is_podman() {
        true => ["--internal", "--disable-dns"],
        false => ["--opt=com.docker.network.bridge.enable_ip_masquerade=false", &bridge],
    };
    let addresses = ["--subnet", &link.subnet(), "--gateway", &link.gateway(), &link.network()];
    client(["network", "create"]).args(closed).args(addresses).read().map(drop)
}

/// Lets the nodes of a link reach each other through this machine's packet filter, or takes that rule away. Docker has it drop
/// what is forwarded, also within a bridge, and makes such a rule itself. Podman makes none for a network without a way out.
pub(crate) fn let_through(link: Link, is_wanted: bool) -> Result<()> {
    let iptables = |verb: &str| rights::as_root("iptables").args(["--wait", verb, "FORWARD"]);
    let rule = |verb: &str| iptables(verb).args(["-s", &link.subnet(), "-d", &link.subnet(), "-j", "ACCEPT"]);
    if !is_podman() || rule("--check").succeeds() == is_wanted {
        return Ok(());
    }
    // A machine without iptables drops nothing by it.
    let is_dropping = || iptables("--list-rules").read().is_ok_and(|rules| rules.contains("-P FORWARD DROP"));
    match is_wanted {
        true if !is_dropping() => Ok(()),
        true => rule("--insert").read().map(drop),
        false => rule("--delete").read().map(drop),
    }
}

/// A container of the lab.
#[derive(Debug, PartialEq, Eq)]
pub struct Container {
    /// Its name.
    pub name: String,
    /// `running`, `exited`, `created`, …
    pub state: String,
    /// The image that it was made of, as named then.
    pub image: String,
    /// The key that its root lets in.
    pub key: String,
}

/// The label that reports which key a container lets in.
pub const KEY_LABEL: &str = "sddc-pve.key";

/// Every container of the lab.
pub fn containers() -> Result<Vec<Container>> {
    // Podman's own `.State` is a sentence for people.
    let (state, label) =
        if is_podman() { (".ListContainer.State", "index .Labels") } else { (".State", ".Label") };
    let format = format!("{{{{.Names}}}} {{{{{state}}}}} {{{{.Image}}}} {{{{{label} \"{KEY_LABEL}\"}}}}");
    let filter = format!("name=^{}", prefix());
    let listed = client(["ps", "--all", "--no-trunc", "--filter", &filter, "--format", &format]).read()?;
    Ok(listed.lines().filter_map(parse_container).collect())
}

fn parse_container(line: &str) -> Option<Container> {
    let mut words = line.split(' ');
    let mut next = || words.next().map(str::to_owned);
    Some(Container { name: next()?, state: next()?, image: bare(&next()?), key: next().unwrap_or_default() })
}

/// Podman puts a registry before the name of an image.
fn bare(image: &str) -> String {
    image.rsplit('/').next().unwrap_or(image).to_owned()
}

/// The names that a listing command (`network ls`, `volume ls`) gives for the lab.
pub fn names(kind: &str) -> Result<Vec<String>> {
    let mut names = listed(&[kind, "ls", "--format", "{{.Name}}"])?;
    names.retain(|name| super::layout::is_made(name));
    Ok(names)
}

/// The lab's images, as `repository:tag`.
pub fn images() -> Result<Vec<String>> {
    listed(&["images", "--format", "{{.Repository}}:{{.Tag}}"])
}

fn listed(args: &[&str]) -> Result<Vec<String>> {
    Ok(client(args).read()?.lines().map(bare).filter(|name| name.starts_with(&prefix())).collect())
}

/// Begins the command that makes or runs a container. Podman would raise its limits, which small virtual machines refuse.
pub(crate) fn container(verb: &str) -> Cmd {
    let limits = ["--ulimit=nofile=16384", "--ulimit=nproc=16384"];
    client([verb]).args(limits.into_iter().filter(|_| is_podman()))
}

/// Removes containers at once: Podman would first give each ten seconds to shut down.
pub(crate) fn remove(containers: &[String]) -> Result<()> {
    client(["rm", "--force", "--volumes"])
        .args(is_podman().then_some("--time=0"))
        .args(containers)
        .read()
        .map(drop)
}

/// Whether an object is there.
pub fn exists(kind: &str, name: &str) -> bool {
    client([kind, "inspect", name]).succeeds()
}

/// Frees a network of the lab from containers that are gone: the engine, when it removes several at once, now and then
/// forgets to take one off, and then neither removes the network nor gives the address again.
pub fn let_go(network: &str) -> Result<()> {
    if is_podman() {
        return Ok(());
    }
    let there = containers()?;
    for name in attached(network)?.iter().filter(|name| name.starts_with(&prefix())) {
        if !there.iter().any(|container| container.name == *name) {
            say(&format!("taking {name}, which is gone, off {network}"));
            client(["network", "disconnect", "--force", network, name]).read()?;
        }
    }
    Ok(())
}

/// Removes a network of the lab. The engine may also have lost count of what was on it, and then refuses though nothing is:
/// such a network is used again by the next lab.
pub fn remove_network(network: &str) -> Result<()> {
    if is_podman() {
        let bridge = client(["network", "inspect", "--format", "{{.NetworkInterface}}", network]).read()?;
        client(["network", "rm", network]).read()?;
        // Podman may leave the bridge behind, and then refuses its addresses to the next lab.
        if std::path::Path::new("/sys/class/net").join(bridge.trim()).join("bridge").exists() {
            rights::as_root("ip").args(["link", "delete", bridge.trim()]).read()?;
        }
        return Ok(());
    }
    let_go(network)?;
    match client(["network", "rm", network]).read() {
        Err(error) if attached(network)?.is_empty() => {
            say(&format!(
                "{network} stays, though nothing is on it ({error:#}): the engine lets go of it when it is restarted"
            ));
            Ok(())
        }
        removed => removed.map(drop),
    }
}

/// Names of what is on a network.
fn attached(network: &str) -> Result<Vec<String>> {
    let format = "{{range .Containers}}{{.Name}}\n{{end}}";
    let listed = client(["network", "inspect", "--format", format, network]).read()?;
    Ok(listed.lines().filter(|name| !name.is_empty()).map(str::to_owned).collect())
}

/// Runs a program in a container; its exit status is the caller's to judge. 124: it took longer than `seconds`.
pub fn exec(container: &str, argv: &[&str], seconds: u64) -> Result<Output> {
    Cmd::new("timeout").arg(seconds.to_string()).args(words()).args(["exec", container]).args(argv).output()
}

/// The same by way of the container's namespaces, a tenth of the cost: for who asks very often, on the engine's own machine.
pub fn enter(container: &str, argv: &[&str], seconds: u64) -> Result<Output> {
    let process = client(["inspect", "--format", "{{.State.Pid}}", container]).read()?;
    let process = process.trim();
    ensure!(process != "0", "{container} does not run");
    Cmd::new("timeout")
        .arg(seconds.to_string())
        .args(["nsenter", "--target", process])
        .args([
            "--mount",
            "--uts",
            "--ipc",
            "--net",
            "--pid",
            "--cgroup",
            "--",
            "env",
            "--ignore-environment",
        ])
        .args(["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"])
        .args(argv)
        .dir("/")
        .output()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_engines_list_a_container_alike() {
        let docker = parse_container("sddc-pve-pve2 exited sddc-pve-node:12 AB").unwrap();
        assert_eq!((docker.state.as_str(), docker.key.as_str()), ("exited", "AB"));
        assert_eq!(parse_container("sddc-pve-pve2 exited localhost/sddc-pve-node:12 AB"), Some(docker));
    }
}
