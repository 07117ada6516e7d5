//! Tests the keys and certificates that establish trust between members. Each injected problem must be shown in check
//! mode, repaired by trust.yml, and not reported again. The repairs are verified with ssh and openssl. Unrelated lines
//! and certificates must remain byte-for-byte identical.

use anyhow::{Context, Result, ensure};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::play::Run;
use crate::lab::{LINKS, Node};
use crate::wait;

const SHARED_KEYS: &str = "/etc/pve/priv/authorized_keys";

/// A known_hosts file that contains wrong keys.
struct CorruptedFile {
    path: String,
    /// The hosts whose keys are wrong.
    hosts: Vec<String>,
    /// The expected content after the repair.
    expected: String,
}

/// Ways to break a node's own certificate: a label, the expected message, and a command to run in the certificate's
/// directory.
const BROKEN_CERTIFICATES: [(&str, &str, &str); 6] = [
    (
        "expired",
        "the certificate expired on",
        "sign -CA /etc/pve/pve-root-ca.pem -CAkey /etc/pve/priv/pve-root-ca.key \
        -not_before 20200101000000Z -not_after 20210101000000Z",
    ),
    (
        "foreign",
        "not signed by this cluster's CA",
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout /root/ca.key \
        -subj /CN=other -days 30 -out /root/ca.pem 2>/dev/null; sign -CA /root/ca.pem -CAkey /root/ca.key -days 30",
    ),
    ("missing", "pve-ssl.pem is missing", "rm pve-ssl.pem"),
    (
        "other-key",
        "not match the key pve-ssl.key",
        "openssl genrsa 2048 2>/dev/null >/root/new.key; \
        cp /root/new.key pve-ssl.key",
    ),
    ("broken-key", "cannot read the certificate's key", "echo nonsense >pve-ssl.key"),
    ("unreadable", "cannot read /etc/pve/nodes/", "echo nonsense >pve-ssl.pem"),
];
/// Defines a shell function that signs a certificate request for the node's key and name.
const SIGN_FUNCTION: &str = "cd /etc/pve/nodes/$(hostname); sign() { printf 'subjectAltName=DNS:%s' \"$(hostname)\" >/root/san; \
    openssl req -new -key pve-ssl.key -subj /CN=$(hostname) | openssl x509 -req -set_serial 77 -extfile /root/san \"$@\" \
    -out /root/signed.pem 2>/dev/null && cp /root/signed.pem pve-ssl.pem; }; ";

/// Tests every repair on a three-node cluster.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let run = run_trust(ctx, "healthy", &[])?;
    ensure_eq("changes in a healthy cluster", &Vec::<String>::new(), &run.changed)?;
    host_keys(ctx, &nodes)?;
    for (label, expected_text, command) in BROKEN_CERTIFICATES {
        certificate(ctx, &nodes, label, expected_text, command)
            .with_context(|| format!("certificate case {label}"))?;
    }
    root_keys(ctx, &nodes)?;
    without_quorum(ctx, &nodes)?;
    let audit_count = ctx.sh(nodes[1], "grep -c mend_trust /var/log/pve-cluster-audit.jsonl; true")?;
    ensure!(audit_count.trim() != "0", "the audit log of pve2 does not record the repair");
    ctx.await_healthy(&nodes)
}

fn run_trust(ctx: &ScenarioContext<'_>, label: &str, args: &[&str]) -> Result<Run> {
    ctx.play("trust.yml", label).args(args.iter().copied()).succeed()
}

/// Verifies that check mode shows the problem without changing anything, that a real run changes only the given nodes,
/// and that a second run changes nothing.
fn repair(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    label: &str,
    changed: &[Node],
    expected_texts: &[&str],
) -> Result<Run> {
    let before = ctx.baseline(nodes)?;
    let check = run_trust(ctx, &format!("{label}-check"), &["--check", "--diff"])?;
    ctx.ensure_unchanged_except(&before, &["/root/.ansible", "/var/log", "/run"])?;
    for text in expected_texts {
        ensure!(check.output.contains(text), "check mode does not show {text:?}");
    }
    let run = run_trust(ctx, label, &["--diff"])?;
    let hosts = |run: &Run| -> Vec<String> {
        run.changed.iter().map(|line| line.split(':').next().unwrap_or_default().to_owned()).collect()
    };
    let mut changed_hosts = hosts(&run);
    changed_hosts.sort();
    ensure_eq("changed nodes", &changed.iter().map(|node| node.name()).collect::<Vec<_>>(), &changed_hosts)?;
    let second_run = run_trust(ctx, &format!("{label}-again"), &[])?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &hosts(&second_run))?;
    println!("  repaired: {label}");
    Ok(run)
}

