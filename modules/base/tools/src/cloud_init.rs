//! Determines from cloud-init's configuration whether it will change the node's host name or /etc/hosts at boot. Only
//! unindented lines are considered, because the relevant settings are never nested.

use host::Node;

use crate::packages;

const CONFIG: &str = "/etc/cloud/cloud.cfg";
const DROP_INS: &str = "/etc/cloud/cloud.cfg.d";
/// The files with the instance data that a hypervisor passes to its guest. The last one wins (cloudinit/stages.py,
/// `_read_cfg`).
const INSTANCE_FILES: [&str; 3] = ["vendor-cloud-config.txt", "vendor2-cloud-config.txt", "cloud-config.txt"];
const INSTANCE_DIR: &str = "/var/lib/cloud/instance";
/// Marker files that disable cloud-init. The first is created by hand. The second is created by cloud-init's systemd
/// generator for the current boot, for example if there is no data source.
const DISABLE_MARKERS: [&str; 2] = ["/etc/cloud/cloud-init.disabled", "/run/cloud-init/disabled"];

/// cloud-init's configuration: the path and content of each file, in ascending order of precedence.
pub struct CloudInit(Vec<(String, String)>);

/// The effective value of a setting, and its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The value, without quotes.
    pub value: String,
    /// The path of the file that sets it.
    pub file: String,
}

/// Reads the configuration. Returns `None` if cloud-init is not installed or is disabled.
pub fn read(node: &Node) -> anyhow::Result<Option<CloudInit>> {
    let Some(main_config) = node.read(CONFIG)? else { return Ok(None) };
    // The configuration files remain after the package has been removed.
    if DISABLE_MARKERS.iter().any(|path| node.exists(path)) || packages::is_removed(node, "cloud-init")? {
        return Ok(None);
    }
    let mut files = vec![(CONFIG.to_owned(), main_config)];
    let mut names = node.list(DROP_INS)?;
    names.retain(|name| name.ends_with(".cfg"));
    names.sort_unstable();
    let drop_ins = names.into_iter().map(|name| format!("{DROP_INS}/{name}"));
    for path in drop_ins.chain(INSTANCE_FILES.map(|name| format!("{INSTANCE_DIR}/{name}"))) {
        if let Some(text) = node.read(&path)? {
            files.push((path, text));
        }
    }
    Ok(Some(CloudInit(files)))
}

impl CloudInit {
    /// Looks up a setting in the file with the highest precedence that has it.
    pub fn setting(&self, name: &str) -> Option<Setting> {
        self.0.iter().rev().find_map(|(file, text)| {
            let value = text.lines().filter_map(|line| line.split_once(':')).find_map(|(key, value)| {
                (key.trim_end().trim_matches(['"', '\'']) == name).then_some(value)
            })?;
            let value = value.split(" #").next().unwrap_or_default().trim().trim_matches(['"', '\'']);
            Some(Setting { value: value.to_owned(), file: file.clone() })
        })
    }

    /// Whether a setting is present and true by the rules of YAML 1.1 and cloud-init.
    pub fn is_true(&self, name: &str) -> bool {
        self.setting(name).is_some_and(|setting| is_true(&setting.value))
    }

    /// Whether a cloud-init module is enabled.
    pub fn runs_module(&self, module: &str) -> bool {
        let lines = self.0.iter().flat_map(|(_, text)| text.lines());
        lines
            .map(str::trim_start)
            .any(|line| !line.starts_with('#') && line.replace('-', "_").contains(module))
    }
}

impl Setting {
    /// Whether the value comes from the instance data, which no file in /etc can override.
    pub fn is_from_instance_data(&self) -> bool {
        self.file.starts_with(INSTANCE_DIR)
    }
}

/// Returns the setting that makes cloud-init rewrite /etc/hosts at each boot, or `None` if it leaves the file alone.
pub fn managed_hosts(config: &CloudInit) -> Option<Setting> {
    let setting = config.setting("manage_etc_hosts")?;
    let is_managed = is_true(&setting.value) || ["template", "localhost"].contains(&setting.value.as_str());
    (is_managed && config.runs_module("update_etc_hosts")).then_some(setting)
}

