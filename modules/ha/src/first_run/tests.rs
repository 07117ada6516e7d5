//! Tests of the prediction, on listings in a short notation.

use formats::guest_config;
use tools::guests::Kind;

use super::*;

const DISK: &str = "tank/vm-100-disk-0";
const REPLICATED: &str = "@__replicate_100-0_1__";

/// Parses words of the form `NAME[=WRITTEN]`. A name that begins with `@` is a snapshot of the dataset before it, and its
/// name is also its GUID. The first dataset is the disk, unless it is named.
fn datasets(words: &str) -> Datasets {
    let (mut text, mut dataset) = ("tank\t0\t1\t0\t0\t0\n".to_owned(), DISK);
    for word in words.split_whitespace() {
        let (name, written) = word.split_once('=').unwrap_or((word, "0"));
        let path = if name.starts_with('@') { format!("{dataset}{name}") } else { name.to_owned() };
        dataset = if name.starts_with('@') { dataset } else { name };
        text.push_str(&format!("{path}\t{written}\t{name}\t0\t0\t0\n"));
    }
    zfs::parse(&text, &BTreeSet::from(["tank"])).unwrap()
}

type Settings<'a> = &'a [(&'a str, Properties)];

fn predict_with(is_new: bool, listings: [&str; 2], settings: [Settings<'_>; 2], old_node: &str) -> FirstRun {
    let job = Job { id: "100-0".to_owned(), vmid: 100, ..Job::default() };
    let config =
        guest_config::parse(Kind::Qemu, "parent: first\n\n[first]\ncores: 1\n\n[second]\ncores: 1\n");
    let listings = listings.map(datasets);
    let properties: [BTreeMap<_, _>; 2] =
        settings.map(|rows| rows.iter().map(|(name, row)| ((*name).to_owned(), row.clone())).collect());
    let side = |index: usize, name| Side {
        name,
        datasets: &listings[index],
        properties: &properties[index],
        lacks_encryption_support: name == old_node,
    };
    let subject = Subject { job: &job, is_new, config: &config, disks: &[DISK.to_owned()].into() };
    predict(subject, side(0, "pve1"), side(1, "pve2"))
}

fn obstacles(is_new: bool, source: &str, target: &str) -> Vec<Obstacle> {
    predict_with(is_new, [source, target], [&[], &[]], "").obstacles
}

fn disk() -> String {
    DISK.to_owned()
}

#[test]
fn the_base_is_the_guests_parent_or_else_the_last_guest_or_replication_snapshot() {
    let source = format!("{DISK}=1 @first=2 @second=4 {REPLICATED}=8 @backup=16");
    for (target, base, bytes) in [
        (String::new(), None, 31),
        (format!("@first @second {REPLICATED}"), Some("first"), 29),
        (format!("@second {REPLICATED} @backup"), Some(&REPLICATED[1..]), 17),
        ("@second @backup".to_owned(), Some("second"), 25),
    ] {
        let run = predict_with(true, [&source, &target], [&[], &[]], "");
        let transfers = [(disk(), Transfer { base: base.map(str::to_owned), bytes })].into();
        assert_eq!(run, FirstRun { transfers, obstacles: Vec::new() }, "{target}");
    }
    for target in ["@backup", DISK] {
        assert_eq!(obstacles(true, &source, target), [Obstacle::NoBase { disk: disk() }]);
    }
}

#[test]
fn whatever_only_the_target_has_is_an_obstacle() {
    let snapshots = |name: &str| Obstacle::OwnSnapshots { disk: disk(), names: vec![name.to_owned()] };
    let child = format!("{DISK}/child");
    for is_new in [true, false] {
        for (target, expected) in [
            ("@older=9 @first=9".to_owned(), snapshots("older")),
            ("@first=9 @later".to_owned(), snapshots("later")),
            ("@first @later=9".to_owned(), Obstacle::OwnData { disk: disk() }),
            (format!("{DISK}=9 @first"), Obstacle::OwnData { disk: disk() }),
            (format!("@first {child}"), Obstacle::Children { disk: disk(), names: vec![child.clone()] }),
        ] {
            assert_eq!(obstacles(is_new, "@first", &target), [expected], "{target}");
        }
        assert_eq!(obstacles(is_new, "@first", &format!("{REPLICATED}=9 @first=9")), []);
    }
}

#[test]
fn only_a_job_that_has_made_the_copy_may_prune_its_snapshots() {
    let target = |shared: &str| format!("@pruned=9 {shared}=9 @hourly");
    assert_eq!(obstacles(false, REPLICATED, &target(REPLICATED)), []);
    let names = vec!["pruned".to_owned(), "hourly".to_owned()];
    let expected = [Obstacle::OwnSnapshots { disk: disk(), names }];
    assert_eq!(obstacles(true, REPLICATED, &target(REPLICATED)), expected);
    let of_other_job = "@__replicate_100-1_1__";
    assert_eq!(obstacles(false, of_other_job, &target(of_other_job)), expected);
}

#[test]
fn an_unused_volume_is_deleted_only_if_it_has_the_guests_name_and_a_snapshot_of_the_job() {
    let renamed = "tank/vm-100-disk-0-old";
    let deleted = obstacles(true, DISK, &format!("{renamed} {REPLICATED}"));
    assert_eq!(deleted, [Obstacle::DeletedVolume { disk: renamed.to_owned() }]);
    let text = deleted[0].describe("pve1", "pve2", &datasets("tank/old-vm-100-disk-0-old"));
    assert!(
        text.ends_with(&format!("run \"zfs rename {renamed} tank/old2-vm-100-disk-0-old\" on pve2")),
        "{text}"
    );
    for target in [
        format!("tank/old-100-0 {REPLICATED}"),
        format!("tank/old2-vm-100-disk-0-old {REPLICATED}"),
        format!("{renamed} @__replicate_100-1_1__"),
    ] {
        assert_eq!(obstacles(true, DISK, &target), [], "{target}");
    }
    let excluded = format!("tank/vm-100-disk-1 {REPLICATED}");
    assert_eq!(obstacles(true, &format!("{DISK} {excluded}"), &excluded), []);
}

#[test]
fn a_clone_needs_its_origin_on_the_target() {
    let template = "tank/base-900-disk-0";
    let clone =
        [(DISK, Properties { origin: Some(format!("{template}@__base__")), ..Properties::default() })];
    let source = format!("{DISK} {template} @__base__");
    let missing = vec![Obstacle::MissingOrigin { disk: disk(), template: template.to_owned() }];
    for (snapshot, expected) in [("@__base__", Vec::new()), ("@other", missing)] {
        let target = format!("{template} {snapshot}");
        assert_eq!(predict_with(true, [&source, &target], [&clone, &[]], "").obstacles, expected);
    }
}

#[test]
fn an_encrypted_disk_stays_encrypted() {
    let encrypted = Properties { is_encrypted: true, ..Properties::default() };
    let locked = Properties { is_locked: true, ..encrypted.clone() };
    let (on_source, below_encrypted) = ([(DISK, encrypted.clone())], [("tank", encrypted)]);
    let (tank, node) = (|| "tank".to_owned(), || "pve2".to_owned());
    for (target, settings, old_node, expected) in [
        ("", &below_encrypted[..], "", None),
        ("@first", &on_source, "", None),
        ("", &[], "", Some(Obstacle::PlainStorage { dataset: tank() })),
        ("@first", &below_encrypted, "", Some(Obstacle::PlainCopy { disk: disk() })),
        ("", &below_encrypted, "pve2", Some(Obstacle::NoEncryptionSupport { node: node() })),
        ("", &[("tank", locked)], "", Some(Obstacle::Locked { node: node(), dataset: tank() })),
    ] {
        let run = predict_with(true, ["@first", target], [&on_source, settings], old_node);
        assert_eq!(run.obstacles, Vec::from_iter(expected));
    }
}
