//! Scenarios in which a node joins with a method other than the default.

use std::time::Duration;

use host::FileKind::File;
use serde_json::{Value, json};

use super::{Scenario, cluster_goal, site};
use crate::api::access::{SHADOW, TICKET_PREFIX, password_hash};
use crate::node::install::RUNNING_PROGRAM;
use crate::programs::ssh;
use crate::scheduler::Simulation;
use crate::world::World;

const FOUR_MODULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../molecule/modules/converge");
const FOUR_MODULES_OF_1_3: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../lab/proof/users/8cd0e11e/four-modules");
const ROOT_PASSWORD: &str = "correct horse: 100% battery";
const ADMIN_USER: &str = "clusteradmin";
/// The default of `pve_join_token_ttl`. No key that `site` issues is valid for longer.
const MAX_KEY_LIFETIME: Duration = Duration::from_hours(1);
/// The comment on the section that the `ssh` method adds to root's SSH configuration.
const SSH_CONFIG_SECTION: &str = "# sddc.pve, for the time of a join";
const PASSWORD_TIMER: &str = "sddc-pve-restore-password.timer";

pub fn scenarios() -> Vec<Scenario> {
    let method = |name: &str| json!({"pve_join_method": name});
    let with_password = |name: &str| json!({"pve_join_method": name, "pve_join_password": ROOT_PASSWORD});
    vec![
        third_node("token", "`site` adds a node with a token", method("token")),
        third_node("ssh", "`site` adds a node with `pvecm add --use_ssh`", method("ssh")),
        Scenario {
            prepare: |simulation| {
                set_root_passwords(simulation);
                create_admin_user(simulation);
            },
            ..third_node(
                "ssh-user",
                "`site` adds a node through the dedicated user",
                json!({"pve_join_method": "ssh", "pve_join_ssh_user": ADMIN_USER}),
            )
        },
        third_node("ticket", "`site` adds a node with a ticket", method("ticket")),
        third_node("auto", "`site` adds a node with a temporary password", method("auto")),
        third_node(
            "expect",
            "`site` adds a node by answering the prompts of `pvecm add`",
            with_password("expect"),
        ),
        Scenario {
            playbook: FOUR_MODULES,
            ..site("four-modules", "The README's play creates a cluster and joins two nodes", &[0, 1, 2])
        },
        Scenario {
            playbook: FOUR_MODULES_OF_1_3,
            ..site(
                "four-modules-once",
                "The same with the play of 1.3.0, which issues all tokens at once",
                &[0, 1, 2],
            )
        },
        // The first node has no quorum until the second is online, so its API cannot undo the admission.
        Scenario {
            prepare: set_root_passwords,
            variables: with_password("api"),
            goal,
            ..site("api", "`site` creates a cluster and joins one node with root's password", &[0, 1])
        },
    ]
}

fn third_node(name: &'static str, description: &'static str, variables: Value) -> Scenario {
    Scenario {
        after: Some("two-nodes"),
        prepare: set_root_passwords,
        variables,
        goal,
        ..site(name, description, &[0, 1, 2])
    }
}

fn shadow_file() -> String {
    format!("root:{}:20000:0:99999:7:::\n", password_hash(ROOT_PASSWORD))
}

fn set_root_passwords(simulation: &Simulation) {
    let mut world = simulation.world();
    (0..world.nodes.len()).for_each(|node| world.put(node, SHADOW, File, &shadow_file()));
}

/// Creates what the `cluster_admin` role would, so that the last node can log in on the first.
fn create_admin_user(simulation: &Simulation) {
    const HOME: &str = "/var/lib/sddc-pve-admin";
    const PROGRAM: &str = "/usr/local/lib/sddc-pve/admin/pve";
    const KEY: &str = "/etc/sddc-pve/admin/key";
    let mut world = simulation.world();
    let (joiner, key) = (world.nodes.len() - 1, ssh::public_key(&mut world.random, "admin"));
    world.put(joiner, KEY, File, "private key\n");
    world.put(joiner, &format!("{KEY}.pub"), File, &key);
    world.set_attributes(joiner, KEY, |entry| entry.mode = 0o600).expect("the key should exist");
    let (program, source) =
        (world.text(0, RUNNING_PROGRAM).unwrap_or_default(), world.nodes[joiner].addresses[0]);
    world.put(0, PROGRAM, File, &program);
    world.put(0, "/etc/passwd", File, &format!("{ADMIN_USER}:x:999:999::{HOME}:/bin/sh\n"));
    let line = format!("restrict,from=\"{source}\",command=\"sudo -n {PROGRAM} admit\" {key}");
    world.put(0, &format!("{HOME}/.ssh/authorized_keys"), File, &line);
}

fn goal(scenario: &Scenario, world: &World) -> Option<String> {
    cluster_goal(scenario, world).or_else(|| {
        (0..world.nodes.len()).find_map(|node| {
            let problem = stored_secret(world, node).or_else(|| usable_credential(world, node))?;
            Some(format!("on {}, {problem}", world.nodes[node].name))
        })
    })
}

/// Finds a password, a ticket or a key in any file of a node. A ticket cannot be revoked, so it must not be stored.
fn stored_secret(world: &World, node: usize) -> Option<String> {
    let secrets = [ROOT_PASSWORD, TICKET_PREFIX, "BEGIN OPENSSH PRIVATE KEY", SSH_CONFIG_SECTION];
    let shared_files = world.pmxcfs(node).into_iter().flat_map(|pmxcfs| &pmxcfs.database.tree);
    world.nodes[node].disk.tree.iter().chain(shared_files).find_map(|(path, entry)| {
        let text = entry.text();
        secrets
            .into_iter()
            .find(|secret| text.contains(secret))
            .map(|secret| format!("{path} contains {secret:?}"))
    })
}

/// Finds a credential that a node still accepts. A fault may prevent a revocation, and the credential must then expire.
fn usable_credential(world: &World, node: usize) -> Option<String> {
    let time = world.wall_clock() + if world.last_fault_task > 0 { MAX_KEY_LIFETIME } else { Duration::ZERO };
    let keys = world.authorised_keys(node, "root");
    if let Some(command) =
        keys.iter().filter(|key| key.is_valid_at(time)).find_map(|key| key.option("command"))
    {
        return Some(format!("the key for {command:?} is still valid"));
    }
    let will_be_restored = world.last_fault_task > 0 && world.unit_state(node, PASSWORD_TIMER) == "active";
    (world.text(node, SHADOW) != Some(shadow_file()) && !will_be_restored)
        .then(|| "root's password has not been restored".to_owned())
}

#[cfg(test)]
mod dropout_tests;
