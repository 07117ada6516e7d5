//! Tests which known_hosts entries are replaced or removed, and that all others are preserved.

use super::*;

/// Entries for pve2, 10.88.0.12 and pve9, hashed by OpenSSH 9.2 (`ssh-keygen -H`). The second has the key `REAL`, and
/// the others have `OTHER`.
const HASHED: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/known_hosts/hashed.txt"));
const REAL: &str = "AAAAC3NzaC1lZDI1NTE5AAAAILuifwWjZ6DD9Tp0VPU59ant5B6/8093zPofdoTfb+JR";
const OTHER: &str = "AAAAC3NzaC1lZDI1NTE5AAAAIJNxVvpQaBZkViBHsX1VnKvm8NhgLOghiZiwIZI26E94";

fn identity(node: &str, address: &str, keys: &[(&str, &str)]) -> Identity {
    let key = |(algorithm, key): &(&str, &str)| HostKey {
        algorithm: (*algorithm).to_owned(),
        key: (*key).to_owned(),
        fingerprint: String::new(),
    };
    Identity {
        node: node.to_owned(),
        names: [node, address].map(str::to_owned).into(),
        keys: keys.iter().map(key).collect(),
    }
}

fn two_nodes() -> Vec<Identity> {
    vec![
        identity("pve2", "10.88.0.12", &[("ssh-rsa", "R2"), ("ssh-ed25519", REAL)]),
        identity("pve3", "10.88.0.13", &[("ssh-rsa", "R3")]),
    ]
}

fn repaired(text: &str) -> String {
    String::from_utf8(repair(text.as_bytes(), &two_nodes()).expect("the input has a conflict").content)
        .unwrap()
}

#[test]
fn wrong_key_is_replaced_and_the_rest_of_the_line_is_kept() {
    assert_eq!(repaired("pve2 ssh-rsa OLD"), "pve2 ssh-rsa R2");
    assert_eq!(
        repaired(" pve2,10.88.0.12\tssh-rsa  OLD  root@x \r\n"),
        " pve2,10.88.0.12 ssh-rsa R2  root@x \r\n"
    );
    assert_eq!(repaired("# a\nPVE2 ssh-rsa OLD\nz ssh-rsa OLD\n"), "# a\nPVE2 ssh-rsa R2\nz ssh-rsa OLD\n");
}

#[test]
fn lines_without_a_conflict_are_preserved_byte_for_byte() {
    for text in [
        "",
        "\n\n",
        "pve2 ssh-rsa R2\n",
        // Other hosts, longer names, patterns, a port, a comment and markers.
        "pve21 ssh-rsa OLD\n10.88.0.121 ssh-rsa OLD\nxpve2 ssh-rsa OLD\npve2.example.org ssh-rsa OLD\n",
        "pve? ssh-rsa OLD\npve* ssh-rsa OLD\n!pve2 ssh-rsa OLD\n[pve2]:2222 ssh-rsa OLD\n",
        "#pve2 ssh-rsa OLD\n@revoked pve2 ssh-rsa OLD\n@cert-authority pve2 ssh-rsa OLD\n",
        // A key type that the node does not have, and malformed lines.
        "pve3 ssh-ed25519 OLD\npve2\npve2 ssh-rsa\n|1|x ssh-rsa OLD\n|1||= ssh-rsa OLD\n",
    ] {
        assert_eq!(repair(text.as_bytes(), &two_nodes()), None, "{text}");
    }
    let mut bytes = b"\xff\xfe pve2 ssh-rsa OLD\n".to_vec();
    assert_eq!(repair(&bytes, &two_nodes()), None);
    bytes.extend(b"pve2 ssh-rsa OLD\n");
    assert_eq!(
        repair(&bytes, &two_nodes()).unwrap().content,
        b"\xff\xfe pve2 ssh-rsa OLD\npve2 ssh-rsa R2\n"
    );
}

