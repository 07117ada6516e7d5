//! Tests the current collection against the formats that 1.2.0 introduced: name changes and address changes.

use anyhow::Result;

use super::interrupted::kill_and_rerun;
use super::user_home::Home;
use crate::acceptance::backup::disaster_recovery::start_guest;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq};
use crate::acceptance::{ha, network::interfaces};
use crate::lab::LINKS;

/// The commit of release 1.2.0.
pub const COMMIT: &str = "010231dd";
const LIST_RECORDS: &str = "find /etc/pve/priv/sddc-pve -name '*-changes.json' -o -name ha-disarmed";

/// Lets 1.2.0 begin to rename a node with an HA guest and to change its address, and the current collection finish both.
pub fn unfinished(ctx: &ScenarioContext<'_>) -> Result<()> {
    let home = &Home::new(ctx, COMMIT)?;
    let nodes = ctx.fresh(3)?;
    let (node, other) = (nodes[0], nodes[1]);
    home.succeed("old-site", "hosts.ini", "sddc.pve.site", &QUICK_ARGS)?;
    ctx.sh(node, &format!("{} && {}", interfaces::BRING_UP, ha::DEFINE_STORAGES))?;
    start_guest(ctx, node, 100, "shared")?;
    ctx.sh(node, "ha-manager add ct:100")?;
    ctx.wait_until(other, "ha-manager status | grep 'ct:100 (pve1, started)'")?;
    let ensure_finished = || {
        ensure_eq("leftover records", &"", &ctx.sh(other, LIST_RECORDS)?.trim())?;
        ctx.wait_until(
            other,
            "ha-manager status | grep 'fencing armed' && ha-manager status | grep 'ct:100 (pve9, started)'",
        )
    };

    let moment = (node, "rename", "move the guests");
    kill_and_rerun(home, "rename", moment, "hosts-new-name.ini", "sddc.pve.rename", &QUICK_ARGS)?;
    ensure_finished()?;
    let names = ctx.sh(node, "hostname --short; ls /etc/pve/nodes")?;
    ensure_eq("host name and node directories", &"pve9\npve2\npve3\npve9\n", &names.as_str())?;

    let moment = (node, "links", "prove it on every member");
    kill_and_rerun(home, "readdress", moment, "hosts-new-address.ini", "sddc.pve.readdress", &QUICK_ARGS)?;
    ensure_finished()?;
    let address = LINKS[0].address(111);
    let print_addresses =
        "ip -4 -o address show vmbr0 | awk '{ print $4 }'; corosync-cfgtool -s | awk '/addr/ { print $3 }'";
    let expected = format!("{address}/24\n{address}\n{}\n", node.address(LINKS[1]));
    ensure_eq("addresses of the bridge and the links", &expected, &ctx.sh(node, print_addresses)?)?;
    ctx.sh(other, "curl --silent --output /dev/null --cacert /etc/pve/pve-root-ca.pem https://pve9:8006")?;
    ctx.lab.down(false)
}
