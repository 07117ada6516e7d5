//! Scenarios for the corosync link probe. On networks with one fault each, the probe must report the fault, its
//! location and its direction before anything is changed. Its responder must reply only to the probe, and must exit on
//! its own.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::play::Run;
use crate::lab::{LINKS, NetworkImpairments, Node};

const UNIT: &str = "sddc-pve-link-probe.service";
/// The key for the probes that this scenario runs directly. The scenario searches for it in places where it must not
/// appear.
const KEY: &str = "acceptance-key-0123456789-abcdefghij";

/// Tests network faults, the behaviour of the responder, the role, and probing while corosync is running.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    healthy_network(ctx, &nodes)?;
    faults(ctx, &nodes)?;
    responder(ctx, &nodes)?;
    dead_host(ctx, &nodes)?;
    role(ctx, &nodes)?;
    alongside_corosync(ctx, &nodes)
}

/// Builds a play with the four tasks of a probe: listen, measure, stop and evaluate. `count` is passed to the measuring
/// task.
pub(crate) fn plays(hosts: &[Node], count: u32) -> Value {
    let names: Vec<String> = hosts.iter().map(Node::to_string).collect();
    let collect = |register: &str, field: &str| {
        format!("{{{{ ansible_play_hosts | map('extract', hostvars, ['{register}', '{field}']) | list }}}}")
    };
    let links = json!([{ "number": 0, "address": "{{ pve_link0 | default(ansible_host) }}" },
        { "number": 1, "address": "{{ pve_link1 }}" }]);
    json!([{ "hosts": names, "gather_facts": false, "tasks": [
        { "name": "listen", "sddc.pve.pve_link_probe": { "state": "listening", "links": links, "key": KEY },
          "register": "listening" },
        { "name": "measure", "sddc.pve.pve_link_probe":
            { "state": "probed", "listeners": collect("listening", "listener"), "key": KEY, "count": count },
          "register": "probed" },
        { "name": "stop", "sddc.pve.pve_link_probe": { "state": "absent" }, "register": "heard" },
        { "name": "evaluate", "sddc.pve.pve_link_probe":
            { "state": "compared", "rows": collect("probed", "row"), "listeners": collect("heard", "listener") },
          "run_once": true, "register": "mesh" },
        { "name": "show", "ansible.builtin.debug": { "msg": "{{ [mesh.msg] + mesh.report }}" }, "run_once": true },
    ]}])
}

fn probe(ctx: &ScenarioContext<'_>, label: &str, nodes: &[Node], count: u32) -> Result<Run> {
    ctx.tasks(label, plays(nodes, count), &[])
}

/// Returns the whole output of a run as one line, so that a wrapped warning can be matched too.
fn output(run: &Run) -> String {
    format!("{} {}", run.messages(), run.output).split_whitespace().collect::<Vec<_>>().join(" ")
}

pub(crate) fn ensure_outcome(run: &Run, is_refused: bool, fragments: &[&str]) -> Result<()> {
    let output = output(run);
    ensure!(
        run.is_success != is_refused,
        "unexpected outcome (refused: {}, expected: {is_refused}): {output}",
        !run.is_success
    );
    for fragment in fragments {
        ensure!(output.contains(fragment), "the output does not contain {fragment:?}: {output}");
    }
    Ok(())
}

fn healthy_network(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let run = probe(ctx, "good", nodes, 20)?;
    ensure_outcome(&run, false, &["12 paths between 3 nodes are fit for corosync", "GRADE", "2/2", "1500"])?;
    ensure!(!output(&run).contains("[ERROR"), "an error is reported for a healthy network: {}", run.output);
    ensure_no_listeners(ctx, nodes)
}

