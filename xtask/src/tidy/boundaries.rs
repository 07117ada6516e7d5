//! The two boundaries that neither the crates nor clippy keep: they run through a crate, or depend on an argument.

use super::Finding;
use super::sources::Source;

/// An area's plans and operations are of use to any program on a node.
pub fn only_modules_know_ansible(sources: &[Source]) -> Vec<Finding> {
    let shells = ["/src/modules/", "/ansible-module/", "/base/module-support/", "/site/", "/programs/"];
    outside(sources, &shells, |text| {
        text.contains("ansible_module").then(|| "only a module may know Ansible".to_owned())
    })
}

/// Absolute paths are joined onto the seam's root, so that a test can bring its own.
pub fn files_through_host_seam(sources: &[Source]) -> Vec<Finding> {
    let openers = ["fs::", "Path::new(", "PathBuf::from(", "File::"];
    outside(sources, &["/base/host/", "/ansible-module/"], |text| {
        let opener = openers.iter().find(|opener| text.contains(**opener))?;
        text.contains("(\"/").then(|| format!("opens an absolute path beyond the host seam: {opener}"))
    })
}

/// Judges each line of the product, apart from these folders.
fn outside(sources: &[Source], folders: &[&str], judge: impl Fn(&str) -> Option<String>) -> Vec<Finding> {
    let is_bound =
        |path: &str| path.starts_with("modules/") && !folders.iter().any(|folder| path.contains(folder));
    let sources = sources.iter().filter(|source| is_bound(&source.path) && source.is("rs"));
    let lines = sources.flat_map(|source| source.program_lines().map(move |line| (source, line)));
    lines
        .filter_map(|(source, (line, text))| {
            Some(Finding { path: source.path.clone(), line, what: judge(text)? })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(rule: fn(&[Source]) -> Vec<Finding>, path: &str, text: &str) -> usize {
        rule(&[Source { path: path.into(), text: text.into() }]).len()
    }

    #[test]
    fn in_an_area_only_the_modules_know_ansible() {
        let text = "use ansible_module::Spec;\n";
        assert_eq!(found(only_modules_know_ansible, "modules/ceph/src/a.rs", text), 1);
        assert_eq!(found(only_modules_know_ansible, "modules/ceph/src/modules/a.rs", text), 0);
    }

    #[test]
    fn absolute_paths_are_opened_by_the_seam_only() {
        for text in
            ["fs::read_to_string(\"/etc/hosts\")", "Path::new(\"/etc\")", "fs::remove_dir_all(\"/etc\")"]
        {
            assert_eq!(found(files_through_host_seam, "modules/ceph/src/a.rs", text), 1, "{text}");
            assert_eq!(found(files_through_host_seam, "modules/base/host/src/a.rs", text), 0, "{text}");
        }
        assert_eq!(found(files_through_host_seam, "modules/ceph/src/a.rs", "node.read(\"/etc/hosts\")"), 0);
    }
}
