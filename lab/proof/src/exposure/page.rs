//! Parses the tables in `docs/security.md` and compares a host with them. Performs no I/O.
//!
//! A table is identified by the heading of its first column: `Port`, `File` or `Unit`. A row whose `Kept` column starts
//! with "while" describes something temporary, which no playbook may leave behind.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use super::view::{File, Socket, View};

/// The tables of ports, files and units.
#[derive(Debug)]
pub struct Page {
    ports: Vec<Row>,
    files: Vec<Row>,
    units: Vec<Row>,
}

/// A table row, with its cells keyed by column heading.
#[derive(Debug)]
struct Row {
    first_cell: String,
    cells: BTreeMap<String, String>,
}

impl Page {
    /// Parses the tables from the Markdown text of the page.
    pub fn parse(text: &str) -> Result<Page> {
        let mut page = Page { ports: Vec::new(), files: Vec::new(), units: Vec::new() };
        let mut headings: Vec<String> = Vec::new();
        for line in text.lines() {
            let Some(inner) = line.strip_circumfix("| ", '|') else {
                if !line.starts_with("|-") {
                    headings.clear();
                }
                continue;
            };
            let cells: Vec<String> = inner.split('|').map(|cell| cell.trim().to_owned()).collect();
            if headings.is_empty() {
                headings = cells;
                continue;
            }
            let table = match headings[0].as_str() {
                "Port" => &mut page.ports,
                "File" => &mut page.files,
                "Unit" => &mut page.units,
                _ => continue,
            };
            ensure!(
                cells.len() == headings.len(),
                "a row has the wrong number of cells ({}): {line}",
                cells.len()
            );
            let first = cells[0].clone();
            table.push(Row { first_cell: first, cells: headings.iter().cloned().zip(cells).collect() });
        }
        for (name, table) in [("Port", &page.ports), ("File", &page.files), ("Unit", &page.units)] {
            ensure!(!table.is_empty(), "there is no table whose first column is {name:?}");
        }
        for row in &page.files {
            row.mode().with_context(|| format!("the row for {} has no valid mode", row.first_cell))?;
        }
        Ok(page)
    }

    /// Returns the units that are documented as restricting their clients.
    pub fn restricted_units(&self) -> Vec<&str> {
        self.ports.iter().flat_map(|row| units(row.cell("Who has access"))).collect()
    }

    /// Returns the documented files whose path does not identify them as belonging to the collection.
    pub fn unprefixed_files(&self) -> Vec<&str> {
        self.files.iter().flat_map(Row::names).filter(|path| !path.contains("sddc")).collect()
    }

    /// Returns everything on the host that is undocumented or differs from the documentation.
    pub fn findings(&self, view: &View) -> Vec<String> {
        let sockets = view.sockets.iter().filter(|socket| !socket.is_loopback());
        let sockets = sockets.filter_map(|socket| self.check_socket(socket, &view.restricted_units));
        let files = view.files.iter().filter_map(|file| self.check_file(file));
        let units = view.units.iter().filter_map(|unit| self.check_unit(unit));
        sockets.chain(files).chain(units).collect()
    }

    fn check_socket(&self, socket: &Socket, restricted: &[String]) -> Option<String> {
        let Socket { protocol, address, port } = socket;
        let description = format!("{protocol} port {port} at {address}");
        let Some(row) = self.ports.iter().find(|row| row.has_port(protocol, *port)) else {
            return Some(format!("{description} is not documented"));
        };
        let listen_address = row.cell("Listens on");
        if listen_address == "loopback" || socket.is_wildcard() && listen_address != "all addresses" {
            return Some(format!("{description}: it should only listen on {listen_address}"));
        }
        let unrestricted =
            units(row.cell("Who has access")).find(|unit| !restricted.iter().any(|name| name == unit));
        unrestricted.map(|unit| format!("{description}: {unit} does not restrict its clients"))
    }

    /// Checks a file against the row with the longest matching path.
    fn check_file(&self, file: &File) -> Option<String> {
        let File { owner, mode, path } = file;
        let rows = self.files.iter().flat_map(|row| row.names().map(move |name| (name, row)));
        let matching = rows.filter(|(name, _)| match name.strip_suffix('/') {
            Some(dir) => matches_pattern(dir, path) || is_below(dir, path),
            None => matches_pattern(name, path),
        });
        let Some((name, row)) = matching.max_by_key(|(name, _)| name.len()) else {
            return Some(format!("{path} is not documented"));
        };
        let allowed = row.mode().unwrap_or_default();
        let is_in_private_dir =
            name.ends_with('/') && allowed & 0o077 == 0 && !matches_pattern(name.trim_end_matches('/'), path);
        if row.is_temporary() {
            Some(format!("{path} exists, but should only be kept {}", row.cell("Kept")))
        } else if is_in_private_dir {
            None
        } else if mode & !allowed & 0o077 != 0 {
            Some(format!("{path} has mode {mode:04o}, but the documented mode is {allowed:04o}"))
        } else {
            let documented = row.cell("Owner");
            (owner != documented)
                .then(|| format!("{path} is owned by {owner}, but the documented owner is {documented}"))
        }
    }

