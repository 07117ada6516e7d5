//! The Docker and Podman operations that the lab uses, one function each. Contains nothing specific to Proxmox VE.

use std::ffi::OsStr;
use std::process::Output;
use std::sync::OnceLock;

use anyhow::{Result, bail, ensure};
use command::Cmd;

use super::layout::{Link, prefix};
use super::{log_progress, privileges};

/// A container engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    /// Docker, run as a user who has access to its daemon.
    Docker,
    /// Podman, run as root, because the lab host cannot reach the addresses of rootless containers.
    Podman,
}

static SELECTED: OnceLock<Engine> = OnceLock::new();

/// Selects the engine for this process: the requested one, or the first one that responds. Docker is used if this is
/// never called.
pub fn select(requested: Option<Engine>) -> Result<Engine> {
    let mut reasons = Vec::new();
    for engine in [Engine::Docker, Engine::Podman] {
        if requested.is_none_or(|requested| requested == engine) {
            match check_available(engine) {
                Ok(()) => return Ok(*SELECTED.get_or_init(|| engine)),
                Err(error) => reasons.push(format!("{error:#}")),
            }
        }
    }
    bail!("no usable container engine was found on this host:\n  {}", reasons.join("\n  "))
}

fn check_available(engine: Engine) -> Result<()> {
    if engine == Engine::Podman {
        privileges::require_program("podman", "podman")?;
        privileges::require_root("Podman for the lab")?;
        return privileges::as_root("podman").arg("info").read().map(drop);
    }
    privileges::require_program("docker", "docker.io")?;
    let version = Cmd::new("docker").arg("--version").read()?;
    ensure!(!version.contains("podman"), "docker is only an alias for podman");
    let Ok(info) =
        Cmd::new("docker").args(["info", "--format", "{{.OperatingSystem}} {{.SecurityOptions}}"]).read()
    else {
        bail!("Docker does not respond: start it, and run this as root or as a member of the docker group");
    };
    ensure!(
        !info.contains("Docker Desktop") && !info.contains("name=rootless"),
        "container addresses are not reachable with Docker Desktop or rootless Docker: use Docker Engine"
    );
    Ok(())
}

fn is_podman() -> bool {
    SELECTED.get() == Some(&Engine::Podman)
}

/// Returns the command line that starts the engine's client.
pub(crate) fn client_argv() -> Vec<&'static str> {
    if is_podman() { [privileges::sudo(), &["podman"]].concat() } else { vec!["docker"] }
}

/// Returns a command that runs the engine's client with `args`.
pub fn client<S: AsRef<OsStr>>(args: impl IntoIterator<Item = S>) -> Cmd {
    let argv = client_argv();
    Cmd::new(argv[0]).args(&argv[1..]).args(args)
}

/// Creates the network of a link. The nodes have a gateway like real hosts, but it leads nowhere, so they cannot
/// download anything.
pub(crate) fn create_network(link: Link) -> Result<()> {
    let bridge = format!("--opt=com.docker.network.bridge.name={}", link.bridge());
    let isolation = if is_podman() {
        ["--internal", "--disable-dns"]
    } else {
        ["--opt=com.docker.network.bridge.enable_ip_masquerade=false", &bridge]
    };
    let addresses = ["--subnet", &link.subnet(), "--gateway", &link.gateway(), &link.network()];
    client(["network", "create"]).args(isolation).args(addresses).read().map(drop)
}

/// Adds or removes the rule that lets the nodes on a link reach each other through the lab host's packet filter. Docker
/// configures the filter to drop forwarded traffic, even within a bridge, and adds such a rule itself. Podman does not
/// add one for an internal network.
pub(crate) fn allow_forwarding(link: Link, is_allowed: bool) -> Result<()> {
    let iptables = |verb: &str| privileges::as_root("iptables").args(["--wait", verb, "FORWARD"]);
    let rule = |verb: &str| iptables(verb).args(["-s", &link.subnet(), "-d", &link.subnet(), "-j", "ACCEPT"]);
    if !is_podman() || rule("--check").succeeds() == is_allowed {
        return Ok(());
    }
    // On a host without iptables, the command fails and no rule is needed.
    let is_dropping = || iptables("--list-rules").read().is_ok_and(|rules| rules.contains("-P FORWARD DROP"));
    match is_allowed {
        true if !is_dropping() => Ok(()),
        true => rule("--insert").read().map(drop),
        false => rule("--delete").read().map(drop),
    }
}

/// A container of the lab.
#[derive(Debug, PartialEq, Eq)]
pub struct Container {
    /// The container name.
    pub name: String,
    /// The state that the engine reports, such as `running`, `exited` or `created`.
    pub state: String,
    /// The name that the image had when the container was created.
    pub image: String,
    /// The public SSH key that is authorised for root.
    pub key: String,
}

/// The container label that records the authorised SSH key.
pub const KEY_LABEL: &str = "sddc-pve.key";

