//! Verifies that the current code takes over a name change and an address change that 1.2.0 began. The scenario
//! `upgrade-1-2-unfinished` finishes both on lab nodes.

use fake::Fake;
use fake::harness::{fields, invocation, run_module};
use host::Output;
use identity::modules::{pve_readdress, pve_rename};
use operation::Journal;
use serde_json::{Value, json};

use super::fixture::{Fixture, assert_round_trip};
use super::interrupted::assert_finished;

/// Returns the node of a sample, after verifying that its unfinished operation is read without loss.
fn with_unfinished(name: &str, kind: &str) -> Fake {
    let fixture = Fixture::read(name);
    assert_round_trip::<Journal>(&fixture.below("/var/lib/sddc-pve/operations/").next().unwrap().text);
    let fake = fixture.fake_node();
    assert_eq!(operation::unfinished(&fake.node()).unwrap().unwrap().kind, kind);
    fake
}

fn arguments(step: &str) -> Value {
    json!({"cluster_name": "sddc-cluster", "step": step})
}

#[test]
fn name_change_is_finished() {
    let fake = with_unfinished("rename", "rename");
    let node = fake.node();
    let finish =
        || fields(run_module(pve_rename::run, &node, &invocation(&pve_rename::MODULE, arguments("finish"))));
    assert_eq!(finish()["msg"], "pve1 has not been renamed yet: run sddc.pve.rename again");
    // The sample contains no keys.
    fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAA root@pve1\n");
    fake.write("/etc/pve/priv/authorized_keys", "ssh-rsa AAAA root@pve1\n");
    fake.on(|machine, cmd| {
        (cmd.line() == "ha-manager crm-command arm-ha").then(|| {
            machine.write("/etc/pve/ha/manager_status", "{}");
            Ok(Output { code: Some(0), ..Output::default() })
        })
    });
    assert_finished(&fake);
    assert!(node.exists("/etc/pve/nodes/pve9/lxc/100.conf") && !node.exists("/etc/pve/nodes/pve1"));
    assert_eq!(fake.machine().read("/etc/pve/ha/manager_status"), "{}", "HA was not armed again");
    assert_eq!(finish()["msg"], "changed /etc/pve/priv/sddc-pve/name-changes.json");
}

#[test]
fn address_change_is_known_with_both_addresses() {
    let fake = with_unfinished("readdress", "links");
    for (address, expected) in
        [("10.94.0.11", "only the old address"), ("10.94.0.111", "only the new address")]
    {
        fake.machine().addresses[0].address = address.to_owned();
        let call = invocation(&pve_readdress::MODULE, arguments("describe"));
        assert_eq!(fields(run_module(pve_readdress::run, &fake.node(), &call))["msg"], expected);
    }
}
