//! Backs up the pmxcfs database before it is replaced. The backups are stored next to PVE's own and named in the same
//! way, and only the newest few are kept.

use std::time::Duration;

use anyhow::Context;
use host::pmxcfs::DATABASE;
use host::{Cmd, FileMode, Node};
use operation::{journal, safety_copy};

use crate::guests::local_config::BACKUP_DIR as DIR;

const PREFIX: &str = "config-";
/// File name suffixes of a dump and of the raw database files.
const DUMP_SUFFIX: &str = ".sql.gz";
const FILE_SUFFIXES: [&str; 2] = [".db", ".db-wal"];
const TOOL_TIMEOUT: Duration = Duration::from_secs(60);

/// Writes a dump of the database and leaves the database in place. Returns a description of the backup.
pub fn dump_database(node: &Node) -> anyhow::Result<String> {
    let base_path = new_backup_path(node)?;
    let dump_path = format!("{base_path}.sql");
    let dump = node.run(&Cmd::new("sqlite3", [DATABASE[0], ".dump"], TOOL_TIMEOUT));
    let dump = dump.ok().filter(|output| output.is_success() && output.stdout.contains("COMMIT"));
    let Some(dump) = dump else {
        // The snapshot is discarded after the join. Without a dump, the database file and its write-ahead log are kept
        // instead.
        for (path, suffix) in DATABASE.iter().zip(FILE_SUFFIXES) {
            if let Some(bytes) = node.read_bytes(path)? {
                node.write(&format!("{base_path}{suffix}"), &bytes, FileMode::Private)?;
            }
        }
        prune(node)?;
        return Ok(format!("{base_path}.db, a plain copy because sqlite3 cannot read the database"));
    };
    node.write(&dump_path, dump.stdout.as_bytes(), FileMode::Private)?;
    node.run_ok(&Cmd::new("gzip", ["-f", dump_path.as_str()], TOOL_TIMEOUT))?;
    // gzip removes its input without syncing its output.
    node.sync(&format!("{dump_path}.gz"))?;
    prune(node)?;
    Ok(format!("{dump_path}.gz"))
}

/// Moves the database into the backup directory, which needs no free disk space.
pub(super) fn move_database(node: &Node) -> anyhow::Result<()> {
    let base_path = new_backup_path(node)?;
    for (path, suffix) in DATABASE.iter().zip(FILE_SUFFIXES).filter(|(path, _)| node.exists(path)) {
        let destination = format!("{base_path}{suffix}");
        node.files()
            .rename(path, &destination)
            .with_context(|| format!("cannot move {path:?} to {destination:?}"))?;
    }
    prune(node)
}

/// Creates the backup directory and makes it private. A dump contains all of the node's keys, and Proxmox VE leaves the
/// mode of both the dump and the directory to the umask.
pub(super) fn create_directory(node: &Node) -> anyhow::Result<()> {
    node.create_private_dir(DIR)?;
    node.files().set_mode(DIR, 0o700).with_context(|| format!("cannot restrict the permissions of {DIR:?}"))
}

fn new_backup_path(node: &Node) -> anyhow::Result<String> {
    create_directory(node)?;
    Ok(format!("{DIR}/{PREFIX}{}", journal::unix_seconds(node)))
}

fn prune(node: &Node) -> anyhow::Result<()> {
    for suffix in [DUMP_SUFFIX, FILE_SUFFIXES[0], FILE_SUFFIXES[1]] {
        safety_copy::prune(node, DIR, PREFIX, suffix)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    fn contents(node: &Node) -> Vec<String> {
        let read = |name: String| node.read(&format!("{DIR}/{name}")).unwrap().unwrap();
        node.list(DIR).unwrap().into_iter().map(read).collect()
    }

    fn without_sqlite3() -> Fake {
        let fake = Fake::standalone("pve2", "10.88.0.12");
        fake.write(DATABASE[0], "everything that this node had");
        fake.write(DATABASE[1], "and its log");
        fake.answer(&format!("sqlite3 {} .dump", DATABASE[0]), 26, "");
        fake
    }

    #[test]
    fn unreadable_database_is_copied_unchanged_and_the_newest_ten_backups_are_kept() {
        let fake = without_sqlite3();
        let node = fake.node();
        let message = dump_database(&node).unwrap();
        assert_eq!(contents(&node), ["everything that this node had", "and its log"], "{message}");
        for second in 10..30 {
            fake.write(&format!("{DIR}/config-17000000{second}.db"), "older");
        }
        dump_database(&node).unwrap();
        let backups = node.list(DIR).unwrap();
        assert_eq!(
            backups.iter().filter(|name| name.ends_with(".db")).count(),
            safety_copy::MAX_COPIES,
            "{backups:?}"
        );
        assert!(contents(&node).contains(&"everything that this node had".to_owned()), "{backups:?}");
    }

    #[test]
    fn replaced_database_is_moved_to_the_backup_directory() {
        let fake = without_sqlite3();
        let node = fake.node();
        move_database(&node).unwrap();
        assert!(DATABASE.iter().all(|path| !node.exists(path)));
        assert_eq!(contents(&node), ["everything that this node had", "and its log"]);
    }
}