/// Lists all containers of the lab.
pub fn containers() -> Result<Vec<Container>> {
    // Podman's top-level `.State` is a human-readable sentence.
    let (state, label) =
        if is_podman() { (".ListContainer.State", "index .Labels") } else { (".State", ".Label") };
    let format = format!("{{{{.Names}}}} {{{{{state}}}}} {{{{.Image}}}} {{{{{label} \"{KEY_LABEL}\"}}}}");
    let filter = format!("name=^{}", prefix());
    let listing = client(["ps", "--all", "--no-trunc", "--filter", &filter, "--format", &format]).read()?;
    Ok(listing.lines().filter_map(parse_container).collect())
}

fn parse_container(line: &str) -> Option<Container> {
    let mut fields = line.split(' ');
    let mut next_field = || fields.next().map(str::to_owned);
    Some(Container {
        name: next_field()?,
        state: next_field()?,
        image: without_registry(&next_field()?),
        key: next_field().unwrap_or_default(),
    })
}

/// Strips the registry that Podman prepends to image names.
fn without_registry(image: &str) -> String {
    image.rsplit('/').next().unwrap_or(image).to_owned()
}

/// Lists the names of the lab's objects of one kind, `network` or `volume`.
pub fn names(kind: &str) -> Result<Vec<String>> {
    let mut names = list_lab_objects(&[kind, "ls", "--format", "{{.Name}}"])?;
    names.retain(|name| super::layout::belongs_to_lab(name));
    Ok(names)
}

/// Lists the lab's images as `repository:tag`.
pub fn images() -> Result<Vec<String>> {
    list_lab_objects(&["images", "--format", "{{.Repository}}:{{.Tag}}"])
}

fn list_lab_objects(args: &[&str]) -> Result<Vec<String>> {
    Ok(client(args)
        .read()?
        .lines()
        .map(without_registry)
        .filter(|name| name.starts_with(&prefix()))
        .collect())
}

/// Starts building a command that creates or runs a container. By default Podman raises the resource limits, which
/// fails on small virtual machines.
pub(crate) fn container(verb: &str) -> Cmd {
    let limits = ["--ulimit=nofile=16384", "--ulimit=nproc=16384"];
    client([verb]).args(limits.into_iter().filter(|_| is_podman()))
}

/// Removes containers immediately. By default Podman gives each one ten seconds to shut down.
pub(crate) fn remove(containers: &[String]) -> Result<()> {
    client(["rm", "--force", "--volumes"])
        .args(is_podman().then_some("--time=0"))
        .args(containers)
        .read()
        .map(drop)
}

/// Returns whether the engine has an object of this kind and name.
pub fn exists(kind: &str, name: &str) -> bool {
    client([kind, "inspect", name]).succeeds()
}

/// Disconnects containers that no longer exist from a lab network. When the engine removes several containers
/// concurrently, it occasionally fails to disconnect one, and then refuses to remove the network or to reuse the
/// address.
pub fn disconnect_stale(network: &str) -> Result<()> {
    if is_podman() {
        return Ok(());
    }
    let existing = containers()?;
    for name in attached_containers(network)?.iter().filter(|name| name.starts_with(&prefix())) {
        if !existing.iter().any(|container| container.name == *name) {
            log_progress(&format!("disconnecting the removed container {name} from {network}"));
            client(["network", "disconnect", "--force", network, name]).read()?;
        }
    }
    Ok(())
}

/// Removes a lab network. The engine can lose count of the attached containers and refuse to remove a network that is
/// empty. Such a network is kept, and the next lab reuses it.
pub fn remove_network(network: &str) -> Result<()> {
    if is_podman() {
        let bridge = client(["network", "inspect", "--format", "{{.NetworkInterface}}", network]).read()?;
        client(["network", "rm", network]).read()?;
        // Podman may leave the bridge behind, and then refuses to assign its addresses to the next lab.
        if std::path::Path::new("/sys/class/net").join(bridge.trim()).join("bridge").exists() {
            privileges::as_root("ip").args(["link", "delete", bridge.trim()]).read()?;
        }
        return Ok(());
    }
    disconnect_stale(network)?;
    match client(["network", "rm", network]).read() {
        Err(error) if attached_containers(network)?.is_empty() => {
            log_progress(&format!(
                "{network} could not be removed although it is empty ({error:#}): the engine releases it when it is \
                 restarted"
            ));
            Ok(())
        }
        result => result.map(drop),
    }
}

/// Returns the names of the containers that are attached to a network.
fn attached_containers(network: &str) -> Result<Vec<String>> {
    let format = "{{range .Containers}}{{.Name}}\n{{end}}";
    let listing = client(["network", "inspect", "--format", format, network]).read()?;
    Ok(listing.lines().filter(|name| !name.is_empty()).map(str::to_owned).collect())
}

/// Runs a program in a container. The caller must check the exit status, which is 124 if the program ran for longer
/// than `seconds`.
pub fn exec(container: &str, argv: &[&str], seconds: u64) -> Result<Output> {
    Cmd::new("timeout")
        .arg(seconds.to_string())
        .args(client_argv())
        .args(["exec", container])
        .args(argv)
        .output()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_and_podman_listings_parse_to_the_same_container() {
        let docker = parse_container("sddc-pve-pve2 exited sddc-pve-node:12 AB").unwrap();
        assert_eq!((docker.state.as_str(), docker.key.as_str()), ("exited", "AB"));
        assert_eq!(parse_container("sddc-pve-pve2 exited localhost/sddc-pve-node:12 AB"), Some(docker));
    }
}