/// Injects one fault at a time on fresh nodes, and verifies that the probe reports it without changing the nodes.
fn faults(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let [first, second, third] = [nodes[0], nodes[1], nodes[2]];
    let address = |node: Node, link: usize| node.address(LINKS[link]);
    let before = ctx.baseline(nodes)?;
    let new_impairments = || NetworkImpairments::new(&ctx.lab);
    let ensure_reported =
        |run: &Run, is_refused: bool, description: &str, fragments: &[&str]| -> Result<()> {
            ensure_outcome(run, is_refused, fragments).with_context(|| description.to_owned())?;
            ctx.ensure_unchanged_except(&before, &["/root/.ansible"])
                .with_context(|| description.to_owned())?;
            println!("  {description}: {}", fragments.join(" … "));
            Ok(())
        };

    let mut impairments = new_impairments()?;
    impairments.delay(first, second, 15, 0)?;
    let run = probe(ctx, "delay", nodes, 20)?;
    drop(impairments);
    ensure_reported(
        &run,
        true,
        "delay",
        &["[ERROR link-latency] link 0: pve1 - pve2 ", "ms minimum", "below 5 ms"],
    )?;

    let mut impairments = new_impairments()?;
    impairments.delay(first, second, 1, 40)?;
    let run = probe(ctx, "jitter", nodes, 50)?;
    drop(impairments);
    ensure_reported(&run, false, "jitter", &["[link-jitter] link 0: pve1 - pve2 ", "ms jitter"])?;

    let impairments = new_impairments()?;
    impairments.drop_matching(&format!(
        "ip saddr {} ip daddr {} udp dport 5405 numgen random mod 100 < 40",
        address(first, 0),
        address(third, 0)
    ))?;
    let run = probe(ctx, "loss", nodes, 100)?;
    drop(impairments);
    ensure_reported(
        &run,
        true,
        "loss",
        &["[ERROR link-loss] link 0: ", "% of the packets from pve1 to pve3 are lost"],
    )?;

    let impairments = new_impairments()?;
    impairments.drop_matching(&format!("ip daddr {} udp dport 5405", address(third, 0)))?;
    let run = probe(ctx, "blocked-port", nodes, 20)?;
    drop(impairments);
    let blocked_fragment = format!(
        "no packets from pve1, pve2 reach pve3 ({}, UDP 5405), although the opposite direction works",
        address(third, 0)
    );
    ensure_reported(
        &run,
        true,
        "blocked port",
        &["[ERROR links-pass] link 0: ", &blocked_fragment, "allow UDP ports 5405 to 5412"],
    )?;

    let impairments = new_impairments()?;
    impairments.drop_matching(&format!("ip saddr {} ip daddr {}", address(second, 1), address(first, 1)))?;
    let run = probe(ctx, "one-way", nodes, 20)?;
    drop(impairments);
    let blocked_fragment = format!(
        "link 1: no packets from pve2 reach pve1 ({}, UDP 5406), although the opposite direction works",
        address(first, 1)
    );
    ensure_reported(&run, true, "one-way block", &[&blocked_fragment, "1 of 6 checks failed"])?;
    ensure!(
        !output(&run).contains("no packets from pve1"),
        "the working direction is also reported as blocked: {}",
        run.output
    );

    let mut impairments = new_impairments()?;
    impairments.limit_mtu(third, LINKS[1], 1400)?;
    let run = probe(ctx, "mtu", nodes, 20)?;
    drop(impairments);
    // The limit is 1400, or 1404 if the kernel allows for a VLAN tag.
    let mtu_fragments = [
        "[ERROR path-mtu] link 1: packets of more than 140",
        "bytes from pve1, pve2 are lost on the way to pve3",
    ];
    ensure_reported(
        &run,
        true,
        "MTU 1400",
        &[mtu_fragments[0], mtu_fragments[1], "sending interface is 1500"],
    )?;

    ctx.lab.unplug(third, Some(LINKS[1]))?;
    // The neighbour cache would keep the entries of the disconnected node for several seconds.
    for node in nodes {
        ctx.sh(*node, "ip neighbour flush dev nic1")?;
    }
    let run = probe(ctx, "cut", nodes, 20);
    ctx.lab.plug_in(third, Some(LINKS[1]))?;
    let cut_fragment =
        format!("the address of {third}: the node is up, so its cable, VLAN or address is wrong");
    ensure_reported(
        &run?,
        true,
        "cable cut",
        &["[ERROR links-pass] link 1: no host responds to", &cut_fragment],
    )
}

/// Verifies that a node that dies after starting to listen is distinguished from one whose port is blocked.
fn dead_host(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (running, failing_node) = (&nodes[..2], nodes[2]);
    let mut listen = plays(nodes, 20);
    listen[0]["tasks"].as_array_mut().context("the play has no tasks")?.truncate(1);
    let run = ctx.tasks("dead-listen", listen, &[])?;
    ensure!(run.is_success, "the responders did not start: {}", run.messages());
    ctx.lab.kill(failing_node)?;
    let listeners: Vec<Value> = nodes.iter().map(|node| listener(*node)).collect();
    let measure = json!({ "state": "probed", "listeners": listeners, "key": KEY });
    let mut plays = plays(running, 20);
    plays[0]["tasks"][0] = json!({ "name": "nothing", "ansible.builtin.debug": { "msg": "the responders are already listening" } });
    plays[0]["tasks"][1]["sddc.pve.pve_link_probe"] = measure;
    let run = ctx.tasks("dead", plays, &[]);
    ctx.lab.start(failing_node)?;
    // The rest of the sentence depends on whether the neighbour cache still has an entry for the node.
    let fragment = "did not take part in the probe";
    ensure_outcome(&run?, true, &["[ERROR links-pass]", fragment, "pve3", "down or disconnected"])?;
    println!("  dead host: {fragment} … down or disconnected");
    Ok(())
}

