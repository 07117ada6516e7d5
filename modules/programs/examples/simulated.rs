//! Replaces the `pve` binary on simulated nodes, so that `site.yml` can run for more nodes than one host could handle.
//! The steps, the plan, the facts, the views and the link comparison are the product's own code, running on the fake
//! node. Calls that would modify a node write to the directory given in `SIMULATED` instead. `cargo xtask large` runs
//! this program.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use ansible_module::{AnyModule, Invocation, Module, ModuleResult, Outcome, Returns};
use anyhow::{Context, Result};
use fake::{Fake, golden};
use formation::modules::pve_cluster_join::spec::JoinRequest;
use formation::modules::{pve_cluster_create, pve_cluster_join, pve_preflight};
use formats::base64;
use formats::check::Check;
use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::{HostKey, NodeFacts};
use formats::finding::Finding;
use ha::modules::pve_protection_info;
use health::forecast::{self, Forecast};
use health::modules::{pve_cluster_info, pve_cluster_validate};
use health::validate::View;
use membership::modules::pve_cluster_member;
use membership::modules::pve_cluster_member::spec::{Admission, NodeArgs};
use observe::gather::gather;
use preparation::link_probe::{Endpoint, Listener, Path, ProbeCount, RoundTrip, Row};
use preparation::modules::{pve_link_probe, pve_link_probe_info};
use serde_json::{Map, Value, json};
use site::{Arguments, Call, Caller};

static MODULES: &[&dyn AnyModule<()>] = &[
    &Module {
        spec: &site::SPEC,
        run: |(), call| run_and_log(call, |host| site::run(&host.fresh_fake()?.node(), call, host)),
    },
    &Module { spec: pve_preflight::MODULE.spec, run: task::<pve_preflight::spec::Args> },
    &Module { spec: pve_cluster_create::MODULE.spec, run: task::<pve_cluster_create::spec::Args> },
    &Module { spec: pve_cluster_join::MODULE.spec, run: task::<pve_cluster_join::spec::Args> },
    &Module { spec: pve_cluster_validate::MODULE.spec, run: task::<pve_cluster_validate::spec::Args> },
    &Module {
        spec: pve_cluster_info::MODULE.spec,
        run: |(), call| {
            run_and_log(call, |host| {
                pve_cluster_info::run(&host.fake()?.node(), call.args()?, call.check_mode)
            })
        },
    },
    &Module {
        spec: pve_protection_info::MODULE.spec,
        run: |(), call| {
            run_and_log(call, |host| {
                pve_protection_info::run(&host.fake()?.node(), call.args()?, call.check_mode)
            })
        },
    },
];
const PROBE_COUNT: u32 = 20;

fn main() {
    ansible_module::main(MODULES, &());
}

/// One of the simulated nodes `pve1`, `pve2`, …, whose addresses are 10.88.0.11, 10.88.0.12, and so on.
struct Host {
    name: String,
    /// The state directory. It contains the cluster's `corosync.conf`, a file per node in `nodes`, a file per member in
    /// `members`, the last action on each node's lock in `claims`, and the `calls` log. A file `ha` enables HA, and a
    /// file `HOST MODULE STATE` makes that call fail.
    state_dir: PathBuf,
}

fn task<Args: Arguments>((): &(), call: &Invocation) -> ModuleResult<Args::Output> {
    run_and_log(call, |host| call.args::<Args>()?.call(host, call.check_mode))
}

/// Runs a call on the host given in the inventory's `ansible_target_log_info`, and logs its data size and CPU time.
fn run_and_log<R: Returns>(
    call: &Invocation,
    run: impl FnOnce(&mut Host) -> ModuleResult<R>,
) -> ModuleResult<R> {
    let state_dir = std::env::var_os("SIMULATED").context("SIMULATED is not set")?.into();
    let mut host =
        Host { name: call.target_log_info.clone().context("ansible_target_log_info is not set")?, state_dir };
    let result = run(&mut host);
    let result_size =
        result.as_ref().map_or_else(|failure| size(&failure.fields()), |outcome| size(&outcome.fields()));
    let mut calls =
        File::options().create(true).append(true).open(host.state_dir.join("calls")).context("calls")?;
    let line = format!("{} {}\n", size(&call.params) + result_size, cpu_ticks()?);
    calls.write_all(line.as_bytes()).context("calls")?;
    result
}

fn size(fields: &Map<String, Value>) -> usize {
    json!(fields).to_string().len()
}

/// Returns the CPU time of this process: `utime` plus `stime` in proc_pid_stat(5).
fn cpu_ticks() -> Result<u64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let fields = stat.rsplit_once(") ").context("/proc/self/stat")?.1.split(' ');
    fields.skip(11).take(2).map(|field| Ok(field.parse::<u64>()?)).sum()
}

