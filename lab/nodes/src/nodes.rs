//! The lab as a whole: creates nodes, powers them on and off, injects faults and removes them. This is the interface
//! that the demo and the tests use.

mod execution;
mod login;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::access::Access;
use super::disks::Disks;
use super::engine::{self, Container, client};
use super::image::{Kind, Recipe};
use super::layout::{DELAYS_FILE, LINKS, Link, Node, SHARED_MOUNT, shared_volume};
use super::{cable, image, ipv6, limits, log_progress, ready, subnets};

/// Timeout for a node to boot and start its services, allowing for a busy lab host.
const BOOT_TIMEOUT: Duration = Duration::from_secs(300);
/// Container options in addition to Docker's defaults. The containers are not privileged and have no raised limits,
/// because small virtual machines refuse both. SYS_ADMIN and the device are for FUSE and systemd, and the other
/// capabilities are for corosync.
const CONTAINER_OPTIONS: &[&str] = &[
    "--cap-add=SYS_ADMIN",
    "--cap-add=NET_ADMIN",
    "--cap-add=SYS_NICE",
    "--cap-add=IPC_LOCK",
    "--cap-add=SYS_PTRACE",
    // Docker grants these by default, but Podman does not.
    "--cap-add=AUDIT_WRITE",
    "--cap-add=MKNOD",
    "--cap-add=NET_RAW",
    "--cap-add=SYS_CHROOT",
    "--security-opt=label=disable",
    "--device=/dev/fuse",
    "--security-opt=seccomp=unconfined",
    "--security-opt=apparmor=unconfined",
    "--cgroupns=private",
    "--tmpfs=/run",
    "--tmpfs=/run/lock",
    "--tmpfs=/tmp:exec,mode=1777",
    // Each connection to corosync takes 3 MiB, so a few concurrent queries would exhaust the default of 64 MiB.
    "--shm-size=512m",
    // This signal tells systemd to shut down and power off.
    "--stop-signal=SIGRTMIN+3",
];

/// The restart policy of the containers. A node that reboots exits with a non-zero status, so Docker starts it again.
const RESTART_POLICY: &str = "--restart=on-failure";

/// The first process of a node, which fixes two things before it starts systemd. With cgroup v2, the engine mounts the
/// node's cgroup read-only, which would make systemd exit. The `authorized_keys` file that the engine copied in is
/// owned by the user who requested the copy, so sshd would not trust it.
const INIT: &str = r#"[ "$(stat -fc %T /sys/fs/cgroup)" != cgroup2fs ] || mount -o remount,bind,rw /sys/fs/cgroup
    [ -L /root/.ssh/authorized_keys ] || chown -f root: /root/.ssh/authorized_keys
    exec /sbin/init"#;

/// One of the labs on this host. The lab number is selected in `layout`.
pub struct Lab<'a> {
    /// The directory that holds the lab's state on this host.
    pub(crate) dir: PathBuf,
    access: Access,
    recipe: Recipe<'a>,
    /// Number of disks for newly created nodes. With `None`, a recreated node keeps its number of disks and a new node
    /// gets none.
    pub disks: Option<u8>,
    /// Whether newly created nodes run plain Debian.
    pub is_debian: bool,
}