/// Returns a node's listening addresses in the format that the module reports.
fn listener(node: Node) -> Value {
    let endpoints: Vec<Value> = LINKS
        .iter()
        .map(|link| json!({ "number": link.0, "address": node.address(*link), "port": 5405 + u16::from(link.0) }))
        .collect();
    json!({ "node": node.name(), "links": endpoints })
}

/// A script that captures one genuine request meant for another node. It sends that node forged and modified requests,
/// then the original, and then replays the original twice.
const REPLAY_SCRIPT: &str = r#"
import socket, sys
own, peer = sys.argv[1:]
trap = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
trap.bind((own, 7777))
trap.settimeout(60)
ask = trap.recv(9000)
out = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
out.bind((own, 0))
out.settimeout(1)
def answer(data):
    out.sendto(data, (peer, 5405))
    try:
        return len(out.recv(9000))
    except TimeoutError:
        return None
tampered = bytearray(ask)
tampered[20] ^= 1
print("forged", answer(b"SPL1" + b"\1" * 200), answer(bytes(tampered)), answer(b""))
print("good", answer(ask), "of", len(ask))
print("replayed", answer(ask), answer(ask))
"#;

/// Verifies that the responder does not leak its key, ignores forged and replayed requests, and exits on its own.
fn responder(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, second) = (nodes[0], nodes[1]);
    let listen = json!({ "state": "listening", "links": [{ "number": 0, "address": first.address(LINKS[0]) }],
        "key": KEY, "lifetime": 40 });
    let run = ctx.task("listen", first, "pve_link_probe", &listen, &["-vvv"])?;
    ensure!(run.is_success, "the responder did not start: {}", run.messages());
    ensure!(!run.output.contains(KEY), "the key appears in the output: {}", run.output);
    let sockets = ctx.sh(first, "ss --no-header -ulpne 'sport >= 5405 and sport <= 5412'")?;
    ensure_eq("number of responder sockets", &1, &sockets.lines().count())?;
    ensure!(
        sockets.contains(&format!("{}:5405", first.address(LINKS[0]))),
        "the responder listens on the wrong address: {sockets}"
    );
    // The key is read from a file outside the searched directories, so that the search itself does not leak it.
    ctx.lab.write(first, "/dev/shm/key", KEY)?;
    let search = format!(
        "grep -rlsFf /dev/shm/key /run /var/log /var/lib/sddc-pve /tmp /root/.ansible; grep -lsFf /dev/shm/key \
         /proc/[0-9]*/cmdline /proc/[0-9]*/environ; systemctl show {UNIT} | grep -Ff /dev/shm/key; journalctl --no-pager | \
         grep -cFf /dev/shm/key; rm /dev/shm/key"
    );
    ensure_eq("files and journal lines that contain the key", &"0\n".to_owned(), &ctx.sh(first, &search)?)?;

    ctx.lab.write(second, "/dev/shm/replay.py", REPLAY_SCRIPT)?;
    let start_script = format!(
        "python3 /dev/shm/replay.py {} {} >/dev/shm/replayed 2>&1 & echo started",
        second.address(LINKS[0]),
        first.address(LINKS[0])
    );
    ctx.sh(second, &start_script)?;
    let capture_endpoint = json!({ "number": 0, "address": second.address(LINKS[0]), "port": 7777 });
    let listeners = json!([listener(second), { "node": "pve1", "links": [capture_endpoint] }]);
    let measure =
        json!({ "state": "probed", "node": "pve2", "listeners": listeners, "key": KEY, "count": 1 });
    let run = ctx.task("trap", second, "pve_link_probe", &measure, &[])?;
    ensure!(run.is_success, "the probe request was not sent: {}", run.messages());
    ctx.wait_until(second, "grep -q replayed /dev/shm/replayed")?;
    let script_output = ctx.sh(second, "cat /dev/shm/replayed")?;
    let lines: Vec<&str> = script_output.lines().collect();
    let [forged, genuine, replayed] = lines[..] else {
        anyhow::bail!("the replay script did not finish: {script_output}")
    };
    ensure_eq("replies to forged requests", &"forged None None None", &forged)?;
    ensure_eq("replies to a replayed request", &"replayed None None", &replayed)?;
    let fields: Vec<&str> = genuine.split(' ').collect();
    let lengths = [fields[1], fields[3]].map(str::parse::<usize>);
    let [Ok(reply_size), Ok(request_size)] = lengths else {
        anyhow::bail!("the genuine request got no reply: {script_output}")
    };
    ensure!(
        reply_size <= request_size,
        "the reply ({reply_size} bytes) is larger than the request ({request_size} bytes)"
    );
    println!("  responder: {forged}; {genuine}; {replayed}");

    ctx.wait_until(
        first,
        &format!("systemctl show --property=LoadState {UNIT} | grep -x LoadState=not-found"),
    )?;
    ensure_no_listeners(ctx, &[first])
}