fn number(name: &str) -> Result<u32> {
    name.trim_start_matches("pve").parse().with_context(|| format!("{name} is not a simulated node"))
}

fn address(name: &str) -> Result<String> {
    Ok(format!("10.88.0.{}", 10 + number(name)?))
}

impl Caller for Host {
    fn facts(&mut self) -> NodeFacts {
        self.fake().and_then(|fake| self.facts_of(&fake)).expect("the state directory is readable")
    }

    fn forecast(&mut self, facts: &NodeFacts, views: &[View]) -> Result<Forecast> {
        forecast::from_views(&self.fake()?.node(), facts, views)
    }

    /// Returns the result that the module would produce on a real node.
    fn call(&mut self, call: Call<'_>, check_mode: bool) {
        let name = |state: &dyn std::fmt::Debug| format!("{state:?}").to_lowercase();
        match call {
            Call::Prepare(_, result) => *result = self.simulate("pve_node_prepare", "", |_| Ok(unchanged())),
            Call::Preflight(_, result) => {
                let output = pve_preflight::spec::Output { checks: passed_checks(), ..Default::default() };
                *result = Ok(unchanged().returning(output));
            }
            Call::Responder(args, result) => {
                *result = self.simulate("pve_link_probe", &name(&args.state), |state| {
                    let senders = if state == "listening" { Vec::new() } else { self.peers()? };
                    let listener = Some(Some(self.listener(&senders)?));
                    Ok(unchanged().returning(pve_link_probe::spec::Output { listener, ..Default::default() }))
                });
            }
            Call::Measure(_, result) => {
                *result = self.simulate("pve_link_probe_info", "", |_| {
                    Ok(unchanged()
                        .returning(pve_link_probe_info::spec::Output { row: Some(self.probe_row()?) }))
                });
            }
            Call::EvaluateLinks(args, result) => {
                let fake =
                    self.simulate_failure("pve_link_findings_info", "").and_then(|()| self.fresh_fake());
                *result = fake.map_err(Into::into).and_then(|fake| args.call(&mut &fake.node(), check_mode));
            }
            Call::Lock(args, result) => {
                *result = self.simulate("pve_node_lock", &name(&args.state), |state| {
                    self.write(&format!("claims/{}", self.name), state).map(|()| unchanged())
                });
            }
            Call::Create(_, result) => {
                *result = self.simulate("pve_cluster_create", "present", |_| {
                    self.write("corosync.conf", &golden::file_in("05-single-node/files/corosync-conf-pve"))?;
                    self.become_member()
                });
            }
            Call::Member(args, result) => {
                *result = self.simulate("pve_cluster_member", &name(&args.state), |state| match state {
                    "present" => self.admit(&args.nodes),
                    _ => Ok(unchanged()),
                });
            }
            Call::Join(args, result) => {
                let request = JoinRequest {
                    name: self.name.clone(),
                    public_key: "k".repeat(44),
                    address: None,
                    addresses: Vec::new(),
                };
                let output =
                    pve_cluster_join::spec::Output { join_request: Some(request), ..Default::default() };
                *result = self.simulate("pve_cluster_join", &name(&args.state), |state| match state {
                    "requested" => Ok(unchanged().returning(output)),
                    "present" => self.become_member(),
                    _ => Ok(unchanged()),
                });
            }
            Call::Validate(_, result) => {
                *result = self.simulate("pve_cluster_validate", "", |_| {
                    let fake = self.fake()?;
                    let view = View::from_facts(&fake.node(), &self.facts_of(&fake)?, "oracle")?;
                    Ok(unchanged()
                        .returning(pve_cluster_validate::spec::Output { view, ..Default::default() }))
                });
            }
            Call::Credential(_, result) => *result = Ok(unchanged()),
            Call::Disarm(_, result) => *result = Ok(unchanged()),
            Call::Recover(_, result) => *result = Ok(unchanged()),
            Call::Trust(_, result) => *result = Ok(unchanged()),
        }
    }
}

fn unchanged<R: Returns>() -> Outcome<R> {
    Outcome::unchanged("simulated")
}

/// Returns a passed finding for every preflight check, so that the result is as large as on a real node.
fn passed_checks() -> Vec<Finding> {
    let passed = |check: &Check<_>| {
        Finding::from_check(check.id, check.severity, Finding::passed("as it should be on a node"))
    };
    formation::preflight::checks().iter().map(passed).collect()
}

impl Host {
    /// Runs `work` with the state, unless this call is set to fail.
    fn simulate<R: Returns>(
        &self,
        module: &str,
        state: &str,
        work: impl FnOnce(&str) -> Result<Outcome<R>>,
    ) -> ModuleResult<R> {
        Ok(self.simulate_failure(module, state).and_then(|()| work(state))?)
    }