#[test]
fn wrong_key_is_removed_if_the_correct_one_is_already_listed() {
    assert_eq!(repaired("pve2 ssh-rsa OLD\npve2 ssh-rsa R2\n"), "pve2 ssh-rsa R2\n");
    assert_eq!(repaired("pve2 ssh-rsa OLD\npve2 ssh-rsa OLDER\n"), "pve2 ssh-rsa R2\n");
    assert_eq!(
        repaired("pve2,10.88.0.12 ssh-rsa R2\n10.88.0.12 ssh-rsa OLD"),
        "pve2,10.88.0.12 ssh-rsa R2\n"
    );
}

#[test]
fn hosts_that_share_a_line_each_get_their_own_key() {
    assert_eq!(repaired("pve2,backup ssh-rsa OLD x\n"), "backup ssh-rsa OLD x\npve2 ssh-rsa R2 x\n");
    assert_eq!(repaired("pve3,10.88.0.12 ssh-rsa R3\n"), "pve3 ssh-rsa R3\n10.88.0.12 ssh-rsa R2\n");
    assert_eq!(repaired("pve2,pve3 ssh-rsa OLD"), "pve2 ssh-rsa R2\npve3 ssh-rsa R3");
    let conflicts = repair(b"\npve2,pve3 ssh-rsa OLD", &two_nodes()).unwrap().conflicts;
    assert_eq!(conflicts, [Conflict { line: 2, node: "pve2, pve3".into(), algorithm: "ssh-rsa".into() }]);
}

#[test]
fn hashed_hosts_are_matched() {
    let lines: Vec<&str> = HASHED.lines().collect();
    let expected = format!("{}\n{}\n{}\n", lines[0].replace(OTHER, REAL), lines[1], lines[2]);
    assert_eq!(repaired(HASHED), expected);
    assert_eq!(repair(expected.as_bytes(), &two_nodes()), None);
    assert_eq!(repaired(&format!("{HASHED}pve2 ssh-ed25519 {REAL}\n")).lines().count(), 3);
}

#[test]
fn name_that_belongs_to_two_nodes_is_ignored() {
    let mut identities = two_nodes();
    identities[1].names.push("10.88.0.12".to_owned());
    assert_eq!(repair(b"10.88.0.12 ssh-rsa OLD\n", &identities), None);
}

#[test]
fn identity_includes_inventory_names_and_resolved_addresses() {
    let node: DesiredNode = serde_json::from_value(serde_json::json!({
        "name": "pve2", "address": "10.88.0.12",
        "links": [{"number": 0, "address": "10.88.0.12"}, {"number": 1, "address": "10.89.0.12"}],
    }))
    .unwrap();
    let facts = NodeFacts {
        hostname: "PVE2.example.org".into(),
        name_addresses: vec!["127.0.1.1".into(), "10.90.0.12".into()],
        ..NodeFacts::default()
    };
    let names = Identity::new(&node, &facts).names;
    assert_eq!(names, ["pve2", "10.88.0.12", "pve2.example.org", "10.90.0.12", "10.89.0.12"]);
}

#[test]
fn node_is_removed_by_exact_name_and_address() {
    let names = ["pve4".to_owned(), "10.88.0.14".to_owned()];
    let content = b"pve4 ssh-rsa A\npve41,10.88.0.14,pve4 ssh-rsa B c\n10.88.0.141 ssh-rsa C\n# pve4\n@revoked pve4 ssh-rsa D\npve4.example.org ssh-rsa E\npve4 ssh-ed25519 F";
    let remaining = remove_hosts(content, &names).unwrap();
    assert_eq!(
        String::from_utf8(remaining).unwrap(),
        "pve41 ssh-rsa B c\n10.88.0.141 ssh-rsa C\n# pve4\n@revoked pve4 ssh-rsa D\npve4.example.org ssh-rsa E\n"
    );
    assert_eq!(remove_hosts(b"pve41 ssh-rsa A\n\xff\n", &names), None);
}
