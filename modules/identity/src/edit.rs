//! An edit of one file, which can be previewed and applied. Applying it twice has the same effect as applying it once.

use formats::encoding::{decode, encode};
use formats::etc_pve::{self, Subject};
use host::{Deadline, FileMode, Node};
use operation::Run;
use operation::cluster_lock::ClusterLock;

/// How many characters of an SSH key a diff shows.
const KEY_START_LENGTH: usize = 12;

/// A function that computes the new content of a file.
pub struct Edit<'a> {
    pub path: String,
    /// The cluster lock that Proxmox VE holds while it changes the file.
    lock: Option<String>,
    rewrite: Box<dyn Fn(&str) -> String + 'a>,
}

/// The content of a file before and after an edit.
pub struct Preview {
    pub path: String,
    pub before: String,
    pub after: String,
}

pub fn is_shared(path: &str) -> bool {
    path.starts_with("/etc/pve/")
}

/// Reads a file in any encoding.
pub fn read(node: &Node, path: &str) -> anyhow::Result<Option<String>> {
    let bytes = if is_shared(path) { node.pmxcfs().read_bytes(path) } else { node.read_bytes(path) }?;
    Ok(bytes.as_deref().map(decode))
}

/// Writes a file in /etc/pve, where the path determines the permissions.
pub fn write_shared(node: &Node, path: &str, content: &[u8]) -> anyhow::Result<()> {
    node.write(path, content, if path.contains("/priv/") { FileMode::Private } else { FileMode::Public })
        .map(drop)
}

impl<'a> Edit<'a> {
    pub fn new(path: impl Into<String>, rewrite: impl Fn(&str) -> String + 'a) -> Self {
        let path = path.into();
        Self { lock: etc_pve::lock(&path), path, rewrite: Box::new(rewrite) }
    }

    pub fn with_lock(self, name: impl Into<String>) -> Self {
        Self { lock: Some(name.into()), ..self }
    }

    /// Returns the change, if there is one. A symbolic link is followed, unless it leads from a local file into /etc/pve,
    /// whose files have edits of their own.
    pub fn preview(&self, node: &Node) -> anyhow::Result<Option<Preview>> {
        let path = match node.canonicalize(&self.path).filter(|_| !is_shared(&self.path)) {
            Some(target) if is_shared(&target) => return Ok(None),
            target => target.unwrap_or_else(|| self.path.clone()),
        };
        let Some(before) = read(node, &path)? else { return Ok(None) };
        let after = (self.rewrite)(&before);
        Ok((after != before).then_some(Preview { path, before, after }))
    }

    /// Applies the edit, and returns whether the file changed.
    pub fn apply(&self, node: &Node, deadline: Deadline) -> anyhow::Result<bool> {
        self.apply_locked(node, |name| ClusterLock::acquire(node, name, deadline))
    }

    /// Like [`Self::apply`], but records the lock in the operation's journal.
    pub fn apply_for(&self, run: &mut Run<'_>) -> anyhow::Result<bool> {
        let (node, deadline) = (run.node, run.deadline);
        self.apply_locked(node, |name| ClusterLock::acquire_for(run, name, deadline))
    }

    fn apply_locked<'n>(
        &self,
        node: &Node,
        acquire: impl FnOnce(&str) -> anyhow::Result<ClusterLock<'n>>,
    ) -> anyhow::Result<bool> {
        if self.preview(node)?.is_none() {
            return Ok(false);
        }
        let _lock = self.lock.as_deref().map(acquire).transpose()?;
        // The file may have changed while this process waited for the lock.
        let Some(Preview { path, after, .. }) = self.preview(node)? else { return Ok(false) };
        if is_shared(&path) {
            write_shared(node, &path, &encode(&after))?
        } else {
            node.rewrite(&path, &encode(&after))?;
        }
        Ok(true)
    }
}

/// Returns an edit of each file in /etc/pve that can have this subject. `change` returns the new value of a mention.
pub fn of_mentions<'a>(
    node: &Node,
    subject: Subject,
    change: impl Fn(&str) -> Option<String> + Copy + 'a,
) -> anyhow::Result<Vec<Edit<'a>>> {
    let paths =
        observe::etc_pve::files(node)?.into_iter().filter(|path| etc_pve::can_mention(path, &[subject]));
    let edit =
        |path: String| Edit::new(path.clone(), move |text| etc_pve::replace(&path, text, subject, change));
    Ok(paths.map(edit).collect())
}

/// Applies several edits, and returns the paths of the files that changed.
pub fn apply_all(node: &Node, edits: &[Edit<'_>], deadline: Deadline) -> anyhow::Result<Vec<String>> {
    let mut changed = Vec::new();
    for edit in edits {
        changed.extend(edit.apply(node, deadline)?.then(|| edit.path.clone()));
    }
    Ok(changed)
}

/// Returns the changes that several edits would make.
pub fn preview_all(node: &Node, edits: &[Edit<'_>]) -> anyhow::Result<Vec<Preview>> {
    edits.iter().filter_map(|edit| edit.preview(node).transpose()).collect()
}

impl Preview {
    /// Returns the lines that are removed and those that are added. The other lines may contain secrets. Keys are
    /// shortened.
    pub fn changed_lines(&self) -> [String; 2] {
        [(&self.before, &self.after), (&self.after, &self.before)].map(|(text, other)| {
            let other: std::collections::BTreeSet<&str> = other.lines().collect();
            let shorten = |word: &str| {
                if word.starts_with("AAAA") {
                    word.chars().take(KEY_START_LENGTH).chain("...".chars()).collect()
                } else {
                    word.to_owned()
                }
            };
            let changed = text.lines().filter(|line| !other.contains(line));
            let lines: String = changed
                .map(|line| line.split(' ').map(shorten).collect::<Vec<_>>().join(" ") + "\n")
                .collect();
            String::from_utf8_lossy(&encode(&lines)).into_owned()
        })
    }
}