fn host_keys(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, target) = (nodes[0], nodes[1]);
    let read_on_first = |command: &str| -> Result<String> { Ok(ctx.sh(first, command)?.trim().to_owned()) };
    let correct_key = ctx.sh(target, "cut -d' ' -f1,2 /etc/ssh/ssh_host_rsa_key.pub")?.trim().to_owned();
    let wrong_key = read_on_first(
        "rm -f /root/w /root/w.pub; ssh-keygen -q -t rsa -b 2048 -N '' -C '' -f /root/w; \
                     cut -d' ' -f1,2 /root/w.pub",
    )?;
    let (name, addresses) = (target.name(), LINKS.map(|link| target.address(link)));
    let unrelated = format!(
        "# kept\nother {wrong_key}\n{name}x {wrong_key} a  comment\n[{name}]:2222 {wrong_key}\n@revoked {name} {wrong_key}\n"
    );
    let shared = read_on_first("cat /etc/pve/priv/known_hosts")?;
    let wrong_entries =
        |hosts: &[&str]| -> String { hosts.iter().map(|host| format!("{host} {wrong_key}\n")).collect() };
    let mut corrupted = Vec::new();
    let mut corrupt = |path: &str, text: String, hosts: &[&str]| -> Result<()> {
        ctx.sh(first, &format!("cat >{path} <<'END'\n{text}END"))?;
        let is_wrong_entry = |line: &str| hosts.iter().any(|host| line == format!("{host} {wrong_key}"));
        let repair_line = |line: &str| {
            let line =
                if is_wrong_entry(line) { line.replace(&wrong_key, &correct_key) } else { line.to_owned() };
            format!("{line}\n")
        };
        let expected = text.lines().map(repair_line).collect();
        let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        corrupted.push(CorruptedFile { path: path.to_owned(), hosts, expected });
        Ok(())
    };
    let name_and_address = [name.as_str(), addresses[0].as_str()];
    corrupt(
        "/etc/pve/priv/known_hosts",
        format!("{shared}\n{}{unrelated}", wrong_entries(&name_and_address)),
        &name_and_address,
    )?;
    corrupt(
        "/root/.ssh/known_hosts2",
        format!("{unrelated}{}", wrong_entries(&[&addresses[1]])),
        &[&addresses[1]],
    )?;
    corrupt(&format!("/etc/pve/nodes/{name}/ssh_known_hosts"), wrong_entries(&[&name]), &[&name])?;
    // OpenSSH itself hashes the host names in this file.
    corrupt(
        "/root/.ssh/known_hosts",
        format!("{}other {wrong_key}\n", wrong_entries(&name_and_address)),
        &name_and_address,
    )?;
    let hashed = read_on_first(
        "ssh-keygen -q -H -f /root/.ssh/known_hosts >/dev/null 2>&1; rm -f /root/.ssh/known_hosts.old; \
                      cat /root/.ssh/known_hosts",
    )?;
    let repaired: Vec<String> = hashed
        .lines()
        .enumerate()
        .map(|(index, line)| if index < 2 { line.replace(&wrong_key, &correct_key) } else { line.to_owned() } + "\n")
        .collect();
    ensure!(
        hashed.lines().all(|line| line.starts_with("|1|")),
        "ssh-keygen did not hash every line: {hashed}"
    );
    corrupted.last_mut().context("no known_hosts file was corrupted")?.expected = repaired.concat();

    for file in &corrupted {
        for host in &file.hosts {
            ensure!(
                !can_log_in(ctx, first, host, &name, &file.path)?,
                "{}: the wrong key for {host} was accepted",
                file.path
            );
        }
    }
    let paths: Vec<&str> = corrupted.iter().map(|file| file.path.as_str()).collect();
    // Shared files are repaired by whichever node runs first.
    let before = ctx.baseline(nodes)?;
    let check = run_trust(ctx, "host-keys-check", &["--check", "--diff"])?;
    ctx.ensure_unchanged_except(&before, &["/root/.ansible", "/var/log", "/run"])?;
    for path in paths {
        ensure!(check.output.contains(path), "check mode does not show {path}");
    }
    let run = run_trust(ctx, "host-keys", &["--diff"])?;
    ensure!(
        run.changed.iter().any(|line| line.starts_with(&first.name())),
        "the node with the wrong keys reports no change: {:?}",
        run.changed
    );
    for file in &corrupted {
        let content = ctx.sh(first, &format!("cat {}", file.path))?;
        ensure_eq(&format!("{} after the repair", file.path), &file.expected, &content)?;
        for host in &file.hosts {
            ensure!(
                can_log_in(ctx, first, host, &name, &file.path)?,
                "{}: cannot connect to {host}",
                file.path
            );
        }
    }
    let second_run = run_trust(ctx, "host-keys-again", &[])?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    ctx.sh(first, "rm -f /root/.ssh/known_hosts /root/.ssh/known_hosts2 /root/w /root/w.pub")?;
    println!("  repaired: host keys in {} files", corrupted.len());
    Ok(())
}

