//! Tests that generate an inventory from a manually created cluster.

use fake::Fake;
use fake::fixtures::conf_with_second_node;
use fake::harness::{fields, invocation, run_module};

use super::*;

fn call(fake: &Fake) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({}))))
}

#[test]
fn inventory_contains_nodes_links_quorum_device_and_ha_rules() {
    let mut conf = CorosyncConf::parse(&conf_with_second_node().replace("10.88.0.11", "pve1")).unwrap();
    let mut links = conf.cluster_links();
    links.entry(2).or_default().addresses =
        [1, 2].map(|id| (format!("pve{id}"), format!("fd00::{id}"))).into();
    links.entry(2).or_default().set_priority(9);
    conf.set_links(&links);
    conf.set_qdevice("10.88.0.30");
    let fake = Fake::member("pve1", "10.88.0.11", &conf.render());
    fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n\tcomment {{ 1 }}\n\nct: 101\n\tstate stopped\n");
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "node-affinity: near\n\tnodes pve1:2,pve2\n\tresources vm:100\n\nresource-affinity: apart\n\taffinity negative\n\t\
         resources ct:101,vm:100\n\nnode-affinity: idle\n\tdisable\n\tnodes pve1\n\tresources ct:101\n",
    );
    let result = call(&fake);
    let text = result["inventory"].as_str().unwrap();
    assert_eq!(
        text.lines().filter(|line| !line.is_empty() && !line.starts_with(';')).collect::<Vec<_>>(),
        [
            "[proxmox_nodes]",
            "pve1 ansible_host=10.88.0.11 pve_link0=10.88.0.11 pve_link2=fd00::1,priority=9 pve_nodeid=1",
            "pve2 ansible_host=10.88.0.12 pve_link0=10.88.0.12 pve_link2=fd00::2,priority=9 pve_nodeid=2",
            "[qnetd]",
            "qnetd1 ansible_host=10.88.0.30 ansible_user=root ansible_python_interpreter=/usr/bin/python3",
            "[proxmox_nodes:vars]",
            r#"cluster_name="oracle""#,
            r#"ansible_user="root""#,
            r#"ansible_python_interpreter="/usr/bin/python3""#,
            r#"pve_ha_resources=["vm:100", "ct:101"]"#,
            r#"pve_ha_rules=[{"name": "near", "resources": ["vm:100"], "nodes": ["pve1:2", "pve2"], "strict": False}, {"name": "apart", "resources": ["ct:101", "vm:100"], "affinity": "negative"}]"#,
        ]
    );
}

#[test]
fn jinja_expression_from_a_node_is_not_written_to_the_inventory() {
    let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n");
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "node-affinity: near\n\tnodes pve1\n\tresources {{lookup('pipe','id')}}\n",
    );
    let result = call(&fake);
    assert!(!result["inventory"].to_string().contains("lookup"), "{result:?}");
    assert!(result["warnings"].to_string().contains("pve_ha_rules was omitted"));
}

#[test]
fn ssh_port_is_written_for_the_nodes() {
    let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, json!({"port": 2222}))));
    let text = result["inventory"].as_str().unwrap();
    assert!(text.contains("ansible_user=\"root\"\nansible_port=2222\n"), "{text}");
}

#[test]
fn standalone_node_is_refused() {
    let result = call(&Fake::standalone("pve1", "10.88.0.11"));
    assert!(result["msg"].to_string().contains("cannot generate an inventory from pve1"), "{result:?}");
}
