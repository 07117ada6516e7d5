//! Prints the table of `cargo xtask lab status`.

use anyhow::Result;

use lab_nodes::cable;
use lab_nodes::engine::{self, Container};
use lab_nodes::layout::{DELAYS_FILE, LINKS, Node};

const STATUS_SCRIPT: &str = "systemctl is-system-running; \
                    corosync-quorumtool -s 2>/dev/null | sed -n 's/^Quorate: *//p' | grep . || echo -; \
                    cat \"$0\" 2>/dev/null || echo 1";

/// Prints one line per node.
pub fn print() -> Result<()> {
    let mut containers = engine::containers()?;
    containers.sort_by(|a, b| (a.name.len(), &a.name).cmp(&(b.name.len(), &b.name)));
    if containers.is_empty() {
        println!("there is no lab: create one with `cargo xtask lab up`");
        return Ok(());
    }
    println!(
        "{:<6} {:<13} {:<13} {:<9} {:<9} {:<9} {:<7} image",
        "node", "link 0", "link 1", "power", "system", "quorate", "delays"
    );
    for container in &containers {
        let Some(node) = Node::from_container(&container.name) else { continue };
        println!("{}", line(node, container)?);
    }
    Ok(())
}

fn line(node: Node, container: &Container) -> Result<String> {
    let mut links = Vec::new();
    let mut values = vec!["-".to_owned(); 3];
    let is_on = container.state == "running";
    if is_on {
        let output = engine::exec(&container.name, &["sh", "-c", STATUS_SCRIPT, DELAYS_FILE], 20)?;
        let output = String::from_utf8_lossy(&output.stdout).into_owned();
        for (index, value) in output.lines().take(3).enumerate() {
            values[index] = value.to_owned();
        }
    }
    for link in LINKS {
        let is_cut = is_on && !cable::is_plugged(node, link).unwrap_or(true);
        links.push(if is_cut { "unplugged".to_owned() } else { node.address(link) });
    }
    Ok(format!(
        "{node:<6} {:<13} {:<13} {:<9} {:<9} {:<9} {:<7} {}",
        links[0],
        links[1],
        if is_on { "on" } else { "off" },
        values[0],
        values[1],
        values[2],
        container.image,
    ))
}
