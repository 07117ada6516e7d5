//! The modules that steps call, each with its own types for arguments and result. Tests and the simulation of large
//! clusters substitute their own implementations.

use std::time::Duration;

use ansible_module::{Failure, ModuleResult, Options, Returns};
use formation::modules::pve_preflight::{self, spec as preflight};
use formation::modules::{pve_cluster_create, pve_cluster_join, pve_join_credential, pve_node_lock};
use formats::facts::NodeFacts;
use ha::modules::pve_ha_disarm;
use health::forecast::{self, Forecast};
use health::modules::pve_cluster_validate;
use health::validate::View;
use host::Node;
use membership::modules::pve_cluster_member;
use module_support::requirements::with_proxmox;
use module_support::steps::Steps;
use observe::gather::{Revision, gather};
use preparation::modules::{pve_link_findings_info, pve_link_probe, pve_link_probe_info, pve_node_prepare};
use repair::modules::{pve_cluster_recover, pve_cluster_trust};

/// Timeout for each command that runs while facts are gathered.
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// Gathers facts and runs modules on a node on behalf of a step.
pub trait Caller {
    /// Gathers the node's current facts.
    fn facts(&mut self) -> NodeFacts;

    /// Predicts what each single failure would do to the node's cluster.
    fn forecast(&mut self, facts: &NodeFacts, views: &[View]) -> anyhow::Result<Forecast>;

    /// Runs a module, optionally in check mode, and stores its result in the call.
    fn call(&mut self, call: Call<'_>, check_mode: bool);

    /// Returns the node's current revision.
    fn revision(&mut self) -> Revision {
        (&self.facts()).into()
    }

    /// Runs `pve_preflight` with facts that have just been gathered.
    fn check(&mut self, args: preflight::Args, _facts: &NodeFacts) -> ModuleResult<preflight::Output> {
        args.call(self, false)
    }
}

/// The arguments of a module that steps call.
pub trait Arguments: Options {
    /// The module's result.
    type Output: Returns;

    /// Returns the module's specification.
    fn spec() -> &'static ansible_module::Spec;

    /// Runs the module through `caller`.
    fn call(self, caller: &mut (impl Caller + ?Sized), check_mode: bool) -> ModuleResult<Self::Output>;
}

macro_rules! calls {
    ($($name:ident($module:ident) $(=> $requirement:ident)?,)*) => {
        /// A module call, with its arguments and the place for its result.
        pub enum Call<'a> {
            $(
                #[doc = concat!("`", stringify!($module), "`.")]
                $name($module::spec::Args, &'a mut ModuleResult<$module::spec::Output>),
            )*
        }

        $(
            impl Arguments for $module::spec::Args {
                type Output = $module::spec::Output;

                fn spec() -> &'static ansible_module::Spec {
                    $module::MODULE.spec
                }

                fn call(self, caller: &mut (impl Caller + ?Sized), check_mode: bool) -> ModuleResult<Self::Output> {
                    let mut result = Err(Failure::new(concat!(stringify!($module), " was not run")));
                    caller.call(Call::$name(self, &mut result), check_mode);
                    result
                }
            }
        )*

        #[allow(clippy::redundant_closure_call, reason = "only some modules have a requirement that wraps the closure")]
        fn run(node: &Node, call: Call<'_>, check_mode: bool) {
            match call {
                $(Call::$name(args, result) => {
                    let run = || $module::run(node, args, check_mode);
                    $(let run = || $requirement(node, run);)?
                    *result = run();
                })*
            }
        }
    };
}

calls! {
    Prepare(pve_node_prepare),
    Preflight(pve_preflight),
    Responder(pve_link_probe),
    Measure(pve_link_probe_info),
    EvaluateLinks(pve_link_findings_info),
    Lock(pve_node_lock) => with_proxmox,
    Create(pve_cluster_create) => with_proxmox,
    Member(pve_cluster_member) => with_proxmox,
    Credential(pve_join_credential) => with_proxmox,
    Join(pve_cluster_join) => with_proxmox,
    Disarm(pve_ha_disarm) => with_proxmox,
    Recover(pve_cluster_recover) => with_proxmox,
    Trust(pve_cluster_trust) => with_proxmox,
    Validate(pve_cluster_validate) => with_proxmox,
}

impl Caller for &Node {
    fn facts(&mut self) -> NodeFacts {
        gather(self, TOOL_TIMEOUT)
    }

    fn forecast(&mut self, facts: &NodeFacts, views: &[View]) -> anyhow::Result<Forecast> {
        forecast::from_views(self, facts, views)
    }

    fn revision(&mut self) -> Revision {
        Revision::read(self)
    }

    fn check(&mut self, args: preflight::Args, facts: &NodeFacts) -> ModuleResult<preflight::Output> {
        pve_preflight::check(self, args, facts, Steps::start(self))
    }

    fn call(&mut self, call: Call<'_>, check_mode: bool) {
        run(self, call, check_mode);
    }
}
