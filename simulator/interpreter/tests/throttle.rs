//! `throttle` limits the number of hosts that run a task at the same time, and `break_when` ends a loop.

use std::time::Duration;

use interpreter::{Call, Hosts, Interrupted, Play, Reply, run};
use serde_json::Map;

const PLAYBOOK: &str = r#"
- hosts: all
  gather_facts: false
  tasks:
    - {sddc.pve.pve_cluster_info: {}, throttle: 1}
    - {sddc.pve.pve_cluster_info: {}, throttle: "{{ 1 + 1 }}"}
    - {sddc.pve.pve_cluster_info: {}, throttle: 0}
    - sddc.pve.pve_cluster_info: {}
      delegate_to: "{{ item }}"
      loop: [c, b, a]
      loop_control: {break_when: result.item == 'b'}
      register: result
      run_once: true
"#;

/// The hosts of each round of concurrent calls.
struct Rounds(Vec<String>);

impl Hosts for Rounds {
    fn run(&mut self, calls: Vec<Call>) -> Result<Vec<Reply>, Interrupted> {
        self.0.push(calls.iter().map(|call| call.host.as_str()).collect());
        Ok(vec![Reply::Result(Map::new()); calls.len()])
    }

    fn sleep(&mut self, _: Duration) -> Result<(), Interrupted> {
        Ok(())
    }

    fn random_text(&mut self, length: usize) -> String {
        "r".repeat(length)
    }
}

#[test]
fn throttled_hosts_take_turns() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("throttled.yml"), PLAYBOOK).unwrap();
    let play = Play {
        playbook: directory.path().join("throttled").display().to_string(),
        hosts: ["a", "b", "c"].map(|name| (name.into(), Map::new())).into(),
        ..Play::default()
    };
    let mut rounds = Rounds(Vec::new());
    assert!(run(&play, &mut rounds).unwrap().failures.is_empty());
    assert_eq!(rounds.0, ["a", "b", "c", "ab", "c", "abc", "c", "b"]);
}
