//! What stays of pmxcfs' database when it makes way: beside PVE's own backups, under names of the same kind, the newest few.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use anyhow::Context;
use host::{Cmd, FileMode, Node};
use operation::{safety_copy, journal};

use super::DATABASE;
use crate::belongings::BACKUP_DIR as DIR;

const BEGINNING: &str = "config-";
/// A dump's ending, and those of the files themselves.
const DUMP: &str = ".sql.gz";
const FILES: [&str; 2] = [".db", ".db-wal"];
const TOOL_TIME: Duration = Duration::from_secs(60);

/// A dump of the database, which stays where it is; in words.
pub fn of_database(node: &Node) -> anyhow::Result<String> {
    let kept = new(node)?;
    let name = format!("{kept}.sql");
    let dump = node.run(&Cmd::new("sqlite3", [DATABASE[0], ".dump"], TOOL_TIME));
    let dump = dump.ok().filter(|output| output.is_success() && output.stdout.contains("COMMIT"));
    let Some(dump) = dump else {
        // The snapshot's time ends with the join: without a dump the files themselves stay, the log beside them too.
        for (path, ending) in DATABASE.iter().zip(FILES) {
            if let Some(bytes) = node.read_bytes(path)? {
                node.write(&format!("{kept}{ending}"), &bytes, FileMode::Private)?;
            }
        }
        forget_old(node)?;
        return Ok(format!("{kept}.db, as it is: sqlite3 can't read it"));
    };
    node.write(&name, dump.stdout.as_bytes(), FileMode::Private)?;
    node.run_ok(&Cmd::new("gzip", ["-f", name.as_str()], TOOL_TIME))?;
    forget_old(node)?;
    Ok(format!("{name}.gz"))
}

/// Moves the database out of the way, which needs no room on the disk.
pub(super) fn move_database(node: &Node) -> anyhow::Result<()> {
    let kept = new(node)?;
    for (path, ending) in DATABASE.iter().zip(FILES).filter(|(path, _)| node.exists(path)) {
        let to = format!("{kept}{ending}");
        std::fs::rename(node.path(path), node.path(&to))
            .with_context(|| format!("cannot move {path:?} to {to:?}"))?;
    }
    forget_old(node)
}

/// A dump has all keys of the node, and Proxmox VE leaves its mode and that of the folder to the umask.
pub(super) fn prepare(node: &Node) -> anyhow::Result<()> {
    node.create_private_dir(DIR)?;
    std::fs::set_permissions(node.path(DIR), PermissionsExt::from_mode(0o700))
        .with_context(|| format!("cannot close {DIR:?} to others"))
}

fn new(node: &Node) -> anyhow::Result<String> {
    prepare(node)?;
    Ok(format!("{DIR}/{BEGINNING}{}", journal::unix_seconds(node)))
}

fn forget_old(node: &Node) -> anyhow::Result<()> {
    [DUMP, FILES[0], FILES[1]].iter().try_for_each(|ending| safety_copy::prune(node, DIR, BEGINNING, ending))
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
    fn a_database_that_sqlite3_cant_read_is_kept_as_it_is_and_the_newest_ten_stay() {
        let fake = without_sqlite3();
        let node = fake.node();
        let message = of_database(&node).unwrap();
        assert_eq!(contents(&node), ["everything that this node had", "and its log"], "{message}");
        for second in 10..30 {
            fake.write(&format!("{DIR}/config-17000000{second}.db"), "older");
        }
        of_database(&node).unwrap();
        let kept = node.list(DIR).unwrap();
        assert_eq!(kept.iter().filter(|name| name.ends_with(".db")).count(), safety_copy::MAX_COPIES, "{kept:?}");
        assert!(contents(&node).contains(&"everything that this node had".to_owned()), "{kept:?}");
    }

    #[test]
    fn a_database_that_makes_way_is_moved() {
        let fake = without_sqlite3();
        let node = fake.node();
        move_database(&node).unwrap();
        assert!(DATABASE.iter().all(|path| !node.exists(path)));
        assert_eq!(contents(&node), ["everything that this node had", "and its log"]);
    }
}