fn ensure_no_listeners(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let sockets = ctx.sh(*node, "ss --no-header -ulpn 'sport >= 5405 and sport <= 5412'")?;
        ensure!(sockets.is_empty(), "{node} is still listening: {sockets}");
    }
    Ok(())
}

/// Verifies that site.yml refuses a faulty network before it changes any cluster configuration, and that it forms a
/// cluster on a healthy network, even with a single fork.
fn role(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let impairments = NetworkImpairments::new(&ctx.lab)?;
    let third_address = nodes[2].address(LINKS[1]);
    impairments.drop_matching(&format!("ip daddr {third_address} udp dport 5406"))?;
    let run = ctx.play("site.yml", "site-blocked").run()?;
    let check_run = ctx.play("site.yml", "site-check").args(["--check"]).run()?;
    drop(impairments);
    ensure_outcome(
        &run,
        true,
        &[
            "[ERROR links-pass] link 1: no packets from pve1, pve2 reach pve3",
            "configuration was not changed",
        ],
    )?;
    ensure!(
        check_run.is_success && !check_run.output.contains("JITTER"),
        "check mode failed or ran the probe"
    );
    for node in nodes {
        let list_conf_files = "ls /etc/pve/corosync.conf /etc/corosync/corosync.conf 2>/dev/null; true";
        ensure_eq("corosync configuration files", &String::new(), &ctx.sh(*node, list_conf_files)?)?;
    }
    ensure_no_listeners(ctx, nodes)?;
    println!("  site.yml: refused before anything was changed");

    // A responder left behind by a controller must not interfere with the checks or with corosync.
    let listen = json!({ "state": "listening", "links": [{ "number": 0, "address": nodes[0].address(LINKS[0]) }], "key": KEY });
    ctx.task("left", nodes[0], "pve_link_probe", &listen, &[])?;
    let run = ctx.site("site-one-fork", &["--forks", "1"])?;
    ensure!(run.output.contains("GRADE"), "the table of measurements is missing from the output");
    ctx.await_healthy(nodes)?;
    ensure!(
        !run.changed
            .iter()
            .any(|line| line.ends_with("Lock the nodes") || line.ends_with("Check the prepared nodes")),
        "a responder is reported as a change: {:?}",
        run.changed
    );
    let second_run = ctx.site("site-again", &[])?;
    ensure!(
        !second_run.output.contains("JITTER"),
        "the links were probed although the cluster needs no change"
    );
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}

/// Verifies that a running corosync keeps its ports, ring and links, and that the probe reports that corosync is
/// running.
fn alongside_corosync(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let state_command = "ss --no-header -ulpn 'sport >= 5405 and sport <= 5412' | sort; corosync-cfgtool -s; corosync-quorumtool -s | \
                grep -v ^Date; systemctl show --property=MainPID,ActiveEnterTimestampMonotonic corosync";
    let corosync_states =
        || nodes.iter().map(|node| ctx.sh(*node, state_command)).collect::<Result<Vec<_>>>();
    let before = corosync_states()?;
    ensure!(
        before.iter().all(|state| state.contains("corosync\"") && state.contains("connected")),
        "{before:?}"
    );
    let run = probe(ctx, "beside", nodes, 100)?;
    let fragments = [
        "12 paths between 3 nodes are fit",
        "pve1 is running corosync, which reports link 1 as connected to 2 of 2 other nodes",
    ];
    ensure_outcome(&run, false, &fragments)?;
    ensure_eq("corosync state after the probe", &before, &corosync_states()?)?;
    ctx.await_healthy(nodes)?;
    let listen = json!({ "state": "listening", "links": [{ "number": 0, "address": nodes[0].address(LINKS[0]) }], "key": KEY });
    ctx.task("beside-listen", nodes[0], "pve_link_probe", &listen, &[])?;
    let sockets = ctx.sh(nodes[0], "ss --no-header -ulpn 'sport = 5412'")?;
    ensure!(
        sockets.contains(&format!("{}:5412", nodes[0].address(LINKS[0]))),
        "the responder does not listen on the alternative port: {sockets}"
    );
    ctx.task("beside-stop", nodes[0], "pve_link_probe", &json!({ "state": "absent" }), &[])?;
    ensure_eq("corosync state at the end", &before, &corosync_states()?)?;
    println!("  alongside corosync: probed on UDP 5412; corosync's sockets, ring and links are unchanged");
    Ok(())
}
