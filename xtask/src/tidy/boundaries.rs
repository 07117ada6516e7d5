//! Rules for the two architectural boundaries that neither the crate structure nor clippy can enforce: one lies inside
//! a crate, and the other depends on the value of an argument.

use super::Finding;
use super::sources::Source;

/// Reports uses of Ansible outside the modules. An area's plans and operations must be usable by any program on a node.
pub fn only_modules_use_ansible(sources: &[Source]) -> Vec<Finding> {
    let exempt = ["/src/modules/", "/ansible-module/", "/base/module-support/", "/site/", "/programs/"];
    check_lines_outside(sources, &exempt, |text| {
        text.contains("ansible_module").then(|| "only modules may depend on Ansible".to_owned())
    })
}

/// Reports absolute paths that are opened directly. They must be joined onto the root of the `host` crate, so that a
/// test can substitute its own root.
pub fn files_opened_through_host_crate(sources: &[Source]) -> Vec<Finding> {
    let openers = ["fs::", "Path::new(", "PathBuf::from(", "File::"];
    check_lines_outside(sources, &["/base/host/", "/ansible-module/"], |text| {
        let opener = openers.iter().find(|opener| text.contains(**opener))?;
        text.contains("(\"/")
            .then(|| format!("opens an absolute path without going through the host crate: {opener}"))
    })
}

/// Applies `check` to each line of product code outside the given directories.
fn check_lines_outside(
    sources: &[Source],
    directories: &[&str],
    check: impl Fn(&str) -> Option<String>,
) -> Vec<Finding> {
    let is_in_scope = |path: &str| {
        path.starts_with("modules/") && !directories.iter().any(|directory| path.contains(directory))
    };
    let sources = sources.iter().filter(|source| is_in_scope(&source.path) && source.has_extension("rs"));
    let lines = sources.flat_map(|source| source.program_lines().map(move |line| (source, line)));
    lines
        .filter_map(|(source, (line, text))| {
            Some(Finding { path: source.path.clone(), line, message: check(text)? })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_findings(rule: fn(&[Source]) -> Vec<Finding>, path: &str, text: &str) -> usize {
        rule(&[Source { path: path.into(), text: text.into() }]).len()
    }

    #[test]
    fn within_an_area_only_the_modules_may_use_ansible() {
        let text = "use ansible_module::Spec;\n";
        assert_eq!(count_findings(only_modules_use_ansible, "modules/ceph/src/a.rs", text), 1);
        assert_eq!(count_findings(only_modules_use_ansible, "modules/ceph/src/modules/a.rs", text), 0);
    }

    #[test]
    fn only_the_host_crate_may_open_absolute_paths() {
        for text in
            ["fs::read_to_string(\"/etc/hosts\")", "Path::new(\"/etc\")", "fs::remove_dir_all(\"/etc\")"]
        {
            assert_eq!(
                count_findings(files_opened_through_host_crate, "modules/ceph/src/a.rs", text),
                1,
                "{text}"
            );
            assert_eq!(
                count_findings(files_opened_through_host_crate, "modules/base/host/src/a.rs", text),
                0,
                "{text}"
            );
        }
        assert_eq!(
            count_findings(
                files_opened_through_host_crate,
                "modules/ceph/src/a.rs",
                "node.read(\"/etc/hosts\")"
            ),
            0
        );
    }
}