/// Returns the host name that cloud-init will set at the next boot, or `None` if the node keeps its current name.
/// cloud-init does not set the same name twice.
pub fn new_hostname(node: &Node, config: &CloudInit, current_name: &str) -> anyhow::Result<Option<Setting>> {
    let setting = config.setting("hostname").or_else(|| config.setting("fqdn"));
    let Some(setting) =
        setting.filter(|_| !config.is_true("preserve_hostname") && config.runs_module("set_hostname"))
    else {
        return Ok(None);
    };
    let already_set = node.read("/var/lib/cloud/data/set-hostname")?.unwrap_or_default();
    let name = setting.value.split('.').next().unwrap_or_default();
    let is_new = !name.is_empty() && name != current_name && !already_set.contains(&format!("\"{name}\""));
    Ok(is_new.then_some(setting))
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

    fn managed_hosts_after(configure: impl Fn(&Fake)) -> Option<(String, String)> {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(CONFIG, MODULES);
        configure(&fake);
        let setting = managed_hosts(&read(&fake.node()).unwrap()?)?;
        Some((setting.value, setting.file))
    }

    #[test]
    fn manage_etc_hosts_is_recognised_in_every_spelling() {
        for (text, value) in [
            ("manage_etc_hosts: true", "true"),
            ("manage_etc_hosts: True  # as before", "True"),
            ("\"manage_etc_hosts\" : \"yes\"", "yes"),
            ("manage_etc_hosts: localhost", "localhost"),
            ("manage_etc_hosts: 'template'", "template"),
        ] {
            let file = "/etc/cloud/cloud.cfg".to_owned();
            let setting = managed_hosts_after(|fake| fake.write(CONFIG, format!("{text}\n{MODULES}")));
            assert_eq!(setting, Some((value.to_owned(), file)), "{text}");
        }
        for text in
            ["manage_etc_hosts: false", "# manage_etc_hosts: true", "x:\n  manage_etc_hosts: true", ""]
        {
            assert_eq!(
                managed_hosts_after(|fake| fake.write(CONFIG, format!("{text}\n{MODULES}"))),
                None,
                "{text}"
            );
        }
    }

    #[test]
    fn last_file_wins_and_instance_data_overrides_all_files() {
        let (first_drop_in, last_drop_in) =
            ("/etc/cloud/cloud.cfg.d/01_debian_cloud.cfg", "/etc/cloud/cloud.cfg.d/99-pve.cfg");
        let enable = |path: &'static str| move |fake: &Fake| fake.write(path, "manage_etc_hosts: true\n");
        let disable = |path: &'static str| move |fake: &Fake| fake.write(path, "manage_etc_hosts: false\n");
        assert_eq!(managed_hosts_after(enable(first_drop_in)).unwrap().1, first_drop_in);
        assert_eq!(
            managed_hosts_after(|fake| (enable(first_drop_in)(fake), disable(last_drop_in)(fake)).1),
            None
        );
        let user_data = "/var/lib/cloud/instance/cloud-config.txt";
        assert_eq!(
            managed_hosts_after(|fake| (enable(user_data)(fake), disable(last_drop_in)(fake)).1).unwrap().1,
            user_data
        );
    }

    #[test]
    fn inactive_cloud_init_does_not_manage_etc_hosts() {
        let enable = |fake: &Fake| fake.write(CONFIG, format!("manage_etc_hosts: true\n{MODULES}"));
        assert!(managed_hosts_after(enable).is_some());
        for path in DISABLE_MARKERS {
            assert_eq!(managed_hosts_after(|fake| (enable(fake), fake.write(path, "")).1), None, "{path}");
        }
        let removed = "Package: cloud-init\nStatus: deinstall ok config-files\nVersion: 25.1.4-1\n";
        assert_eq!(
            managed_hosts_after(|fake| (enable(fake), fake.write("/var/lib/dpkg/status", removed)).1),
            None
        );
        let without_module = "manage_etc_hosts: true\ncloud_init_modules:\n  # - update_etc_hosts\n";
        assert_eq!(managed_hosts_after(|fake| fake.write(CONFIG, without_module)), None);
    }

    #[test]
    fn hostname_is_set_once_unless_it_is_preserved() {
        let next_hostname = |text: &str, already_set: &str| {
            let fake = Fake::standalone("pve1", "10.88.0.11");
            fake.write(CONFIG, format!("{text}\n{MODULES}"));
            fake.write("/var/lib/cloud/data/set-hostname", already_set);
            let config = read(&fake.node()).unwrap().unwrap();
            new_hostname(&fake.node(), &config, "pve1").unwrap().map(|setting| setting.value)
        };
        assert_eq!(
            next_hostname("preserve_hostname: false\nhostname: debian", ""),
            Some("debian".to_owned())
        );
        assert_eq!(
            next_hostname("fqdn: debian.example.org", "{\"hostname\": \"old\"}"),
            Some("debian.example.org".to_owned())
        );
        assert_eq!(
            next_hostname("hostname: debian", "{\"hostname\": \"debian\", \"fqdn\": \"debian\"}"),
            None
        );
        assert_eq!(next_hostname("preserve_hostname: true\nhostname: debian", ""), None);
        assert_eq!(next_hostname("hostname: pve1.example.org", ""), None);
        assert_eq!(next_hostname("preserve_hostname: false", ""), None);
    }
}
