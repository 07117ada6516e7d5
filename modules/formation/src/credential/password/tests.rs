//! Tests for setting and restoring a temporary password, including interruptions, in a temporary root directory.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use fake::Fake;
use host::{Host, Output, RealHost, RunError};
use secrecy::ExposeSecret;

use super::*;

const BEFORE: &str = "root:$y$old$hash:19000:0:99999:7:::\ndaemon:*:19000:0:99999:7:::\n";

fn fake() -> Fake {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    fake.write(SHADOW, BEFORE);
    fs::set_permissions(fake.path(SHADOW), fs::Permissions::from_mode(0o640)).unwrap();
    fake.on(|machine, cmd| {
        let line = cmd.line();
        (line == "openssl passwd -6 -stdin").then(|| {
            machine.passwords.push(cmd.input().to_owned());
            Ok(Output { code: Some(0), stdout: "$6$salt$new\n".to_owned(), stderr: String::new() })
        })
    });
    for kind in ["service", "timer"] {
        let unit = fake::FakeUnit { active: "inactive".into(), enabled: "disabled".into() };
        fake.machine().units.insert(format!("{}.{kind}", RESTORE.unit), unit);
    }
    fake
}

fn assert_no_leftovers(fake: &Fake) {
    assert!(!fake.node().exists(STATE) && !fake.node().exists(&RESTORE.path("service")));
    assert_eq!(fake.node().list("/etc").unwrap().iter().filter(|name| name.contains("shadow")).count(), 1);
}

#[test]
fn temporary_password_is_set_and_the_original_entry_is_restored_exactly() {
    let fake = fake();
    let node = fake.node();
    let issued = issue(&node, 900).unwrap();
    assert_eq!(fake.machine().passwords, [format!("{}\n", issued.text.expose_secret())]);
    assert_eq!(fake.machine().read(SHADOW), BEFORE.replace("$y$old$hash", "$6$salt$new"));
    assert_eq!(fs::metadata(fake.path(SHADOW)).unwrap().mode() & 0o7777, 0o640);
    assert!(fake.machine().read(&RESTORE.path("timer")).contains("OnCalendar=2026-11-22 15:15:00 UTC\n"));
    assert!(fake.machine().read(&RESTORE.path("timer")).contains("OnActiveSec=900\n"));
    assert!(fake.machine().read(&RESTORE.path("service")).contains("\nRestart=on-failure\n"));
    assert!(
        fake.calls().iter().all(|line| !line.contains("$6$") && !line.contains(issued.text.expose_secret()))
    );
    assert!(problems(&node).unwrap()[0].contains("only one can be set at a time"));
    assert!(issue(&node, 900).is_err());
    assert_eq!(current(&node).unwrap().unwrap().expires, "2026-11-22T15:15:00Z");
    assert_eq!(restore(&node).unwrap(), RestoreOutcome::OriginalRestored);
    assert_eq!(fake.machine().read(SHADOW), BEFORE);
    assert_no_leftovers(&fake);
    assert_eq!(restore(&node).unwrap(), RestoreOutcome::NotSet);
}

/// A fake node on which sleeping yields to other threads and deadlines never expire, no matter how long a lock holder
/// is preempted.
struct NoDeadlineHost(Node, RealHost);

impl Host for NoDeadlineHost {
    fn files(&self) -> &dyn host::FileSystem {
        self.0.files()
    }
    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        self.0.run(cmd)
    }
    fn connect(&self, address: std::net::SocketAddr, timeout: Duration) -> std::io::Result<Duration> {
        self.0.connect(address, timeout)
    }
    fn now(&self) -> std::time::SystemTime {
        self.0.now()
    }
    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }
    fn sleep(&self, duration: Duration) {
        self.1.sleep(duration);
    }
}

#[test]
fn only_one_of_many_concurrent_controllers_gets_a_password() {
    let fake = fake();
    let node = Node::new(NoDeadlineHost(fake.node(), RealHost::default()));
    let results: Vec<anyhow::Result<Issued>> = std::thread::scope(|threads| {
        let handles: Vec<_> = (0..8).map(|_| threads.spawn(|| issue(&node, 900))).collect();
        handles.into_iter().map(|handle| handle.join().unwrap()).collect()
    });
    let (succeeded, refused): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    assert_eq!((succeeded.len(), refused.len()), (1, 7));
    let issued = succeeded.into_iter().next().unwrap().unwrap();
    for error in refused.into_iter().filter_map(Result::err) {
        assert!(
            error.to_string().contains(&format!("temporary password {} is in place", issued.id)),
            "{error:#}"
        );
    }
    assert_eq!(restore(&node).unwrap(), RestoreOutcome::OriginalRestored);
    assert_eq!(fake.machine().read(SHADOW), BEFORE);
    assert_no_leftovers(&fake);
}

#[test]
fn entries_of_other_users_are_preserved_byte_for_byte() {
    let fake = fake();
    let before = [BEFORE.as_bytes(), b"j\xf6rg:*:19000:0:99999:7:::\n"].concat();
    fs::write(fake.path(SHADOW), &before).unwrap();
    issue(&fake.node(), 900).unwrap();
    restore(&fake.node()).unwrap();
    assert_eq!(fs::read(fake.path(SHADOW)).unwrap(), before);
}

