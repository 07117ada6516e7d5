//! The tables of `docs/security.md`, and whether a machine is as they say. Pure.
//!
//! A table is known by the head of its first column: `port`, `file` or `unit`. A row whose column `kept` begins with "while" is about
//! something that no playbook leaves behind.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use super::view::{File, Socket, View};

/// The three tables.
#[derive(Debug)]
pub struct Page {
    ports: Vec<Row>,
    files: Vec<Row>,
    units: Vec<Row>,
}

/// Cells by the heads of their columns.
#[derive(Debug)]
struct Row {
    first: String,
    cells: BTreeMap<String, String>,
}

impl Page {
    /// Reads the page.
    pub fn parse(text: &str) -> Result<Page> {
        let mut page = Page { ports: Vec::new(), files: Vec::new(), units: Vec::new() };
        let mut heads: Vec<String> = Vec::new();
        for line in text.lines() {
            let Some(inner) = line.strip_prefix("| ").and_then(|rest| rest.strip_suffix('|')) else {
                if !line.starts_with("|-") {
                    heads.clear();
                }
                continue;
            };
            let cells: Vec<String> = inner.split('|').map(|cell| cell.trim().to_owned()).collect();
            if heads.is_empty() {
                heads = cells;
                continue;
            }
            let table = match heads[0].as_str() {
                "port" => &mut page.ports,
                "file" => &mut page.files,
                "unit" => &mut page.units,
                _ => continue,
            };
            ensure!(cells.len() == heads.len(), "a row has {} cells: {line}", cells.len());
            let first = cells[0].clone();
            table.push(Row { first, cells: heads.iter().cloned().zip(cells).collect() });
        }
        for (name, table) in [("port", &page.ports), ("file", &page.files), ("unit", &page.units)] {
            ensure!(!table.is_empty(), "there is no table of which the first column is {name:?}");
        }
        for row in &page.files {
            row.mode().with_context(|| format!("the row of {} has no mode", row.first))?;
        }
        Ok(page)
    }

    /// Units that limit who gets an answer.
    pub fn limited_units(&self) -> Vec<&str> {
        self.ports.iter().flat_map(|row| units(row.cell("who gets an answer"))).collect()
    }

    /// Files whose path does not say that they are the collection's.
    pub fn files_elsewhere(&self) -> Vec<&str> {
        self.files.iter().flat_map(Row::names).filter(|path| !path.contains("sddc")).collect()
    }

    /// What the machine shows and the page does not have.
    pub fn findings(&self, view: &View) -> Vec<String> {
        let sockets = view.sockets.iter().filter(|socket| !socket.is_local());
        let sockets = sockets.filter_map(|socket| self.of_socket(socket, &view.limited));
        let files = view.files.iter().filter_map(|file| self.of_file(file));
        let units = view.units.iter().filter_map(|unit| self.of_unit(unit));
        sockets.chain(files).chain(units).collect()
    }

    fn of_socket(&self, socket: &Socket, limited: &[String]) -> Option<String> {
        let Socket { protocol, address, port } = socket;
        let reported = format!("{protocol} port {port} at {address}");
        let Some(row) = self.ports.iter().find(|row| row.has_port(protocol, *port)) else {
            return Some(format!("{reported} is in no table"));
        };
        let at = row.cell("listens at");
        if at == "loopback" || socket.is_everywhere() && at != "all addresses" {
            return Some(format!("{reported}: it listens at {at}, says the page"));
        }
        let unlimited =
            units(row.cell("who gets an answer")).find(|unit| !limited.iter().any(|has| has == unit));
        unlimited.map(|unit| format!("{reported}: {unit} does not limit who gets an answer"))
    }

    /// The row with the longest name counts.
    fn of_file(&self, file: &File) -> Option<String> {
        let File { owner, mode, path } = file;
        let rows = self.files.iter().flat_map(|row| row.names().map(move |name| (name, row)));
        let matching = rows.filter(|(name, _)| match name.strip_suffix('/') {
            Some(folder) => is_like(folder, path) || is_below(folder, path),
            None => is_like(name, path),
        });
        let Some((name, row)) = matching.max_by_key(|(name, _)| name.len()) else {
            return Some(format!("{path} is in no table"));
        };
        let allowed = row.mode().unwrap_or_default();
        let is_shut_in =
            name.ends_with('/') && allowed & 0o077 == 0 && !is_like(name.trim_end_matches('/'), path);
        if row.is_passing() {
            Some(format!("{path} is there: it is kept {}, says the page", row.cell("kept")))
        } else if is_shut_in {
            None
        } else if mode & !allowed & 0o077 != 0 {
            Some(format!("{path} has the mode {mode:04o}: {allowed:04o}, says the page"))
        } else {
            let wanted = row.cell("owner");
            (owner != wanted).then(|| format!("{path} belongs to {owner}: {wanted}, says the page"))
        }
    }

    fn of_unit(&self, unit: &str) -> Option<String> {
        match self.units.iter().find(|row| row.names().any(|name| is_like(name, unit))) {
            None => Some(format!("{unit} is in no table")),
            Some(row) if row.is_passing() => {
                Some(format!("{unit} runs: it does {}, says the page", row.cell("kept")))
            }
            Some(_) => None,
        }
    }
}

impl Row {
    fn cell(&self, head: &str) -> &str {
        self.cells.get(head).map_or("", String::as_str)
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        quoted(&self.first)
    }

