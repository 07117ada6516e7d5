//! Formats the log output of a migration (see PVE/AbstractMigrate.pm and the golden transcripts in 70-vm).

use std::net::Ipv4Addr;

use crate::corosync;
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::http::message::civil_date;
use crate::tasks::epoch;

/// The log of one migration.
pub(super) struct Log<'a> {
    print: &'a dyn Fn(&str),
    started_at: u64,
}

impl<'a> Log<'a> {
    pub(super) fn begin(
        host: &Host,
        guest: &Guest,
        target: &str,
        is_live: bool,
        print: &'a dyn Fn(&str),
    ) -> Self {
        let log = Log { print, started_at: epoch() };
        if is_live {
            log.line(
                "conntrack state migration not supported or disabled, active connections might get dropped",
            );
        }
        let mut address = corosync::address_of(host, target).unwrap_or_default();
        if let Some(dedicated) = migration_address(host, &address) {
            address = dedicated.to_string();
            log.line(&format!("use dedicated network address for sending migration traffic ({address})"));
        }
        log.line(&format!("starting migration of {} to node '{target}' ({address})", guest.title()));
        log
    }

    pub(super) fn line(&self, text: &str) {
        let now = epoch();
        let (year, month, day) = civil_date(now);
        for line in text.lines() {
            (self.print)(&format!("{year}-{month:02}-{day:02} {} {line}\n", format_hms(now % 86400)));
        }
    }

    /// Logs the memory transfer. Nothing runs inside an emulated guest, so the speed and size are those of the recorded
    /// guest, which was idle.
    pub(super) fn memory_transferred(&self, guest: &Guest) {
        let socket = format!("unix:/run/qemu-server/{}.migrate", guest.id);
        let memory: u64 = guest.value("memory").and_then(|text| text.parse().ok()).unwrap_or(512);
        self.line(&format!(
            "start remote tunnel\nssh tunnel ver 1\nstarting online/live migration on {socket}\nset migration capabilities\n\
             migration downtime limit: 100 ms\nmigration cachesize: {}.0 MiB\nset migration parameters\n\
             start migrate command to {socket}\naverage migration speed: 80.8 MiB/s - downtime 23 ms\n\
             migration completed, transferred 2.6 MiB VM-state\nmigration status: completed",
            memory.div_ceil(10).next_power_of_two()
        ));
    }

    pub(super) fn succeeded(&self) {
        self.line(&format!("migration finished successfully ({})", self.duration()));
    }

    /// Logs an aborted migration and returns the task's error, which does not include the reason.
    pub(super) fn aborted(&self, reason: &str) -> String {
        let duration = self.duration();
        self.line(&format!(
            "ERROR: {reason}\naborting phase 1 - cleanup resources\nERROR: migration aborted ({duration}): {reason}"
        ));
        "migration aborted".to_owned()
    }

    /// Like `aborted`, but for a failure after the disk phase.
    pub(super) fn finished_with_problems(&self, reason: &str) -> String {
        self.line(&format!("ERROR: {reason}\nERROR: migration finished with problems ({})", self.duration()));
        "migration problems".to_owned()
    }

    fn duration(&self) -> String {
        format!("duration {}", format_hms(epoch().saturating_sub(self.started_at)))
    }
}

fn format_hms(seconds: u64) -> String {
    format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

/// Returns the node's address in the migration network, if one is configured. A lab node has the same last octet in
/// every network.
fn migration_address(host: &Host, address: &str) -> Option<Ipv4Addr> {
    let options = host.read_text("/etc/pve/datacenter.cfg").ok()?;
    let network =
        guests::option(options.lines().find_map(|line| line.strip_prefix("migration:"))?, "network")?;
    let mut octets = network.split('/').next()?.parse::<Ipv4Addr>().ok()?.octets();
    octets[3] = address.parse::<Ipv4Addr>().ok()?.octets()[3];
    Some(octets.into())
}
