//! What cloud-init does to a node's names when it boots, from its configuration. Only lines at the left edge are looked at: the
//! settings in question are never nested.

use host::Node;

use crate::packages;

const CONFIG: &str = "/etc/cloud/cloud.cfg";
const DROP_INS: &str = "/etc/cloud/cloud.cfg.d";
/// What came with the machine, as a hypervisor gives it to its guests; the last one wins (cloudinit/stages.py, `_read_cfg`).
const OF_INSTANCE: [&str; 3] = ["vendor-cloud-config.txt", "vendor2-cloud-config.txt", "cloud-config.txt"];
const INSTANCE: &str = "/var/lib/cloud/instance";
/// By hand, or by its generator in this boot, as where it finds no source of data.
const DISABLED: [&str; 2] = ["/etc/cloud/cloud-init.disabled", "/run/cloud-init/disabled"];

/// Its configuration: path and content of each file, the one that wins last.
pub struct CloudInit(Vec<(String, String)>);

/// A setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// Its value, without quotes.
    pub value: String,
    /// Where it stands.
    pub file: String,
}

/// Reads the configuration; `None` where cloud-init is not installed or is disabled.
pub fn read(node: &Node) -> anyhow::Result<Option<CloudInit>> {
    let Some(main) = node.read(CONFIG)? else { return Ok(None) };
    // A removed package leaves its configuration.
    if DISABLED.iter().any(|path| node.exists(path)) || packages::is_removed(node, "cloud-init")? {
        return Ok(None);
    }
    let mut files = vec![(CONFIG.to_owned(), main)];
    let mut names = node.list(DROP_INS)?;
    names.retain(|name| name.ends_with(".cfg"));
    names.sort_unstable();
    let drop_ins = names.into_iter().map(|name| format!("{DROP_INS}/{name}"));
    for path in drop_ins.chain(OF_INSTANCE.map(|name| format!("{INSTANCE}/{name}"))) {
        if let Some(text) = node.read(&path)? {
            files.push((path, text));
        }
    }
    Ok(Some(CloudInit(files)))
}

impl CloudInit {
    /// A setting, where there is one.
    pub fn setting(&self, name: &str) -> Option<Setting> {
        self.0.iter().rev().find_map(|(file, text)| {
            let value = text.lines().filter_map(|line| line.split_once(':')).find_map(|(key, value)| {
                (key.trim_end().trim_matches(['"', '\'']) == name).then_some(value)
            })?;
            let value = value.split(" #").next().unwrap_or_default().trim().trim_matches(['"', '\'']);
            Some(Setting { value: value.to_owned(), file: file.clone() })
        })
    }

    /// Whether a setting is there and true, as YAML 1.1 and cloud-init take it.
    pub fn is_true(&self, name: &str) -> bool {
        self.setting(name).is_some_and(|setting| is_true(&setting.value))
    }

    /// Whether a module is among those that run.
    pub fn runs(&self, module: &str) -> bool {
        let lines = self.0.iter().flat_map(|(_, text)| text.lines());
        lines
            .map(str::trim_start)
            .any(|line| !line.starts_with('#') && line.replace('-', "_").contains(module))
    }
}

impl Setting {
    /// Whether it is set by what came with the machine, which no file in /etc overrules.
    pub fn is_of_instance(&self) -> bool {
        self.file.starts_with(INSTANCE)
    }
}

/// How /etc/hosts is written at each boot; `None` where it is left alone.
pub fn managed_hosts(config: &CloudInit) -> Option<Setting> {
    let setting = config.setting("manage_etc_hosts")?;
    let is_managed = is_true(&setting.value) || ["template", "localhost"].contains(&setting.value.as_str());
    (is_managed && config.runs("update_etc_hosts")).then_some(setting)
}

/// The name that the node gets at the next boot; `None` where it keeps the one it has. What was set once is not set again.
pub fn new_hostname(node: &Node, config: &CloudInit, now: &str) -> anyhow::Result<Option<Setting>> {
    let setting = config.setting("hostname").or_else(|| config.setting("fqdn"));
    let Some(setting) =
        setting.filter(|_| !config.is_true("preserve_hostname") && config.runs("set_hostname"))
    else {
        return Ok(None);
    };
    let done = node.read("/var/lib/cloud/data/set-hostname")?.unwrap_or_default();
    let name = setting.value.split('.').next().unwrap_or_default();
    let is_other = !name.is_empty() && name != now && !done.contains(&format!("\"{name}\""));
    Ok(is_other.then_some(setting))
}

