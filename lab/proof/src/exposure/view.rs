//! Collects a host's sockets, files and units, without evaluating them.

use anyhow::{Context, Result, bail};

/// The observed state of a host.
#[derive(Debug, Default)]
pub struct View {
    pub sockets: Vec<Socket>,
    pub files: Vec<File>,
    /// The collection's running units.
    pub units: Vec<String>,
    /// The units that restrict their clients.
    pub restricted_units: Vec<String>,
}

#[derive(Debug)]
pub struct Socket {
    /// `TCP` or `UDP`.
    pub protocol: String,
    pub address: String,
    pub port: u16,
}

#[derive(Debug)]
pub struct File {
    pub owner: String,
    pub mode: u32,
    pub path: String,
}

impl Socket {
    pub fn is_loopback(&self) -> bool {
        ["127.", "::1", "::ffff:127."].iter().any(|prefix| self.address.starts_with(prefix))
    }

    pub fn is_wildcard(&self) -> bool {
        ["0.0.0.0", "*", "::"].contains(&self.address.as_str())
    }
}

/// Returns the script that prints the state of any systemd host. It also lists `files`, whose names do not identify
/// them as the collection's, and reports which of `units` restrict their clients. The administrator chooses the ports
/// of sshd, so they are all reported as 22.
pub fn script(files: &[&str], units: &[&str]) -> String {
    let (files, units) = (files.join(" "), units.join(" "));
    format!(
        "set -e
         ss -Htlnp | sed -e '/\"sshd\"/s/:[0-9][0-9]* /:22 /' -e 's/^/socket TCP /'
         ss -Huln | sed 's/^/socket UDP /'
         {{ find /etc /root /run /srv /usr/local /var -xdev -path '*sddc*' -not -path '/run/systemd/*' \
               -not -path '/var/tmp/systemd-private-*' -not -path '/var/log/pve/*' \
               \\( -type l -printf 'file %u 0 %p\\n' -o -printf 'file %u %m %p\\n' \\)
           find /etc/pve/priv -path '*sddc*' -printf 'file %u %m %p\\n'
           find {files} -maxdepth 0 -printf 'file %u %m %p\\n'; }} 2>/dev/null || true
         systemctl list-units --plain --no-legend 'sddc-pve*' | sed 's/^/unit /'
         for unit in {units}; do
             if [ -n \"$(systemctl show --property=IPAddressDeny --value $unit)\" ]; then echo limit $unit; fi
         done"
    )
}

impl View {
    /// Parses the output of the script.
    pub fn parse(text: &str) -> Result<View> {
        let mut view = View::default();
        for line in text.lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            match fields.as_slice() {
                ["socket", protocol, _, _, _, local_address, ..] => {
                    let (address, port) = local_address.rsplit_once(':').context(line.to_owned())?;
                    let address = address.split('%').next().unwrap_or(address);
                    view.sockets.push(Socket {
                        protocol: (*protocol).to_owned(),
                        address: address.trim_matches(['[', ']']).to_owned(),
                        port: port.parse().context(line.to_owned())?,
                    });
                }
                ["file", owner, mode, ..] => view.files.push(File {
                    owner: (*owner).to_owned(),
                    mode: u32::from_str_radix(mode, 8).context(line.to_owned())?,
                    path: line.splitn(4, ' ').last().unwrap_or_default().to_owned(),
                }),
                ["unit", name, ..] => view.units.push((*name).to_owned()),
                ["limit", name] => view.restricted_units.push((*name).to_owned()),
                _ => bail!("{line:?}"),
            }
        }
        Ok(view)
    }
}
