//! Loads fixtures that capture a node's state in format version 1. Each fixture is one text file that contains all the
//! node's files, which are placed on a fake node. This file parses the fixture format, and does not interpret the files
//! themselves.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use fake::Fake;
use formats::facts::Address;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The state of a node at one point in time.
pub struct Fixture {
    /// The node's name.
    pub node: String,
    /// The time of the recording, in seconds since the Unix epoch.
    pub time: u64,
    running: Vec<String>,
    files: Vec<File>,
}

/// A file, directory or symbolic link in a fixture.
pub struct File {
    /// The absolute path, which ends with a slash for a directory.
    pub path: String,
    /// The file's content.
    pub text: String,
    mode: u32,
    time: u64,
    target: Option<String>,
}

impl Fixture {
    /// Reads the fixture with the given name.
    pub fn read(name: &str) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/stored/v1/{name}.txt"));
        let text = fs::read_to_string(&path).unwrap();
        let mut blocks = text.strip_suffix('\n').unwrap().split("\n=== ").skip(1);
        let fields: Vec<&str> = blocks.next().unwrap().split(' ').collect();
        let ["node", node, "at", time, "running", running @ ..] = &fields[..] else { panic!("{fields:?}") };
        Self {
            node: (*node).to_owned(),
            time: time.parse().unwrap(),
            running: running.iter().map(|unit| unit.trim().to_owned()).collect(),
            files: blocks.map(File::read).collect(),
        }
    }

    /// Returns the content of a file.
    pub fn text(&self, path: &str) -> &str {
        &self
            .files
            .iter()
            .find(|file| file.path == path)
            .unwrap_or_else(|| panic!("the fixture has no file {path}"))
            .text
    }

    /// Returns the files below a directory.
    pub fn below(&self, directory: &str) -> impl Iterator<Item = &File> {
        self.files.iter().filter(move |file| file.path.starts_with(directory))
    }

    /// Creates a fake node in the recorded state.
    pub fn fake_node(&self) -> Fake {
        let number = self.node.trim_start_matches("pve");
        let fake = Fake::standalone(&self.node, &format!("10.90.0.1{number}"));
        let is_running = |unit: &str| self.running.iter().any(|running| running == unit);
        let mut machine = fake.machine();
        machine.booted = UNIX_EPOCH + Duration::from_secs(self.time);
        let second_address =
            Address { address: format!("10.91.0.1{number}"), ..machine.addresses[0].clone() };
        machine.addresses.push(second_address);
        if !is_running("pve-cluster") {
            machine.stop("pve-cluster.service");
            fs::remove_file(machine.path("/var/lib/pve-cluster/config.db")).unwrap();
        }
        drop(machine);
        self.files.iter().for_each(|file| file.write_to(&fake));
        if is_running("corosync") {
            fake.machine().start("corosync.service");
        }
        fake
    }
}

impl File {
    fn read(block: &str) -> Self {
        let (header, text) = block.split_once('\n').unwrap_or((block, ""));
        let (header, target) =
            header.split_once(" -> ").map_or((header, None), |(header, to)| (header, Some(to.to_owned())));
        let [mode, time, path] = header.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{header:?}") };
        Self {
            path: path.to_owned(),
            text: text.to_owned(),
            mode: u32::from_str_radix(mode, 8).unwrap(),
            time: time.parse().unwrap(),
            target,
        }
    }

    fn write_to(&self, fake: &Fake) {
        let path = fake.path(&self.path);
        match &self.target {
            Some(target) => {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                return symlink(target, path).unwrap();
            }
            None if self.path.ends_with('/') => fs::create_dir_all(&path).unwrap(),
            None => fake.write(&self.path, self.with_current_owner(fake)),
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(self.mode)).unwrap();
        let time = UNIX_EPOCH + Duration::from_secs(self.time);
        fs::File::open(&path).unwrap().set_times(fs::FileTimes::new().set_modified(time)).unwrap();
    }

    /// Returns the content, with the owners in a snapshot manifest replaced by the user who runs the test. Only root
    /// could restore files that are owned by root.
    fn with_current_owner(&self, fake: &Fake) -> String {
        if !self.path.ends_with("/manifest.json") {
            return self.text.clone();
        }
        let owner = fs::metadata(fake.path("/")).unwrap();
        let mut manifest: Value = serde_json::from_str(&self.text).unwrap();
        for entry in manifest["entries"].as_array_mut().unwrap() {
            for (key, id) in [("uid", owner.uid()), ("gid", owner.gid())] {
                *entry.get_mut(key).unwrap() = id.into();
            }
        }
        manifest.to_string()
    }
}

/// Asserts that JSON text can be parsed as `T` without loss: serialising it again gives every field with its original
/// value.
pub fn assert_round_trip<T: DeserializeOwned + Serialize>(text: &str) {
    let before: Value = serde_json::from_str(text).unwrap();
    let parsed: T = serde_json::from_str(text).unwrap();
    assert_subset(&before, &serde_json::to_value(parsed).unwrap(), "");
}

fn assert_subset(before: &Value, after: &Value, location: &str) {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => {
            for (key, value) in before {
                let location = format!("{location}.{key}");
                assert_subset(
                    value,
                    after.get(key).unwrap_or_else(|| panic!("{location} was lost in the round trip")),
                    &location,
                );
            }
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            before.iter().zip(after).for_each(|(before, after)| assert_subset(before, after, location));
        }
        _ => assert_eq!(before, after, "{location}"),
    }
}
