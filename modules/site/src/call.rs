//! The modules that steps call, each with its own argument type. Tests and the simulation of large clusters substitute
//! their own implementations.

use std::time::Duration;

use ansible_module::{Failure, Options, Outcome};
use formats::facts::NodeFacts;
use ha::modules::pve_ha_disarm;
use health::modules::pve_cluster_validate;
use host::Node;
use membership::modules::{
    pve_cluster_create, pve_cluster_join, pve_cluster_member, pve_cluster_recover, pve_cluster_trust,
    pve_join_credential, pve_preflight,
};
use module_support::requirements::with_proxmox;
use module_support::steps::Steps;
use observe::gather::{Revision, gather};
use preparation::modules::{pve_link_findings_info, pve_link_probe, pve_link_probe_info, pve_node_prepare};

/// Timeout for each command that runs while facts are gathered.
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// Gathers facts and runs modules on a node on behalf of a step.
pub trait Caller {
    /// Gathers the node's current facts.
    fn facts(&mut self) -> NodeFacts;

    /// Runs a module, optionally in check mode.
    fn call(&mut self, call: Call, check_mode: bool) -> Result<Outcome, Failure>;

    /// Returns the node's current revision.
    fn revision(&mut self) -> Revision {
        (&self.facts()).into()
    }

    /// Runs `pve_preflight` with facts that have just been gathered.
    fn check(&mut self, args: pve_preflight::spec::Args, _facts: &NodeFacts) -> Result<Outcome, Failure> {
        self.call(args.into(), false)
    }
}

/// The arguments of a module that steps call.
pub(crate) trait Arguments: Options + Into<Call> {
    fn spec() -> &'static ansible_module::Spec;
}

macro_rules! calls {
    ($($name:ident($module:ident),)*) => {
        /// A module call with its arguments.
        #[derive(Clone)]
        pub enum Call {
            $(#[doc = concat!("`", stringify!($module), "`.")] $name($module::spec::Args),)*
        }

        $(
            impl From<$module::spec::Args> for Call {
                fn from(args: $module::spec::Args) -> Self {
                    Self::$name(args)
                }
            }

            impl Arguments for $module::spec::Args {
                fn spec() -> &'static ansible_module::Spec {
                    $module::MODULE.spec
                }
            }
        )*
    };
}

calls! {
    Prepare(pve_node_prepare),
    Preflight(pve_preflight),
    Responder(pve_link_probe),
    Measure(pve_link_probe_info),
    EvaluateLinks(pve_link_findings_info),
    Create(pve_cluster_create),
    Member(pve_cluster_member),
    Credential(pve_join_credential),
    Join(pve_cluster_join),
    Disarm(pve_ha_disarm),
    Recover(pve_cluster_recover),
    Trust(pve_cluster_trust),
    Validate(pve_cluster_validate),
}

impl Caller for &Node {
    fn facts(&mut self) -> NodeFacts {
        gather(self, TOOL_TIMEOUT)
    }

    fn revision(&mut self) -> Revision {
        Revision::read(self)
    }

    fn check(&mut self, args: pve_preflight::spec::Args, facts: &NodeFacts) -> Result<Outcome, Failure> {
        pve_preflight::check(self, args, facts, Steps::start(self))
    }

    fn call(&mut self, call: Call, check_mode: bool) -> Result<Outcome, Failure> {
        match call {
            Call::Prepare(args) => pve_node_prepare::run(self, args, check_mode),
            Call::Preflight(args) => pve_preflight::run(self, args, check_mode),
            Call::Responder(args) => pve_link_probe::run(self, args, check_mode),
            Call::Measure(args) => pve_link_probe_info::run(self, args, check_mode),
            Call::EvaluateLinks(args) => pve_link_findings_info::run(self, args, check_mode),
            Call::Create(args) => with_proxmox(self, || pve_cluster_create::run(self, args, check_mode)),
            Call::Member(args) => with_proxmox(self, || pve_cluster_member::run(self, args, check_mode)),
            Call::Credential(args) => with_proxmox(self, || pve_join_credential::run(self, args, check_mode)),
            Call::Join(args) => with_proxmox(self, || pve_cluster_join::run(self, args, check_mode)),
            Call::Disarm(args) => with_proxmox(self, || pve_ha_disarm::run(self, args, check_mode)),
            Call::Recover(args) => with_proxmox(self, || pve_cluster_recover::run(self, args, check_mode)),
            Call::Trust(args) => with_proxmox(self, || pve_cluster_trust::run(self, args, check_mode)),
            Call::Validate(args) => with_proxmox(self, || pve_cluster_validate::run(self, args, check_mode)),
        }
    }
}
