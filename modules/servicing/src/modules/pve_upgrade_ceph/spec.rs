//! The table of `pve_upgrade_ceph`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{
    LONG_TIMEOUT_RANGE, ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, OPERATION, REQUIRES_ROOT, STEPS,
};
use serde::Deserialize;

use crate::upgrade::ceph::Part;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The release of Ceph, as V(19) for Squid.
    pub to: u32,
    /// V(packages) switches off the managers' modules that the release lacks, switches the node's source of Ceph, and installs all
    /// updates.
    ///
    /// V(mon), V(mgr), V(osd) and V(mds) restart its daemons of that kind. Each is refused while a daemon of an earlier
    /// kind runs an older release anywhere.
    ///
    /// V(require), once at the end, admits no older OSD any more.
    #[option(choices = ["packages", "mon", "mgr", "osd", "mds", "require"])]
    pub part: Part,
    /// Restart daemons though Ceph can't do without them meanwhile.
    #[option(default = false)]
    pub may_pause: bool,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole operation.
    #[option(default = 3600, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Says whether there is anything to do."],
    supports_diff: false,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("left", Kind::List, &["What a person should see to, after V(require)."]).elements(Kind::Str),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "There is no way back once a monitor has restarted.",
        "The node has C(noout) while its OSDs restart. From the first metadata server until V(require), each file system has one \
         rank and no standby-replay.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade_plan_info", "Lists the turns of all nodes.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_upgrade_ceph",
        "Do one node's part in the upgrade of Ceph",
        &[
            "Installs the next release of Ceph on a node, or restarts daemons with it and waits until Ceph has recovered.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Restart the monitors with Squid, one after the other
  sddc.pve.pve_upgrade_ceph:
    cluster_name: sddc-cluster
    to: 19
    part: mon
  throttle: 1
"#;