impl<'a> Lab<'a> {
    /// Refers to the lab whose state is stored in `dir`, whether or not it is running. Changes nothing.
    pub fn at(dir: &Path, recipe: Recipe<'a>) -> Lab<'a> {
        Lab { dir: dir.to_owned(), access: Access::at(dir), recipe, disks: None, is_debian: false }
    }

    /// Like [`Lab::at`], but also creates the SSH key if necessary. Requires the SSH client.
    pub fn open(dir: &Path, recipe: Recipe<'a>) -> Result<Lab<'a>> {
        Access::prepare(dir)?;
        Ok(Lab::at(dir, recipe))
    }

    /// Sets a different emulator binary for newly created nodes.
    pub fn use_emulator(&mut self, path: PathBuf) -> Result<()> {
        self.recipe.emulator = Box::new(move || Ok(path.clone()));
        let name_files = Kind::ALL.map(|kind| self.image_name_file(kind));
        Ok(name_files.iter().filter(|file| file.exists()).try_for_each(fs::remove_file)?)
    }

    /// Ensures that the engine has the base layer that all labs without disks share.
    pub fn ensure_base_layer(&self) -> Result<()> {
        image::build_base(&self.dir, &self.recipe, Kind::Plain)
    }

    /// Returns the path of the inventory that lists all nodes.
    pub fn inventory(&self) -> &Path {
        self.access.inventory()
    }

    /// Returns all existing nodes, whether or not they are running.
    pub fn nodes() -> Result<Vec<Node>> {
        let mut nodes: Vec<Node> = engine::containers()?
            .iter()
            .filter_map(|container| Node::from_container(&container.name))
            .collect();
        nodes.sort();
        Ok(nodes)
    }

    /// Returns the nodes that are running.
    pub fn running() -> Result<Vec<Node>> {
        let running = engine::containers()?.into_iter().filter(|container| container.state == "running");
        Ok(running.filter_map(|container| Node::from_container(&container.name)).collect())
    }

    /// Ensures that `count` nodes exist and are ready. Nodes that are already running are kept. Returns the nodes whose
    /// image or disks differ from those of a new node.
    pub fn up(&self, count: u8) -> Result<Vec<Node>> {
        if !(1..=99).contains(&count) {
            bail!("a lab must have 1 to 99 nodes, but {count} were requested");
        }
        self.check_ownership()?;
        LINKS.into_iter().try_for_each(|link| engine::allow_forwarding(link, true))?;
        let mut existing = engine::containers()?;
        // An interrupted run may have left these containers without their key or without a network.
        let unfinished = existing.extract_if(.., |container| container.state == "created");
        let unfinished: Vec<Node> =
            unfinished.filter_map(|container| Node::from_container(&container.name)).collect();
        if !unfinished.is_empty() {
            self.remove(&unfinished)?;
        }
        let state = |node: &Node| {
            existing
                .iter()
                .find(|container| container.name == node.container())
                .map(|container| &*container.state)
        };
        let nodes = Node::first(count);
        let missing: Vec<Node> = nodes.iter().copied().filter(|node| state(node).is_none()).collect();
        self.remove_stale_disks(&missing)?;
        // Build the current image for each variant that the nodes use or will use.
        let kinds = self.kinds(&nodes);
        let images: Vec<String> = kinds.iter().map(|kind| self.build_image(*kind)).collect::<Result<_>>()?;
        for node in nodes.iter().copied().filter(|node| !missing.contains(node)) {
            if state(&node) == Some("running") {
                self.plug_in(node, None)?;
            } else {
                self.power_on(node)?;
            }
        }
        self.create(&missing)?;
        let booting: Vec<Node> =
            nodes.iter().copied().filter(|node| state(node) != Some("running")).collect();
        self.wait_until_booted(&booting)?;
        self.wait_until_reachable(&nodes)?;
        let outdated = existing.iter().filter(|container| !images.contains(&container.image));
        let outdated: Vec<Node> =
            outdated.filter_map(|container| Node::from_container(&container.name)).collect();
        let has_different_disk_count =
            |node: &Node| self.disks.is_some_and(|requested| requested != self.disks().count(*node));
        Ok(nodes
            .into_iter()
            .filter(|node| outdated.contains(node) || has_different_disk_count(node))
            .collect())
    }

    /// Adds nodes to the existing ones.
    pub fn add(&self, nodes: &[Node]) -> Result<()> {
        let existing = Lab::nodes()?;
        if let Some(node) = nodes.iter().find(|node| existing.contains(node)) {
            bail!("{node} already exists: run `cargo xtask lab reset {node}` to recreate it");
        }
        self.remove_stale_disks(nodes)?;
        self.create(nodes)?;
        self.wait_until_booted(nodes)?;
        self.wait_until_reachable(nodes)
    }

    /// Recreates nodes as fresh installations with new identities.
    pub fn reset(&self, nodes: &[Node]) -> Result<()> {
        if nodes.is_empty() {
            bail!("there is no node to reset: run `cargo xtask lab up`");
        }
        // Build the images first, so that a build failure is reported before any node is removed.
        for kind in self.kinds(nodes) {
            self.image(kind)?;
        }
        self.remove(nodes)?;
        if Lab::nodes()?.is_empty() {
            // No remaining node can need the data that earlier clusters stored in the volume.
            client(["volume", "rm", "--force", &shared_volume()]).read()?;
        }
        self.create(nodes)?;
        self.wait_until_booted(nodes)?;
        self.wait_until_reachable(nodes)
    }

    /// Reinstalls a node, keeping its disks.
    pub fn reinstall(&self, node: Node) -> Result<()> {
        let image = self.image(self.kind(node))?;
        self.remove(&[node])?;
        self.create_node(node, &image, &self.disks().attach(node)?)?;
        self.wait_until_booted(&[node])?;
        self.wait_until_reachable(&[node])
    }

    /// Removes everything that the lab has created. The images are removed last, and only if `with_images` is set.
    pub fn down(&self, with_images: bool) -> Result<()> {
        let nodes = Lab::nodes()?;
        if !nodes.is_empty() {
            self.remove(&nodes)?;
        }
        self.disks().remove_all()?;
        for name in engine::names("network")? {
            engine::remove_network(&name)?;
        }
        LINKS.into_iter().try_for_each(|link| engine::allow_forwarding(link, false))?;
        for name in engine::names("volume")? {
            client(["volume", "rm", &name]).read()?;
        }
        if with_images {
            for image in engine::images()? {
                let is_removed = client(["rmi", &image]).succeeds();
                log_progress(&format!(
                    "{} the image {image}",
                    if is_removed { "removed" } else { "another object still uses" }
                ));
            }
        }
        let _ = fs::remove_file(self.delays_setting_file());
        self.access.clean_up(&nodes)
    }

    /// Powers a node on and waits until sshd and `pve-cluster` are running. Its other services may still be waiting for
    /// quorum.
    pub fn start(&self, node: Node) -> Result<()> {
        self.power_on(node)?;
        ready::listening(node, 22, BOOT_TIMEOUT)?;
        ready::wait(&format!("pve-cluster is active on {node}"), BOOT_TIMEOUT, || {
            let output = self.exec(node, &["systemctl", "is-active", "pve-cluster"])?;
            let state = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            Ok(if state == "active" { Ok(()) } else { Err(state) })
        })
    }

    /// Shuts a node down.
    pub fn stop(&self, node: Node) -> Result<()> {
        log_progress(&format!("shutting {node} down"));
        client(["stop", "--time", "60", &node.container()]).read()?;
        self.access.close_connections(node)
    }

    /// Cuts the power to a node.
    pub fn kill(&self, node: Node) -> Result<()> {
        log_progress(&format!("cutting the power to {node}"));
        client(["kill", &node.container()]).read()?;
        self.access.close_connections(node)
    }

    /// Sets whether a node stays powered off when it reboots, as if its disk or power supply had failed.
    pub fn set_stays_off(&self, node: Node, stays_off: bool) -> Result<()> {
        let policy = if stays_off { "--restart=no" } else { RESTART_POLICY };
        client(["update", policy, &node.container()]).read().map(drop)
    }

    /// Closes the SSH connections that Ansible keeps open to a node.
    pub fn close_connections(&self, node: Node) -> Result<()> {
        self.access.close_connections(node)
    }

    /// Unplugs one link of a node, or all links if `link` is `None`.
    pub fn unplug(&self, node: Node, link: Option<Link>) -> Result<()> {
        set_plugged(node, link, false)
    }

    /// Plugs one link of a node back in, or all links if `link` is `None`.
    pub fn plug_in(&self, node: Node, link: Option<Link>) -> Result<()> {
        set_plugged(node, link, true)
    }

    /// Makes a disk of a node return I/O errors, or restores it.
    pub fn set_disk_failed(&self, node: Node, number: u8, is_failed: bool) -> Result<()> {
        self.disks().set_failed(node, number, is_failed)
    }

    /// Adds an IPv6 address to each link of a node, and returns the addresses.
    pub fn add_ipv6(&self, node: Node) -> Result<Vec<String>> {
        LINKS.into_iter().map(|link| ipv6::add(node, link)).collect()
    }

    /// Returns the nodes' disks.
    pub fn disks(&self) -> Disks {
        Disks::in_lab_dir(&self.dir)
    }

    /// Removes disks that a crash left behind for nodes that no longer exist. New nodes would otherwise mistake them
    /// for their own.
    fn remove_stale_disks(&self, missing_nodes: &[Node]) -> Result<()> {
        missing_nodes.iter().try_for_each(|node| self.disks().remove(*node))
    }

    /// Returns the number of disks that a node gets when it is created.
    fn disks_for(&self, node: Node) -> u8 {
        self.disks.unwrap_or_else(|| self.disks().count(node))
    }

    fn kind(&self, node: Node) -> Kind {
        match self.disks_for(node) {
            _ if self.is_debian => Kind::Debian,
            0 => Kind::Plain,
            _ => Kind::Ceph,
        }
    }

    /// Returns the distinct image variants of `nodes`.
    fn kinds(&self, nodes: &[Node]) -> Vec<Kind> {
        let is_used = |kind: &Kind| nodes.iter().any(|node| self.kind(*node) == *kind);
        Kind::ALL.into_iter().filter(is_used).collect()
    }

    fn power_on(&self, node: Node) -> Result<()> {
        self.disks().attach(node)?;
        log_progress(&format!("starting {node}"));
        client(["start", &node.container()]).read().map(drop)
    }

    /// Builds the image if its inputs have changed, and records it for nodes that are created later.
    fn build_image(&self, kind: Kind) -> Result<String> {
        let image = image::build(&self.dir, &self.recipe, kind)?;
        fs::write(self.image_name_file(kind), &image)?;
        Ok(image)
    }

    /// Returns the image that the last `up` built, so that a reset is fast and does not depend on a source tree that is
    /// being edited.
    fn image(&self, kind: Kind) -> Result<String> {
        match fs::read_to_string(self.image_name_file(kind)) {
            Ok(image) if engine::exists("image", &image) => Ok(image),
            _ => self.build_image(kind),
        }
    }

    /// Fails if a node was started with a different lab directory, because it accepts only the key from that directory.
    pub fn check_ownership(&self) -> Result<()> {
        let key = self.access.authorized_keys().exists().then(|| self.access.public_key()).transpose()?;
        let is_foreign = |container: &Container| {
            Node::from_container(&container.name).is_some() && Some(&container.key) != key.as_ref()
        };
        match engine::containers()?.into_iter().find(is_foreign) {
            Some(Container { name, .. }) => bail!(
                "{name} was started by another user or from another checkout: use a different lab number, or take \
                 that lab down, either from where it was started or with \"force\""
            ),
            None => Ok(()),
        }
    }

    fn image_name_file(&self, kind: Kind) -> PathBuf {
        self.dir.join(format!("{}-image", kind.name()))
    }

    /// Returns the file that stores the delay setting for nodes that are created later.
    pub(super) fn delays_setting_file(&self) -> PathBuf {
        self.dir.join("delays")
    }

    fn create(&self, nodes: &[Node]) -> Result<()> {
        if nodes.is_empty() {
            return Ok(());
        }
        limits::raise(Lab::nodes()?.len() + nodes.len())?;
        for link in LINKS {
            ensure_network(link)?;
        }
        if !engine::exists("volume", &shared_volume()) {
            client(["volume", "create", &shared_volume()]).read()?;
        }
        log_progress(&format!("creating {}", join_names(nodes)));
        for kind in self.kinds(nodes) {
            let image = self.image(kind)?;
            let same_kind: Vec<Node> =
                nodes.iter().copied().filter(|node| self.kind(*node) == kind).collect();
            for_each_concurrently(&same_kind, |node| {
                self.create_node(node, &image, &self.disks().create(node, self.disks_for(node))?)
            })?;
        }
        Ok(())
    }

    fn create_node(&self, node: Node, image: &str, devices: &[PathBuf]) -> Result<()> {
        let container = node.container();
        engine::container("create")
            .args(["--name", &container, "--hostname", &node.name()])
            .args(CONTAINER_OPTIONS)
            .args(devices.iter().map(|device| format!("--device={}", device.display())))
            .arg(RESTART_POLICY)
            .arg(format!("--label={}={}", engine::KEY_LABEL, self.access.public_key()?))
            .arg(format!("--mount=type=volume,source={},target={SHARED_MOUNT}", shared_volume()))
            .args([
                "--network",
                &LINKS[0].network(),
                "--ip",
                &node.address(LINKS[0]),
                image,
                "sh",
                "-c",
                INIT,
            ])
            .read()?;
        for link in &LINKS[1..] {
            client(["network", "connect", "--ip", &node.address(*link), &link.network(), &container])
                .read()?;
        }
        self.copy_in(node, self.access.authorized_keys(), "/root/.ssh/authorized_keys")?;
        if !self.has_delays() {
            self.copy_in(node, self.delays_setting_file(), DELAYS_FILE)?;
        }
        client(["start", &container]).read().map(drop)
    }

    fn remove(&self, nodes: &[Node]) -> Result<()> {
        let containers: Vec<String> = nodes.iter().map(|node| node.container()).collect();
        log_progress(&format!("removing {}", join_names(nodes)));
        for node in nodes {
            self.access.close_connections(*node)?;
        }
        // The engine cannot find NICs that a node has renamed. As long as any process on the lab host holds a copy of
        // the engine's mounts, those NICs would stay on the network and respond in place of the next node with the same
        // address.
        let running: Vec<Node> = Lab::running()?.into_iter().filter(|node| nodes.contains(node)).collect();
        let unplug = |node| LINKS.into_iter().try_for_each(|link| cable::set(node, link, false).map(drop));
        if let Err(error) = for_each_concurrently(&running, unplug) {
            log_progress(&format!("removing a node whose cable could not be unplugged: {error:#}"));
        }
        engine::remove(&containers)?;
        engine::names("network")?.iter().try_for_each(|network| engine::disconnect_stale(network))
    }

    fn wait_until_booted(&self, nodes: &[Node]) -> Result<()> {
        if !nodes.is_empty() {
            log_progress(&format!("waiting for {} to boot", join_names(nodes)));
        }
        for_each_concurrently(nodes, |node| ready::running(node, BOOT_TIMEOUT))
    }

    fn wait_until_reachable(&self, nodes: &[Node]) -> Result<()> {
        self.access.write(&Lab::nodes()?)?;
        for_each_concurrently(nodes, |node| {
            ready::reachable(&self.access, node, BOOT_TIMEOUT)?;
            if self.is_debian { Ok(()) } else { ready::listening(node, 8006, BOOT_TIMEOUT) }
        })
    }
}

fn set_plugged(node: Node, link: Option<Link>, is_plugged: bool) -> Result<()> {
    for link in LINKS.into_iter().filter(|candidate| link.is_none_or(|requested| requested == *candidate)) {
        if cable::set(node, link, is_plugged)? {
            let verb = if is_plugged { "plugged in" } else { "unplugged" };
            log_progress(&format!("{verb} link {} of {node}", link.0));
        }
    }
    Ok(())
}

/// Creates the network of a link if it does not exist.
pub fn ensure_network(link: Link) -> Result<()> {
    if engine::exists("network", &link.network()) {
        return Ok(());
    }
    subnets::check_free(link)?;
    engine::create_network(link).with_context(|| {
        format!(
            "the lab requires the subnet {}: remove whatever else is using it, or use a different lab number",
            link.subnet()
        )
    })
}

fn join_names(nodes: &[Node]) -> String {
    nodes.iter().map(|node| node.name()).collect::<Vec<_>>().join(" ")
}

/// Runs `work` for all nodes concurrently. Waits for all of them and returns the first error.
fn for_each_concurrently(nodes: &[Node], work: impl Fn(Node) -> Result<()> + Sync) -> Result<()> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = nodes.iter().map(|node| scope.spawn(|| work(*node))).collect();
        let results: Vec<Result<()>> =
            threads.into_iter().map(|thread| thread.join().expect("worker threads do not panic")).collect();
        results.into_iter().collect()
    })
}
