//! Controls the delays and faults of a node's emulated Proxmox VE layer, through files that the emulator reads on every
//! call.

use std::fs;

use anyhow::{Context, Result, bail};

use super::layout::{DELAYS_FILE, FAULTS_FILE, Node};
use super::nodes::Lab;

impl Lab<'_> {
    /// Sets the emulator's delays on a node to a multiple of the measured Proxmox VE delays. `off` or `None` restores
    /// the measured delays.
    pub fn set_delay_factor(&self, node: Node, factor: Option<&str>) -> Result<()> {
        match factor.filter(|factor| *factor != "off") {
            Some(factor) => {
                if !factor.parse::<f64>().is_ok_and(|factor| (0.0..=1000.0).contains(&factor)) {
                    bail!("{factor:?} is not a valid factor: specify a number from 0 to 1000, or off");
                }
                self.write(node, DELAYS_FILE, factor)
            }
            None => self.exec_checked(node, &["rm", "-f", DELAYS_FILE]).map(drop),
        }
    }

    /// Sets the faults that the emulator on a node simulates, given as JSON. `None` clears them.
    pub fn set_emulator_faults(&self, node: Node, faults: Option<&str>) -> Result<()> {
        match faults {
            Some(faults) => {
                serde_json::from_str::<serde_json::Map<String, serde_json::Value>>(faults).with_context(
                    || format!("{faults:?} is not a valid set of faults: specify a JSON object, or off"),
                )?;
                self.write(node, FAULTS_FILE, faults)
            }
            None => self.exec_checked(node, &["rm", "-f", FAULTS_FILE]).map(drop),
        }
    }

    /// Returns whether the Proxmox VE delays are enabled, according to the most recent setting.
    pub fn has_delays(&self) -> bool {
        !fs::read_to_string(self.delays_setting_file()).is_ok_and(|setting| !setting.is_empty())
    }

    /// Enables or disables the Proxmox VE delays on all nodes, including those that are created later.
    pub fn set_delays(&self, is_enabled: bool) -> Result<()> {
        fs::write(self.delays_setting_file(), if is_enabled { "" } else { "off\n" })?;
        for node in Lab::nodes()? {
            if is_enabled {
                self.set_delay_factor(node, None)?
            } else {
                self.write(node, DELAYS_FILE, "off")?
            }
        }
        Ok(())
    }
}