#[test]
fn password_change_by_an_administrator_is_kept() {
    let fake = fake();
    issue(&fake.node(), 900).unwrap();
    let changed = BEFORE.replace("$y$old$hash", "$y$chosen");
    fake.write(SHADOW, &changed);
    // A temporary file left behind by an interrupted write.
    fake.write("/etc/.shadow.sddc.x7Gk2a", BEFORE);
    assert!(restore_as_unit(&fake.node()).unwrap().contains("the change was kept"));
    assert_eq!(fake.machine().read(SHADOW), changed);
    let audit_log = fake.machine().read(audit::LOG);
    assert!(
        audit_log.contains("end_temporary_password") && audit_log.contains("changed_by_others"),
        "{audit_log}"
    );
    assert_no_leftovers(&fake);
}

#[test]
fn account_locked_in_the_meantime_stays_locked_with_the_original_hash() {
    let fake = fake();
    issue(&fake.node(), 900).unwrap();
    // Simulate `passwd --lock`. Unless the hash is restored, `passwd --unlock` would make the temporary password
    // permanent.
    fake.write(SHADOW, BEFORE.replace("$y$old$hash", "!$6$salt$new"));
    assert!(problems(&fake.node()).unwrap()[0].contains("only one can be set at a time"));
    assert_eq!(restore(&fake.node()).unwrap(), RestoreOutcome::OriginalRestored);
    assert_eq!(fake.machine().read(SHADOW), BEFORE.replace("$y$old$hash", "!$y$old$hash"));
    assert_no_leftovers(&fake);
}

#[test]
fn restore_removes_a_partially_written_state_file() {
    let fake = fake();
    issue(&fake.node(), 900).unwrap();
    fake.write("/var/lib/sddc-pve/.temporary-password.json.sddc.77", BEFORE);
    restore(&fake.node()).unwrap();
    assert!(fake.node().list("/var/lib/sddc-pve").unwrap().is_empty());
}

#[test]
fn locked_or_empty_password_is_restored_unchanged() {
    for hash in ["*", "!", "", "!$y$locked"] {
        let fake = fake();
        let before = BEFORE.replace("$y$old$hash", hash);
        fake.write(SHADOW, &before);
        issue(&fake.node(), 60).unwrap();
        restore(&fake.node()).unwrap();
        assert_eq!(fake.machine().read(SHADOW), before, "{hash:?}");
    }
}

#[test]
fn original_entry_is_restored_after_issuing_is_killed_at_any_command() {
    for number in 1..=4 {
        let fake = fake();
        let remaining = std::sync::atomic::AtomicUsize::new(number);
        fake.on(move |_, cmd| {
            let is_last = remaining.fetch_sub(1, std::sync::atomic::Ordering::SeqCst) == 1;
            assert!(!is_last, "killed before {}", cmd.line());
            None
        });
        let node = fake.node();
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| issue(&node, 60).is_ok()));
        assert!(result.is_err(), "killed at {number}");
        restore(&fake.node()).unwrap();
        assert_eq!(fake.machine().read(SHADOW), BEFORE);
        assert_no_leftovers(&fake);
    }
}

#[test]
fn original_entry_survives_an_interruption_between_the_two_file_updates() {
    let fake = fake();
    issue(&fake.node(), 60).unwrap();
    // Either the state was saved but /etc/shadow was not yet replaced, or /etc/shadow was restored but the state was
    // not yet removed.
    fake.write(SHADOW, BEFORE);
    restore(&fake.node()).unwrap();
    assert_eq!(fake.machine().read(SHADOW), BEFORE);
    assert_no_leftovers(&fake);
    restore(&fake.node()).unwrap();
    assert_eq!(fake.machine().read(SHADOW), BEFORE);
}

#[test]
fn restore_killed_at_any_command_is_completed_by_the_next_one() {
    for number in 1.. {
        let fake = fake();
        issue(&fake.node(), 60).unwrap();
        let remaining = std::sync::Arc::new(std::sync::atomic::AtomicUsize::new(number));
        let count = remaining.clone();
        fake.on(move |_, cmd| {
            let before = count.load(std::sync::atomic::Ordering::SeqCst);
            count.store(before.saturating_sub(1), std::sync::atomic::Ordering::SeqCst);
            assert!(before != 1, "killed before {}", cmd.line());
            None
        });
        let node = fake.node();
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| restore(&node).is_ok()));
        restore(&fake.node()).unwrap();
        assert_eq!(fake.machine().read(SHADOW), BEFORE, "killed at {number}");
        assert_no_leftovers(&fake);
        if result.is_ok() {
            assert!(number > 1, "the restore was never interrupted");
            break;
        }
    }
}

#[test]
fn issuing_is_rolled_back_when_the_timer_cannot_be_started() {
    let fake = fake();
    fake.answer(&format!("systemctl restart {}.timer", RESTORE.unit), 1, "");
    assert!(issue(&fake.node(), 60).is_err());
    assert_eq!(fake.machine().read(SHADOW), BEFORE);
    assert_no_leftovers(&fake);
}

#[test]
fn ticket_method_is_suggested_when_root_has_a_second_factor() {
    let fake = fake();
    fake.write("/etc/pve/priv/tfa.cfg", r#"{"users":{"root@pam":{"totp":[{"id":"x"}]}}}"#);
    let error = issue(&fake.node(), 60).map(drop).unwrap_err().to_string();
    assert!(error.contains("use the join method \"ticket\""), "{error}");
    assert_eq!(fake.machine().read(SHADOW), BEFORE);
}
