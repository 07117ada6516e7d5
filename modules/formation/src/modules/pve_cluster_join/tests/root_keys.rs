//! Tests that keys which allowed root to log in before the join still do afterwards, regardless of the cluster's
//! authorised keys.

use super::*;

const SHARED: &str = "/etc/pve/priv/authorized_keys";
const OTHER_KEY: &str = "ssh-ed25519 AAAAcluster cluster\n";
/// The options that cloud-init writes if `disable_root` is enabled, in this case on the first node of the cluster.
const CLOUD_INIT_BLOCK: &str = "no-port-forwarding,no-agent-forwarding,no-X11-forwarding,command=\"echo 'Please login as the user \
                       \\\"debian\\\" rather than the user \\\"root\\\".';echo;sleep 10;exit 142\" ";

/// Joins a cluster whose authorised keys have `options` in front of the controller's key. Returns the resulting file
/// without the nodes' own keys, and the warnings.
fn join_with_key_options(fake: &Fake, args: Value, options: &str) -> (String, Vec<String>) {
    let shared = format!("{options}{CONTROLLER_KEY}\n{OTHER_KEY}");
    fake.machine().cluster_files.insert(SHARED.to_owned(), shared.into_bytes());
    let outcome = run_module(run, &fake.node(), &invocation(&MODULE, args)).unwrap();
    assert!(outcome.changed);
    assert!(fake.machine().read("/root/.ssh/authorized_keys2").contains(CONTROLLER_KEY));
    let shared_after = fake.machine().read(SHARED);
    let other_lines =
        shared_after.lines().filter(|line| !line.contains("root@")).map(|line| format!("{line}\n"));
    (other_lines.collect(), outcome.warnings)
}

#[test]
fn cloud_init_block_is_removed_with_every_method() {
    for (fake, method) in [(joiner(), "brokered"), (api_joiner(), "api")] {
        let args = if method == "api" { api_args() } else { brokered_args(&fake) };
        let (shared, warnings) = join_with_key_options(&fake, args, CLOUD_INIT_BLOCK);
        assert_eq!(shared, OTHER_KEY, "{method}");
        let warning = "/etc/pve/priv/authorized_keys had a cloud-init line (\"Please login as the user …\") that blocked a \
             key authorised for root on this node: the line was removed";
        assert_eq!(warnings, [warning], "{method}");
    }
}

/// PVE reads and rewrites the whole file on every joining node, without a lock (PVE/Cluster/Setup.pm,
/// `ssh_merge_keys`).
#[test]
fn cloud_init_block_restored_by_another_node_is_removed_again() {
    let fake = joiner();
    fake.on(|machine, cmd| {
        if cmd.program == "pvecm" {
            let text = format!("{CLOUD_INIT_BLOCK}{CONTROLLER_KEY}\n{}", machine.read(SHARED));
            machine.write(SHARED, text);
        }
        None
    });
    let args = brokered_args(&fake);
    assert_eq!(join_with_key_options(&fake, args, CLOUD_INIT_BLOCK).0, OTHER_KEY);
}

#[test]
fn custom_forced_command_is_kept_and_reported() {
    let fake = joiner();
    let args = brokered_args(&fake);
    let (shared, warnings) = join_with_key_options(&fake, args, "command=\"backup\" ");
    assert_eq!(shared, format!("command=\"backup\" {CONTROLLER_KEY}\n{OTHER_KEY}"));
    let warning = "a key authorised for root on this node is now restricted to the forced command in \
         /etc/pve/priv/authorized_keys line 1: remove that line, or log in with another key";
    assert_eq!(warnings, [warning]);
}

#[test]
fn cluster_keys_are_unchanged_if_they_do_not_restrict_the_key() {
    let fake = joiner();
    let args = brokered_args(&fake);
    assert_eq!(
        join_with_key_options(&fake, args, ""),
        (format!("{CONTROLLER_KEY}\n{OTHER_KEY}"), Vec::new())
    );
}
