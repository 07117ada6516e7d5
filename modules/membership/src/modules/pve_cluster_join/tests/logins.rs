//! Keys that let root in before the join do so afterwards, whatever the cluster's own file says of them.

use super::*;

const SHARED: &str = "/etc/pve/priv/authorized_keys";
const OTHER: &str = "ssh-ed25519 AAAAcluster cluster\n";
/// As cloud-init writes it where `disable_root` is on, here on the first node of the cluster.
const REFUSAL: &str = "no-port-forwarding,no-agent-forwarding,no-X11-forwarding,command=\"echo 'Please login as the user \
                       \\\"debian\\\" rather than the user \\\"root\\\".';echo;sleep 10;exit 142\" ";

/// Joins a cluster whose file has this line before the controller's key; what it has then, and what is warned of.
fn joined(fake: &Fake, args: Value, options: &str) -> (String, Vec<String>) {
    let shared = format!("{options}{CONTROLLER_KEY}\n{OTHER}");
    fake.machine().cluster_files.insert(SHARED.to_owned(), shared.into_bytes());
    let outcome = run_module(run, &fake.node(), &invocation(&MODULE, args)).unwrap();
    assert!(outcome.changed);
    assert!(fake.machine().read("/root/.ssh/authorized_keys2").contains(CONTROLLER_KEY));
    let kept = fake.machine().read(SHARED);
    let of_others = kept.lines().filter(|line| !line.contains("root@")).map(|line| format!("{line}\n"));
    (of_others.collect(), outcome.warnings)
}

#[test]
fn a_refusal_of_cloud_init_goes_by_every_method() {
    for (fake, method) in [(joiner(), "brokered"), (api_joiner(), "api")] {
        let args = if method == "api" { api() } else { brokered(&fake) };
        let (shared, warnings) = joined(&fake, args, REFUSAL);
        assert_eq!(shared, OTHER, "{method}");
        let warning = "/etc/pve/priv/authorized_keys had cloud-init's refusal of root (\"Please login as the user …\") for a key \
                       that lets root in on this node: the line was taken out";
        assert_eq!(warnings, [warning], "{method}");
    }
}

/// PVE reads and writes the whole file on each node that joins, without a lock (PVE/Cluster/Setup.pm, `ssh_merge_keys`).
#[test]
fn a_refusal_that_another_node_brings_back_goes_too() {
    let fake = joiner();
    fake.on(|machine, cmd| {
        if cmd.program == "pvecm" {
            let text = format!("{REFUSAL}{CONTROLLER_KEY}\n{}", machine.read(SHARED));
            machine.write(SHARED, text);
        }
        None
    });
    let args = brokered(&fake);
    assert_eq!(joined(&fake, args, REFUSAL).0, OTHER);
}

#[test]
fn somebodys_own_command_stays_and_is_reported() {
    let fake = joiner();
    let args = brokered(&fake);
    let (shared, warnings) = joined(&fake, args, "command=\"backup\" ");
    assert_eq!(shared, format!("command=\"backup\" {CONTROLLER_KEY}\n{OTHER}"));
    let warning = "a key that let root in on this node now only runs the command of /etc/pve/priv/authorized_keys line 1: remove \
                   that line, or log in with another key";
    assert_eq!(warnings, [warning]);
}

#[test]
fn a_cluster_that_lets_the_key_in_is_left_alone() {
    let fake = joiner();
    let args = brokered(&fake);
    assert_eq!(joined(&fake, args, ""), (format!("{CONTROLLER_KEY}\n{OTHER}"), Vec::new()));
}
