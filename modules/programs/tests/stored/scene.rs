//! A node as format version 1 left it: one text a scene with all its files, laid over a fake machine. Knows the form of
//! these texts, and nothing of what is in the files.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use fake::Fake;
use formats::facts::Address;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// What a node had at one moment.
pub struct Scene {
    /// Its name.
    pub node: String,
    /// Seconds since 1970.
    pub time: u64,
    running: Vec<String>,
    files: Vec<File>,
}

/// One path of it.
pub struct File {
    /// Absolute.
    pub path: String,
    /// Nothing but a path that ends with a slash is a directory.
    pub text: String,
    mode: u32,
    time: u64,
    target: Option<String>,
}

impl Scene {
    /// The scene of a name.
    pub fn read(name: &str) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/stored/v1/{name}.txt"));
        let text = fs::read_to_string(&path).unwrap();
        let mut blocks = text.strip_suffix('\n').unwrap().split("\n=== ").skip(1);
        let words: Vec<&str> = blocks.next().unwrap().split(' ').collect();
        let ["node", node, "at", time, "running", running @ ..] = &words[..] else { panic!("{words:?}") };
        Self {
            node: (*node).to_owned(),
            time: time.parse().unwrap(),
            running: running.iter().map(|unit| unit.trim().to_owned()).collect(),
            files: blocks.map(File::read).collect(),
        }
    }

    /// The text of a file.
    pub fn text(&self, path: &str) -> &str {
        &self.files.iter().find(|file| file.path == path).unwrap_or_else(|| panic!("no {path}")).text
    }

    /// Its files below a directory.
    pub fn below(&self, directory: &str) -> impl Iterator<Item = &File> {
        self.files.iter().filter(move |file| file.path.starts_with(directory))
    }

    /// The node, on a fake machine.
    pub fn machine(&self) -> Fake {
        let number = self.node.trim_start_matches("pve");
        let fake = Fake::standalone(&self.node, &format!("10.90.0.1{number}"));
        let runs = |unit: &str| self.running.iter().any(|running| running == unit);
        let mut machine = fake.machine();
        machine.booted = UNIX_EPOCH + Duration::from_secs(self.time);
        let second = Address { address: format!("10.91.0.1{number}"), ..machine.addresses[0].clone() };
        machine.addresses.push(second);
        if !runs("pve-cluster") {
            machine.stop("pve-cluster.service");
            fs::remove_file(machine.path("/var/lib/pve-cluster/config.db")).unwrap();
        }
        drop(machine);
        self.files.iter().for_each(|file| file.place(&fake));
        if runs("corosync") {
            fake.machine().start("corosync.service");
        }
        fake
    }
}

impl File {
    fn read(block: &str) -> Self {
        let (head, text) = block.split_once('\n').unwrap_or((block, ""));
        let (head, target) =
            head.split_once(" -> ").map_or((head, None), |(head, to)| (head, Some(to.to_owned())));
        let [mode, time, path] = head.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{head:?}") };
        Self {
            path: path.to_owned(),
            text: text.to_owned(),
            mode: u32::from_str_radix(mode, 8).unwrap(),
            time: time.parse().unwrap(),
            target,
        }
    }

    fn place(&self, fake: &Fake) {
        let place = fake.path(&self.path);
        match &self.target {
            Some(target) => {
                fs::create_dir_all(place.parent().unwrap()).unwrap();
                return symlink(target, place).unwrap();
            }
            None if self.path.ends_with('/') => fs::create_dir_all(&place).unwrap(),
            None => fake.write(&self.path, self.owned(fake)),
        }
        fs::set_permissions(&place, fs::Permissions::from_mode(self.mode)).unwrap();
        let time = UNIX_EPOCH + Duration::from_secs(self.time);
        fs::File::open(&place).unwrap().set_times(fs::FileTimes::new().set_modified(time)).unwrap();
    }

    /// Only root could give files to root again: a snapshot's are whoever's the test runs for.
    fn owned(&self, fake: &Fake) -> String {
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

/// A text of JSON is read as a type, and nothing of it is lost: written again, each field is there with its value.
pub fn assert_kept<T: DeserializeOwned + Serialize>(text: &str) {
    let before: Value = serde_json::from_str(text).unwrap();
    let read: T = serde_json::from_str(text).unwrap();
    assert_subset(&before, &serde_json::to_value(read).unwrap(), "");
}

fn assert_subset(before: &Value, after: &Value, at: &str) {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => {
            for (key, value) in before {
                let at = format!("{at}.{key}");
                assert_subset(value, after.get(key).unwrap_or_else(|| panic!("{at} is lost")), &at);
            }
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            before.iter().zip(after).for_each(|(before, after)| assert_subset(before, after, at));
        }
        _ => assert_eq!(before, after, "{at}"),
    }
}