    fn simulate_failure(&self, module: &str, state: &str) -> Result<()> {
        let name = format!("{} {module} {state}", self.name);
        anyhow::ensure!(
            !self.state_dir.join(name.trim_end()).exists(),
            "simulated failure of {}",
            name.trim_end()
        );
        Ok(())
    }

    fn fresh_fake(&self) -> Result<Fake> {
        Ok(Fake::standalone(&self.name, &address(&self.name)?))
    }

    fn write(&self, file: &str, text: &str) -> Result<()> {
        fs::write(self.state_dir.join(file), text).with_context(|| format!("cannot write {file}"))
    }

    fn conf(&self) -> Result<CorosyncConf> {
        Ok(CorosyncConf::parse(&fs::read_to_string(self.state_dir.join("corosync.conf"))?)?)
    }

    fn list_dir(&self, dir: &str) -> Result<Vec<String>> {
        let entries = fs::read_dir(self.state_dir.join(dir))
            .with_context(|| format!("cannot read the directory {dir}"))?;
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn peers(&self) -> Result<Vec<String>> {
        Ok(self.list_dir("nodes")?.into_iter().filter(|name| *name != self.name).collect())
    }

    fn become_member<R: Returns>(&self) -> Result<Outcome<R>> {
        anyhow::ensure!(self.conf()?.node(&self.name).is_some(), "{} was not admitted", self.name);
        self.write(&format!("members/{}", self.name), "")?;
        Ok(Outcome::changed("simulated"))
    }

    fn admit(&self, nodes: &[NodeArgs]) -> Result<Outcome<pve_cluster_member::spec::Output>> {
        let mut conf = self.conf()?;
        let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        for name in &names {
            let links = [(0, address(name)?)].into();
            conf.upsert_node(&ConfNode { name: (*name).to_owned(), nodeid: number(name)?, votes: 1, links });
        }
        conf.increment_version();
        self.write("corosync.conf", &conf.render())?;
        let encoded = base64::encode(conf.render().as_bytes());
        let join_data = names.into_iter().map(|name| (name.to_owned(), json!(encoded))).collect();
        let admission = Some(Admission { join_data, ..Admission::default() });
        Ok(Outcome::changed("simulated")
            .returning(pve_cluster_member::spec::Output { admission, ..Default::default() }))
    }

    fn fake(&self) -> Result<Fake> {
        let (members, address) = (self.list_dir("members")?, address(&self.name)?);
        if !members.contains(&self.name) {
            return self.fresh_fake();
        }
        let fake = Fake::member(&self.name, &address, &self.conf()?.render());
        let pem = |content: &str| {
            format!(
                "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                base64::encode(content.as_bytes())
            )
        };
        fake.write("/etc/pve/pve-root-ca.pem", pem("the authority"));
        members.iter().for_each(|name| fake.write(&format!("/etc/pve/nodes/{name}/pve-ssl.pem"), pem(name)));
        if self.state_dir.join("ha").exists() {
            fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n\tstate started\n");
        }
        Ok(fake)
    }

    /// Gathers the node's facts and adds unique host keys of the same length as those that Debian generates.
    fn facts_of(&self, fake: &Fake) -> Result<NodeFacts> {
        let own_number = number(&self.name)?;
        let key = |(algorithm, length): (&str, usize)| HostKey {
            algorithm: algorithm.to_owned(),
            key: format!("{own_number:A>length$}"),
            fingerprint: format!("SHA256:{length}{own_number:A>40}"),
        };
        let host_keys = [("ssh-ed25519", 68), ("ecdsa-sha2-nistp256", 140), ("ssh-rsa", 544)].map(key).into();
        Ok(NodeFacts { host_keys, ..gather(&fake.node(), Duration::from_secs(1)) })
    }

    fn listener(&self, senders: &[String]) -> Result<Listener> {
        let links =
            vec![Endpoint { number: 0, address: address(&self.name)?, port: 5405, is_fallback_port: false }];
        let counts = senders
            .iter()
            .map(|node| ProbeCount { node: node.clone(), link: 0, count: PROBE_COUNT })
            .collect();
        Ok(Listener { node: self.name.clone(), links, probe_counts: counts })
    }

    fn probe_row(&self) -> Result<Row> {
        let path = |to: String| -> Result<Path> {
            Ok(Path {
                address: address(&to)?,
                to,
                port: 5405,
                sent: PROBE_COUNT,
                answered: PROBE_COUNT,
                round_trip: Some(RoundTrip { fastest: 0.112, median: 0.205, p99: 0.331, jitter: 0.021 }),
                path_mtu: Some(1500),
                interface_mtu: Some(1500),
                ..Path::default()
            })
        };
        let paths = self.peers()?.into_iter().map(path).collect::<Result<_>>()?;
        Ok(Row { node: self.name.clone(), paths, corosync: None })
    }
}