fn is_true(value: &str) -> bool {
    ["true", "yes", "on", "1"].contains(&value.to_ascii_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    const MODULES: &str =
        "cloud_init_modules:\n  - set_hostname\n  - update_hostname\n  - update_etc_hosts\n";

    fn hosts(spoil: impl Fn(&Fake)) -> Option<(String, String)> {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(CONFIG, MODULES);
        spoil(&fake);
        let setting = managed_hosts(&read(&fake.node()).unwrap()?)?;
        Some((setting.value, setting.file))
    }

    #[test]
    fn hosts_are_managed_in_all_the_words_that_people_write() {
        for (text, value) in [
            ("manage_etc_hosts: true", "true"),
            ("manage_etc_hosts: True  # as before", "True"),
            ("\"manage_etc_hosts\" : \"yes\"", "yes"),
            ("manage_etc_hosts: localhost", "localhost"),
            ("manage_etc_hosts: 'template'", "template"),
        ] {
            let file = "/etc/cloud/cloud.cfg".to_owned();
            let found = hosts(|fake| fake.write(CONFIG, format!("{text}\n{MODULES}")));
            assert_eq!(found, Some((value.to_owned(), file)), "{text}");
        }
        for text in
            ["manage_etc_hosts: false", "# manage_etc_hosts: true", "x:\n  manage_etc_hosts: true", ""]
        {
            assert_eq!(hosts(|fake| fake.write(CONFIG, format!("{text}\n{MODULES}"))), None, "{text}");
        }
    }

    #[test]
    fn the_last_file_wins_and_what_came_with_the_machine_before_all() {
        let (main, last) =
            ("/etc/cloud/cloud.cfg.d/01_debian_cloud.cfg", "/etc/cloud/cloud.cfg.d/99-pve.cfg");
        let on = |path: &'static str| move |fake: &Fake| fake.write(path, "manage_etc_hosts: true\n");
        let off = |path: &'static str| move |fake: &Fake| fake.write(path, "manage_etc_hosts: false\n");
        assert_eq!(hosts(on(main)).unwrap().1, main);
        assert_eq!(hosts(|fake| (on(main)(fake), off(last)(fake)).1), None);
        let user = "/var/lib/cloud/instance/cloud-config.txt";
        assert_eq!(hosts(|fake| (on(user)(fake), off(last)(fake)).1).unwrap().1, user);
    }

    #[test]
    fn a_cloud_init_that_does_not_run_changes_nothing() {
        let on = |fake: &Fake| fake.write(CONFIG, format!("manage_etc_hosts: true\n{MODULES}"));
        assert!(hosts(on).is_some());
        for path in DISABLED {
            assert_eq!(hosts(|fake| (on(fake), fake.write(path, "")).1), None, "{path}");
        }
        let removed = "Package: cloud-init\nStatus: deinstall ok config-files\nVersion: 25.1.4-1\n";
        assert_eq!(hosts(|fake| (on(fake), fake.write("/var/lib/dpkg/status", removed)).1), None);
        let without = "manage_etc_hosts: true\ncloud_init_modules:\n  # - update_etc_hosts\n";
        assert_eq!(hosts(|fake| fake.write(CONFIG, without)), None);
    }

    #[test]
    fn a_node_is_renamed_once_by_a_name_that_is_not_kept() {
        let renamed = |text: &str, done: &str| {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            fake.write(CONFIG, format!("{text}\n{MODULES}"));
            fake.write("/var/lib/cloud/data/set-hostname", done);
            let config = read(&fake.node()).unwrap().unwrap();
            new_hostname(&fake.node(), &config, "pve1").unwrap().map(|setting| setting.value)
        };
        assert_eq!(renamed("preserve_hostname: false\nhostname: debian", ""), Some("debian".to_owned()));
        assert_eq!(
            renamed("fqdn: debian.example.org", "{\"hostname\": \"old\"}"),
            Some("debian.example.org".to_owned())
        );
        assert_eq!(renamed("hostname: debian", "{\"hostname\": \"debian\", \"fqdn\": \"debian\"}"), None);
        assert_eq!(renamed("preserve_hostname: true\nhostname: debian", ""), None);
        assert_eq!(renamed("hostname: pve1.example.org", ""), None);
        assert_eq!(renamed("preserve_hostname: false", ""), None);
    }
}