    fn check_unit(&self, unit: &str) -> Option<String> {
        match self.units.iter().find(|row| row.names().any(|name| matches_pattern(name, unit))) {
            None => Some(format!("{unit} is not documented")),
            Some(row) if row.is_temporary() => {
                Some(format!("{unit} is running, but should only run {}", row.cell("Kept")))
            }
            Some(_) => None,
        }
    }
}

impl Row {
    fn cell(&self, heading: &str) -> &str {
        self.cells.get(heading).map_or("", String::as_str)
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        quoted(&self.first_cell)
    }

    fn is_temporary(&self) -> bool {
        self.cell("Kept").starts_with("while ")
    }

    fn mode(&self) -> Option<u32> {
        u32::from_str_radix(self.cell("Mode"), 8).ok()
    }

    /// Returns whether the row covers a port. The first cell has a form such as `TCP 3300, 6789` or `UDP 5405–5412`.
    fn has_port(&self, protocol: &str, port: u16) -> bool {
        let numbers =
            self.first_cell.split([' ', ',']).filter(|word| word.starts_with(|c: char| c.is_ascii_digit()));
        let mut ranges = numbers.map(|word| {
            let (first, last) = word.split_once('–').unwrap_or((word, word));
            (first.parse::<u16>().ok(), last.parse::<u16>().ok())
        });
        self.first_cell.contains(protocol)
            && ranges.any(|(first, last)| first <= Some(port) && Some(port) <= last)
    }
}

/// Returns the parts of `text` that are enclosed in backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns the systemd units that `text` mentions in backticks.
fn units(text: &str) -> impl Iterator<Item = &str> {
    quoted(text).filter(|word| word.ends_with(".service") || word.ends_with(".socket"))
}

/// Matches `text` against a pattern in which `*` stands for any characters except a slash.
fn matches_pattern(pattern: &str, text: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(prefix) else { return false };
    let segment_end = text.find('/').unwrap_or(text.len());
    (0..=segment_end).any(|index| text.is_char_boundary(index) && matches_pattern(rest, &text[index..]))
}

fn is_below(dir: &str, path: &str) -> bool {
    path.match_indices('/').any(|(index, _)| matches_pattern(dir, &path[..index]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "
| Port | Listens on | Who has access |
|---|---|---|
| TCP 22 | all addresses | who has a key |
| UDP 5405–5412 | the links' addresses | members |
| TCP 9090, 9093 | loopback | this host |
| TCP 9100 | all addresses | monitoring hosts and `pve_monitoring_from` (`exporter.service`) |

| File | Owner | Mode | Kept |
|---|---|---|---|
| `/var/lib/sddc-pve/` | root | 0700 | always |
| `/var/lib/sddc-pve/password.json` | root | 0600 | while a node joins |
| `/usr/local/lib/sddc-pve/` | root | 0755 | always |
| `/etc/alertmanager.yml` | root | 0640 | always |

| Unit | Kept |
|---|---|
| `sddc-pve-firewall.service` | always |
| `sddc-pve-restore*` | while a node joins |
";

    fn findings(output: &str) -> Vec<String> {
        Page::parse(PAGE).unwrap().findings(&View::parse(output).unwrap())
    }

    #[test]
    fn host_that_matches_the_documentation_has_no_findings() {
        let output = "\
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
        assert_eq!(findings(output), Vec::<String>::new());
    }

    #[test]
    fn every_deviation_from_the_documentation_is_a_finding() {
        for (output, expected) in [
            ("socket TCP LISTEN 0 5 0.0.0.0:80 0.0.0.0:*", "TCP port 80 at 0.0.0.0 is not documented"),
            ("socket UDP UNCONN 0 0 *:22 *:*", "UDP port 22 at * is not documented"),
            (
                "socket UDP UNCONN 0 0 *:5406 *:*",
                "UDP port 5406 at *: it should only listen on the links' addresses",
            ),
            (
                "socket TCP LISTEN 0 5 10.88.0.11:9093 *:*",
                "TCP port 9093 at 10.88.0.11: it should only listen on loopback",
            ),
            (
                "socket TCP LISTEN 0 5 *:9100 *:*",
                "TCP port 9100 at *: exporter.service does not restrict its clients",
            ),
            (
                "file root 755 /var/lib/sddc-pve",
                "/var/lib/sddc-pve has mode 0755, but the documented mode is 0700",
            ),
            (
                "file root 600 /var/lib/sddc-pve/password.json",
                "/var/lib/sddc-pve/password.json exists, but should only be kept while a node joins",
            ),
            (
                "file me 755 /usr/local/lib/sddc-pve/x y",
                "/usr/local/lib/sddc-pve/x y is owned by me, but the documented owner is root",
            ),
            ("file root 644 /root/.sddc", "/root/.sddc is not documented"),
            (
                "unit sddc-pve-restore.timer loaded active",
                "sddc-pve-restore.timer is running, but should only run while a node joins",
            ),
            ("unit sddc-pve-x.service loaded active", "sddc-pve-x.service is not documented"),
        ] {
            assert_eq!(findings(output), [expected], "{output}");
        }
    }

    #[test]
    fn page_with_a_missing_table_is_rejected() {
        assert!(Page::parse(&PAGE.replace("| File", "| path")).is_err());
    }
}