/// Returns whether root can log in from one node to another using only this known_hosts file.
fn can_log_in(ctx: &ScenarioContext<'_>, from: Node, host: &str, name: &str, file: &str) -> Result<bool> {
    let alias = if file.contains("/nodes/") {
        format!("-oHostKeyAlias={name}")
    } else {
        "-oCheckHostIP=no".to_owned()
    };
    let known_hosts_option = format!("-oUserKnownHostsFile={file}");
    let argv = [
        "ssh",
        "-oBatchMode=yes",
        "-oStrictHostKeyChecking=yes",
        "-oHostKeyAlgorithms=rsa-sha2-512",
        "-oConnectTimeout=5",
        "-oGlobalKnownHostsFile=/dev/null",
        "-oUpdateHostKeys=no",
        &known_hosts_option,
        &alias,
        &format!("root@{host}"),
        "true",
    ];
    Ok(ctx.lab.exec(from, &argv)?.status.success())
}

fn certificate(
    ctx: &ScenarioContext<'_>,
    nodes: &[Node],
    label: &str,
    expected_text: &str,
    command: &str,
) -> Result<()> {
    let (first, target) = (nodes[0], nodes[1]);
    let print_other_checksums =
        "sha256sum /etc/pve/nodes/pve[13]/pve-ssl.* /etc/pve/pve-root-ca.pem /etc/pve/priv/pve-root-ca.key";
    let before = ctx.sh(first, print_other_checksums)?;
    ctx.sh(target, &format!("{SIGN_FUNCTION}{command}"))?;
    repair(ctx, nodes, label, &[target], &[expected_text])?;
    ensure_eq("certificates of the other nodes and the CA", &before, &ctx.sh(first, print_other_checksums)?)?;
    let node_dir = format!("/etc/pve/nodes/{target}");
    ctx.sh(
        target,
        &format!(
            "openssl verify -CAfile /etc/pve/pve-root-ca.pem -verify_hostname {target} {node_dir}/pve-ssl.pem"
        ),
    )?;
    let compare_keys = format!(
        "test \"$(openssl x509 -in {node_dir}/pve-ssl.pem -noout -pubkey)\" = \"$(openssl pkey -in {node_dir}/pve-ssl.key -pubout)\""
    );
    ctx.sh(target, &compare_keys).context("the certificate does not match the node's key")?;
    let expected =
        ctx.sh(target, &format!("openssl x509 -in {node_dir}/pve-ssl.pem -noout -fingerprint -sha256"))?;
    let print_served_fingerprint = format!(
        "openssl s_client -connect {}:8006 </dev/null 2>/dev/null | openssl x509 -noout -fingerprint -sha256",
        target.address(LINKS[0])
    );
    // Workers that were started before the reload keep running for a few seconds.
    wait::until(&format!("the API serves the certificate with {expected}"), || {
        let served_fingerprint = ctx.sh(first, &print_served_fingerprint)?;
        Ok(if served_fingerprint == expected { Ok(()) } else { Err(served_fingerprint) })
    })
}

fn root_keys(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, target) = (nodes[0], nodes[2]);
    let corrupt = format!(
        "rm /root/.ssh/authorized_keys; (cat {SHARED_KEYS}; echo 'ssh-ed25519 AAAAdesk desk') >/root/.ssh/authorized_keys"
    );
    ctx.sh(target, &corrupt)?;
    let before = ctx.sh(first, &format!("cat {SHARED_KEYS}"))?;
    repair(ctx, nodes, "authorised-keys", &[target], &["a regular file instead of a symlink"])?;
    ensure_eq(
        "link target of root's authorized_keys",
        &SHARED_KEYS,
        &ctx.sh(target, "readlink /root/.ssh/authorized_keys")?.trim(),
    )?;
    ensure_eq("the cluster's authorised keys", &before, &ctx.sh(first, &format!("cat {SHARED_KEYS}"))?)?;
    ctx.sh(target, "grep -q desk /root/.ssh/authorized_keys2")
        .context("the key that only this node authorised was lost")?;
    ctx.sh(
        target,
        "sed -i /desk/d /root/.ssh/authorized_keys2; rm /root/.ssh/authorized_keys.before-sddc-pve",
    )?;

    let key_pattern = format!("root@{target}$");
    ctx.sh(
        first,
        &format!(
            "grep -v '{key_pattern}' {SHARED_KEYS} >/root/keys; cat /root/keys >{SHARED_KEYS}; rm /root/keys"
        ),
    )?;
    let file = "/etc/pve/nodes/pve1/ssh_known_hosts";
    ensure!(
        !can_log_in(ctx, target, &first.name(), &first.name(), file)?,
        "the node can log in although its key was removed"
    );
    repair(ctx, nodes, "own-key", &[target], &["the root key of"])?;
    ensure!(
        can_log_in(ctx, target, &first.name(), &first.name(), file)?,
        "the node cannot log in after its key was restored"
    );
    Ok(())
}

fn without_quorum(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in &nodes[1..] {
        ctx.sh(*node, "systemctl stop corosync")?;
    }
    ctx.wait_until(nodes[0], "! corosync-quorumtool -s | grep 'Quorate:.*Yes'")?;
    let run = ctx.play("trust.yml", "no-quorum").args(["--limit", "pve1"]).run();
    for node in &nodes[1..] {
        ctx.sh(*node, "systemctl start corosync; systemctl restart pve-cluster")?;
    }
    ensure_refused(&run?, &["no quorum", "bring its nodes online"])
}
