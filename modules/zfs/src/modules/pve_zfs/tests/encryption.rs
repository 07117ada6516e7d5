//! Tests of a node that gets a storage which pve2 encrypts.

use fake::fixtures::conf_with_second_node;

use super::*;

const CREATION: &str = "\"zfs create -o encryption=on -o keyformat=passphrase tank/secret\"";

fn member(dataset: &'static str) -> Fake {
    let fake = with_zfs(Fake::member("pve1", "10.88.0.11", &conf_with_second_node()), None);
    fake.machine().online = Some(["pve1", "pve2"].map(str::to_owned).into());
    fake.machine().start("pve-cluster.service");
    fake.write(STORAGES, format!("zfspool: secret\n\tpool {dataset}\n\tnodes pve2\n"));
    fake::zfs::answer_properties(&fake, &[["pve2", dataset, "encryption", "aes-256-gcm"]]);
    fake
}

#[test]
fn the_node_gets_the_storage_only_with_an_encrypted_dataset() {
    let fake = member("tank/secret");
    let pool = format!("\"zpool create -o ashift=12 tank mirror {} {}\"", disk(1), disk(2));
    assert_refused(&fake, mirror(), &format!("run {pool}, then {CREATION}"));
    fake.write("/pool", healthy("tank"));
    assert_refused(&fake, mirror(), &format!("in plain text: run {CREATION}"));
    fake.write("/datasets", mounted("tank/secret"));
    assert_refused(
        &fake,
        mirror(),
        &format!("\"zfs rename tank/secret tank/secret-plain\", then {CREATION}"),
    );
    let both = ["pve1", "pve2"].map(|name| [name, "tank/secret", "encryption", "aes-256-gcm"]);
    fake::zfs::answer_properties(&fake, &both);
    assert_eq!(call(&fake, mirror(), true)["did"], json!(["add pve1 to storage secret"]));
}

#[test]
fn a_dataset_may_inherit_its_encryption_from_an_unlocked_pool() {
    let fake = member("tank/secret");
    fake.write("/pool", healthy("tank"));
    let mut properties =
        vec![["pve2", "tank/secret", "encryption", "on"], ["pve1", "tank", "encryption", "on"]];
    fake::zfs::answer_properties(&fake, &properties);
    assert_eq!(call(&fake, mirror(), true)["did"][0], "create dataset tank/secret");
    properties.push(["pve1", "tank", "keystatus", "unavailable"]);
    fake::zfs::answer_properties(&fake, &properties);
    assert_refused(&fake, mirror(), "because tank is locked");
}

#[test]
fn no_plain_pool_is_created_for_a_storage_that_includes_the_node_already() {
    let fake = member("tank");
    fake.write(STORAGES, "zfspool: secret\n\tpool tank\n\nzfspool: other\n\tpool tank/other\n");
    let args = json!({"disks": [disk(1)], "storage": "other"});
    assert_refused(&fake, args, "-O encryption=on -O keyformat=passphrase tank /dev/");
}

#[test]
fn a_member_that_cannot_be_asked_may_have_encrypted_the_dataset() {
    let fake = member("tank/secret");
    fake.on(|_, cmd| (cmd.program == "ssh").then(|| Ok(Output { code: Some(255), ..Output::default() })));
    assert_refused(&fake, mirror(), "it is unknown whether the other nodes encrypt tank/secret");
    // Without a storage, no guest has disks there.
    fake.write(STORAGES, "");
    assert_eq!(call(&fake, mirror(), true)["refusals"], json!([]));
}

#[test]
fn a_reinstalled_node_does_not_join_with_the_installers_plain_dataset() {
    let fake = node_with(None);
    fake.write("/pool", healthy("rpool"));
    fake.write("/datasets", mounted("rpool/data"));
    let args = json!({"pool": "rpool", "state": "imported", "fail_on_refuse": false, "encrypted": {"rpool/data": "pve2"}});
    assert_refused(&fake, args.clone(), "rpool/data is encrypted on pve2");
    fake::zfs::answer_properties(&fake, &[["pve1", "rpool/data", "encryption", "on"]]);
    assert_eq!(call(&fake, args, false)["refusals"], json!([]));
}

#[test]
fn several_storages_on_the_pool_do_not_repeat_the_advice() {
    let fake = member("tank");
    fake.write(STORAGES, "zfspool: all\n\tpool tank\n\nzfspool: other\n\tpool tank/other\n");
    fake::zfs::answer_properties(
        &fake,
        &["tank", "tank/other"].map(|name| ["pve2", name, "encryption", "on"]),
    );
    let refusals =
        || call(&fake, json!({"disks": [disk(1)], "storage": "other"}), true)["refusals"].to_string();
    assert_eq!(refusals().matches("zpool create").count(), 1, "{}", refusals());
    fake.on(|_, cmd| (cmd.program == "ssh").then(|| Ok(Output { code: Some(255), ..Output::default() })));
    assert_eq!(refusals().matches("it is unknown").count(), 1, "{}", refusals());
}