    fn is_passing(&self) -> bool {
        self.cell("kept").starts_with("while ")
    }

    fn mode(&self) -> Option<u32> {
        u32::from_str_radix(self.cell("mode"), 8).ok()
    }

    /// `TCP 3300, 6789` or `UDP 5405–5412`.
    fn has_port(&self, protocol: &str, port: u16) -> bool {
        let numbers =
            self.first.split([' ', ',']).filter(|word| word.starts_with(|c: char| c.is_ascii_digit()));
        let mut ranges = numbers.map(|word| {
            let (first, last) = word.split_once('–').unwrap_or((word, word));
            (first.parse::<u16>().ok(), last.parse::<u16>().ok())
        });
        self.first.contains(protocol) && ranges.any(|(first, last)| first <= Some(port) && Some(port) <= last)
    }
}

/// What stands between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Those that are units of systemd.
fn units(text: &str) -> impl Iterator<Item = &str> {
    quoted(text).filter(|word| word.ends_with(".service") || word.ends_with(".socket"))
}

/// `*` stands for any letters but a slash.
fn is_like(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    let reach = text.find('/').unwrap_or(text.len());
    (0..=reach).any(|at| text.is_char_boundary(at) && is_like(rest, &text[at..]))
}

fn is_below(folder: &str, path: &str) -> bool {
    path.match_indices('/').any(|(at, _)| is_like(folder, &path[..at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "
| port | listens at | who gets an answer |
|---|---|---|
| TCP 22 | all addresses | who has a key |
| UDP 5405–5412 | the links' addresses | members |
| TCP 9090, 9093 | loopback | this host |
| TCP 9100 | all addresses | monitoring hosts and `pve_monitoring_from` (`exporter.service`) |

| file | owner | mode | kept |
|---|---|---|---|
| `/var/lib/sddc-pve/` | root | 0700 | always |
| `/var/lib/sddc-pve/password.json` | root | 0600 | while a node joins |
| `/usr/local/lib/sddc-pve/` | root | 0755 | always |
| `/etc/alertmanager.yml` | root | 0640 | always |

| unit | kept |
|---|---|
| `sddc-pve-firewall.service` | always |
| `sddc-pve-restore*` | while a node joins |
";

    fn findings(seen: &str) -> Vec<String> {
        Page::parse(PAGE).unwrap().findings(&View::parse(seen).unwrap())
    }

    #[test]
    fn a_machine_as_the_page_says_has_no_findings() {
        let seen = "\
socket TCP LISTEN 0 128 0.0.0.0:22 0.0.0.0:*
socket TCP LISTEN 0 128 [::]:22 [::]:*
socket TCP LISTEN 0 128 127.0.0.1:9090 0.0.0.0:*
socket TCP LISTEN 0 128 [::1]:9999 [::]:*
socket TCP LISTEN 0 4096 *:9100 *:*
socket UDP UNCONN 0 0 10.88.0.11%vmbr0:5405 0.0.0.0:*
file root 700 /var/lib/sddc-pve
file root 644 /var/lib/sddc-pve/firewall-trial.json
file root 755 /usr/local/lib/sddc-pve/0.1.0/pve
file root 640 /etc/alertmanager.yml
unit sddc-pve-firewall.service loaded active exited Open ports
limit exporter.service
";
        assert_eq!(findings(seen), Vec::<String>::new());
    }

    #[test]
    fn whatever_the_page_does_not_have_is_a_finding() {
        for (seen, expected) in [
            ("socket TCP LISTEN 0 5 0.0.0.0:80 0.0.0.0:*", "TCP port 80 at 0.0.0.0 is in no table"),
            ("socket UDP UNCONN 0 0 *:22 *:*", "UDP port 22 at * is in no table"),
            (
                "socket UDP UNCONN 0 0 *:5406 *:*",
                "UDP port 5406 at *: it listens at the links' addresses, says the page",
            ),
            (
                "socket TCP LISTEN 0 5 10.88.0.11:9093 *:*",
                "TCP port 9093 at 10.88.0.11: it listens at loopback, says the page",
            ),
            (
                "socket TCP LISTEN 0 5 *:9100 *:*",
                "TCP port 9100 at *: exporter.service does not limit who gets an answer",
            ),
            ("file root 755 /var/lib/sddc-pve", "/var/lib/sddc-pve has the mode 0755: 0700, says the page"),
            (
                "file root 600 /var/lib/sddc-pve/password.json",
                "/var/lib/sddc-pve/password.json is there: it is kept while a node joins, says the page",
            ),
            (
                "file me 755 /usr/local/lib/sddc-pve/x y",
                "/usr/local/lib/sddc-pve/x y belongs to me: root, says the page",
            ),
            ("file root 644 /root/.sddc", "/root/.sddc is in no table"),
            (
                "unit sddc-pve-restore.timer loaded active",
                "sddc-pve-restore.timer runs: it does while a node joins, says the page",
            ),
            ("unit sddc-pve-x.service loaded active", "sddc-pve-x.service is in no table"),
        ] {
            assert_eq!(findings(seen), [expected], "{seen}");
        }
    }

    #[test]
    fn a_page_without_a_table_is_refused() {
        assert!(Page::parse(&PAGE.replace("| file", "| path")).is_err());
    }
}
