//! Scenarios for joins with credentials. Each method is used on fresh nodes and must leave nothing behind. Misuse of a
//! token or a ticket must be refused, which is tested with `ssh` itself.

pub(crate) mod admin_playbooks;
pub(crate) mod audit_log;
pub(crate) mod man_in_the_middle;
pub(crate) mod passwords;
pub(crate) mod secrets;
pub(crate) mod ssh;
pub(crate) mod token_registry;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::acceptance::Scenario;
use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::credentials::secrets::join_and_search;
use crate::lab::{LINKS, Node};

pub(super) const LISTS: &[&[Scenario]] = &[SCENARIOS];

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "ticket",
        description: "nodes join with tickets when root has a second factor and no password",
        run: ticket,
    },
    Scenario {
        name: "auto",
        description: "nodes join with temporary passwords, which are removed automatically",
        run: passwords::auto,
    },
    Scenario {
        name: "odd-passwords",
        description: "a password may contain any character, even when it is entered at a terminal",
        run: passwords::special_characters,
    },
    Scenario {
        name: "token",
        description: "nodes join with tokens, even without a controller, and nothing is left behind",
        run: token,
    },
    Scenario {
        name: "token-attacks",
        description: "a token allows a single join by one node within a limited time, and nothing else",
        run: token_attacks,
    },
    Scenario {
        name: "ssh",
        description: "pvecm add --use_ssh joins with pinned host keys, and its key allows nothing else",
        run: ssh::method,
    },
    Scenario {
        name: "ssh-user",
        description: "a user's sudo rule allows admitting nodes and nothing else",
        run: ssh::user,
    },
    Scenario {
        name: "token-registry",
        description: "a token's guarantees hold when a member is isolated, is down or has a skewed clock",
        run: token_registry::survives_faults,
    },
    Scenario {
        name: "man-in-the-middle",
        description: "a host that impersonates the member receives no secret, and expired tickets grant no access",
        run: man_in_the_middle::leaks_no_secret,
    },
    Scenario {
        name: "audit-trail",
        description: "the audit log survives logrotate, and a join is refused if it cannot be logged",
        run: audit_log::stays_verifiable,
    },
    Scenario {
        name: "operator",
        description: "token.yml and audit.yml work as documented, and explain their failures",
        run: admin_playbooks::playbooks,
    },
    Scenario {
        name: "secrets",
        description: "brokered joins and password joins leave no secret in output, journal, processes or files",
        run: secrets::never_leak,
    },
];

const CLUSTER: &str = "sddc-cluster";
/// A public key for which no private key is known.
const SAMPLE_KEY: &str = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
/// Shell command that lists any credential leftovers on a node. The lock of a killed controller is excluded, because it
/// records its own expiry time.
const FIND_LEFTOVERS: &str = "grep -l 'sddc-pve-token-' /etc/pve/priv/authorized_keys; \
    find /etc/pve/priv/sddc-pve /var/lib/sddc-pve/token-key.json /var/lib/sddc-pve/asker-key.json \
    /var/lib/sddc-pve/issuing /run/sddc-pve -type f ! -name '*.lock' ! -name claim \
    2>/dev/null; true";
/// Shell command that gives root a second factor and locks its password.
const HARDEN_ROOT: &str = "passwd -q -l root; mkdir -p /etc/pve/priv; \
    echo '{\"users\":{\"root@pam\":{\"totp\":[{\"id\":\"x\",\"entry\":\"otpauth://totp/x?secret=AAAA\"}]}}}' >/etc/pve/priv/tfa.cfg";

/// site.yml joins with tickets when root has a second factor and a locked password, whereas a join with a password is
/// refused.
pub fn ticket(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    ctx.sh(nodes[0], HARDEN_ROOT)?;
    let args = ["-e", "pve_join_method=ticket"];
    let check = ctx.site("check", &[&args[..], &["--check", "--diff"]].concat())?;
    ensure!(check.is_success, "check mode failed");
    let run = join_and_search(ctx, &nodes, "ticket")?;
    ensure!(!run.output.contains("PVE:root@pam:"), "the output at -vvvv contains a ticket");
    for node in &nodes {
        let search_logs = "journalctl --no-pager | grep -c 'PVE:root@pam:[0-9A-F]*::'; \
            grep -rls 'PVE:root@pam:' /var/log/pve-cluster-audit.jsonl /var/lib/sddc-pve /run/sddc-pve /var/log/pve";
        let hits = ctx.sh(*node, &format!("{search_logs}; true"))?;
        ensure_eq("tickets in the logs", &"0", &hits.trim())?;
    }
    let second_run = ctx.site("again", &args)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    assert_no_credentials(ctx, &nodes)?;

    ctx.lab.reset(&nodes[2..])?;
    let print_fingerprint =
        "openssl x509 -in /etc/pve/local/pve-ssl.pem -noout -fingerprint -sha256 | cut -d= -f2";
    let password_args = json!({ "cluster_name": CLUSTER, "method": "api", "peer": nodes[0].address(LINKS[0]),
        "password": PASSWORD, "fingerprint": ctx.sh(nodes[0], print_fingerprint)?.trim(), "links": links(nodes[2]) });
    let run = ctx.task("password", nodes[2], "pve_cluster_join", &password_args, &[])?;
    ensure_refused(&run, &["password", "brokered"])
}

/// site.yml joins with tokens. Then another node joins with only a token, without a controller.
pub fn token(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let args = ["-e", "pve_join_method=token"];
    let run = join_and_search(ctx, &nodes, "token")?;
    // Package sources contain the host name proxmox.com, which starts like a token.
    let is_token = |(index, _): (usize, &str)| !run.output[index..].starts_with("proxmox.com");
    ensure!(!run.output.match_indices("proxmox.").any(is_token), "the output at -vvvv contains a token");
    let second_run = ctx.site("again", &args)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    assert_no_credentials(ctx, &nodes)?;

    ctx.lab.up(4)?;
    let all_nodes = Node::first(4);
    let joiner = all_nodes[3];
    // A node that joins on its first boot would have the binary in its image, so install the binary here.
    ctx.play("site.yml", "prepare").args(["--check"]).run()?;
    let binary_path = ctx.sh(joiner, "find /root/.ansible -type f -name pve | head -1")?;
    let token_text = issue_token(ctx, nodes[1], "alone", json!({ "node": joiner.name() }))?;
    ctx.sh(joiner, &format!("cp {} /usr/local/bin/pve; chmod 0755 /usr/local/bin/pve", binary_path.trim()))?;
    ensure!(
        token_text.len() <= 700,
        "the token for three members is too long: {} characters",
        token_text.len()
    );
    // Format the token as it would appear in an email saved on Windows.
    let save_as_email = "fold -w 76 | sed '1s/^/\\xef\\xbb\\xbfjoin_string: \"/; $s/$/\"/; s/$/\\r/'";
    ctx.sh(joiner, &format!("umask 077; echo '{token_text}' | {save_as_email} >/root/join-token"))?;
    let hosts_entries: String =
        all_nodes.iter().map(|node| format!("{} {}\\n", node.address(LINKS[0]), node.name())).collect();
    ctx.sh(joiner, &format!("printf '{hosts_entries}' >>/etc/hosts"))?;
    let command = format!(
        "pve pve_cluster_join --token-file /root/join-token --link0 {} --link1 {}",
        joiner.address(LINKS[0]),
        joiner.address(LINKS[1])
    );
    let output = ctx.sh(joiner, &command)?;
    let output: Value = serde_json::from_str(&output).with_context(|| output.clone())?;
    ensure_eq(
        "members after a join without a controller",
        &json!(["pve1", "pve2", "pve3", "pve4"]),
        &output["members"],
    )?;
    ctx.await_healthy(&all_nodes)?;
    let second_run: Value = serde_json::from_str(&ctx.sh(joiner, &command)?)?;
    ensure_eq("`changed` in the second run", &json!(false), &second_run["changed"])?;
    assert_no_credentials(ctx, &all_nodes)
}

/// Every misuse of a token is refused, and the token's key can only be used for the join request.
pub fn token_attacks(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    let (member, second_member, joiner) = (nodes[0], nodes[1], nodes[2]);
    let create = json!({ "cluster_name": CLUSTER, "links": links(member) });
    run_task(ctx, "create", member, "pve_cluster_create", &create)?;
    let used_token = issue_token(ctx, member, "first", json!({ "node": "pve2" }))?;
    run_task(ctx, "join", second_member, "pve_cluster_join", &join_args(&used_token, second_member))?;
    ctx.await_healthy(&nodes[..2])?;
    let expiring_token = issue_token(ctx, member, "expiring", json!({ "ttl": 60 }))?;
    let issued_at = Instant::now();

    let bound_token = issue_token(ctx, member, "bound", json!({ "node": "pve9" }))?;
    assert_join_refused(ctx, "other-node", joiner, &bound_token, &["pve9", "pve3"])?;
    assert_join_refused(ctx, "reused", joiner, &used_token, &["pve2"])?;
    let valid_token = issue_token(ctx, member, "good", json!({}))?;
    let mut altered_token = valid_token.clone();
    altered_token.replace_range(40..42, "__");
    assert_join_refused(ctx, "altered", joiner, &altered_token, &["altered"])?;
    key_is_restricted(ctx, member, joiner, &valid_token)?;
    changed_host_key_is_refused(ctx, member, second_member, joiner, &valid_token)?;

    let id = valid_token.split('.').nth(1).unwrap_or_default();
    let revoke = json!({ "cluster_name": CLUSTER, "type": "token", "state": "absent", "id": id });
    run_task(ctx, "revoke", second_member, "pve_join_credential", &revoke)?;
    assert_join_refused(ctx, "revoked", joiner, &valid_token, &["refuses the key"])?;

    let remaining = Duration::from_secs(62).saturating_sub(issued_at.elapsed());
    std::thread::sleep(remaining);
    assert_join_refused(ctx, "expired", joiner, &expiring_token, &["expired"])?;
    race(ctx, member, second_member, |number| (format!("race{number}"), SAMPLE_KEY.to_owned()))?;
    // Twenty hosts request the same name, each with its own key.
    race(ctx, member, second_member, |number| ("twin".to_owned(), numbered_key(number)))?;
    let prune = json!({ "cluster_name": CLUSTER, "type": "token", "state": "pruned" });
    run_task(ctx, "prune", second_member, "pve_join_credential", &prune)
}

/// Returns a distinct public key for each number.
fn numbered_key(number: u8) -> String {
    SAMPLE_KEY.replacen('A', &char::from(b'B' + number).to_string(), 1)
}

/// Twenty clients use one token concurrently on two members, each with the name and key that `identity` returns.
/// Exactly one must be admitted, and is then removed again.
fn race(
    ctx: &ScenarioContext<'_>,
    member: Node,
    second_member: Node,
    identity: impl Fn(u8) -> (String, String) + Copy + Sync,
) -> Result<()> {
    let token_text = issue_token(ctx, member, "race", json!({}))?;
    let id = token_text.split('.').nth(1).unwrap_or_default().to_owned();
    let program = "/usr/local/lib/sddc-pve/*/pve __token";
    let send_from = |node: Node, numbers: std::ops::Range<u8>| -> Result<String> {
        let commands: String = numbers
            .map(|number| {
                let (name, key) = identity(number);
                let request = json!({ "action": "join", "cluster_name": CLUSTER, "node": name, "public_key": key,
                    "links": [{ "number": 0, "address": LINKS[0].address(100 + number) },
                              { "number": 1, "address": LINKS[1].address(100 + number) }] });
                format!("echo '{request}' | {program} {id} & ")
            })
            .collect();
        ctx.sh(node, &format!("({commands}wait) 2>&1; true"))
    };
    let send_all = || -> Result<String> {
        let (first_half, second_half) = std::thread::scope(|threads| {
            let first_half = threads.spawn(|| send_from(member, 0..10));
            let second_half = threads.spawn(|| send_from(second_member, 10..20));
            (first_half.join(), second_half.join())
        });
        let (Ok(first_half), Ok(second_half)) = (first_half, second_half) else { bail!("a thread panicked") };
        Ok(first_half? + &second_half?)
    };
    let mut responses = send_all()?;
    // On a busy host, twenty concurrent requests can interrupt the communication between the two members. Requests that
    // were refused for lack of quorum have not used up the token, so they are repeated.
    for _ in 0..3 {
        if !responses.lines().all(|line| line.contains("quorum")) {
            break;
        }
        ctx.await_healthy(&[member, second_member])?;
        responses = send_all()?;
    }
    let successes = responses.lines().filter(|line| line.contains("\"ok\":true")).count();
    ensure_eq("successful requests out of twenty", &1, &successes).with_context(|| responses.clone())?;
    // Either member may have served the successful request, and its change reaches the other member's pmxcfs a moment
    // later.
    let list_admitted = "sed -n 's/ *name: \\([rt][a-z0-9]*\\)$/\\1/p' /etc/pve/corosync.conf";
    ctx.wait_until(member, &format!("{list_admitted} | grep -q ."))?;
    let admitted = ctx.sh(member, list_admitted)?;
    ensure_eq("admitted nodes", &1, &admitted.lines().count()).with_context(|| admitted.clone())?;
    ctx.sh(member, &format!("pvecm delnode {}", admitted.trim()))?;
    ctx.wait_until(member, "corosync-quorumtool -s | grep 'Expected votes: *2'")
}

/// Verifies that the token's key cannot be used for a shell, another command, a file transfer or a tunnel.
fn key_is_restricted(ctx: &ScenarioContext<'_>, member: Node, joiner: Node, token_text: &str) -> Result<()> {
    let seed = token_text.split('.').nth(2).unwrap_or_default();
    // Wrap the seed in the RFC 8410 structure, which OpenSSH can read as a private key.
    let derive_key = format!(
        "umask 077; (printf '302e020100300506032b657004220420' | perl -pe 's/(..)/chr hex $1/ge'; \
         printf '%s=' '{seed}' | tr -- '-_' '+/' | base64 -d) | openssl pkey -inform DER -out /root/stolen; \
         ssh-keygen -y -f /root/stolen"
    );
    let public_key = ctx.sh(joiner, &derive_key)?;
    let public_key = public_key.split_whitespace().nth(1).context("the output is not a public key")?;
    let keys = ctx.sh(member, "cat /etc/pve/priv/authorized_keys")?;
    ensure!(keys.contains(public_key), "the key derived from the seed is not the authorised key");
    let ssh = format!(
        "ssh -i /root/stolen -o IdentitiesOnly=yes -o BatchMode=yes -o StrictHostKeyChecking=accept-new \
         -o UserKnownHostsFile=/root/stolen.hosts root@{}",
        member.address(LINKS[0])
    );
    for (description, command) in [
        ("a shell", format!("{ssh} </dev/null")),
        ("a terminal", format!("{ssh} -tt </dev/null")),
        ("another command", format!("{ssh} 'id; cat /etc/shadow' </dev/null")),
        ("a command on standard input", format!("echo id | {ssh} sh")),
        ("sftp", format!("echo 'get /etc/shadow' | timeout 20 {} ", ssh.replacen("ssh ", "sftp -b - ", 1))),
    ] {
        let output = ctx.sh(joiner, &format!("timeout 20 {command} 2>&1; true"))?;
        ensure!(
            !output.contains("uid=0") && !output.contains("root:"),
            "the token's key allowed {description}: {output}"
        );
    }
    let tunnel = format!(
        "timeout 10 {ssh} -N -L 18006:127.0.0.1:8006 & sleep 3; \
        curl -ks --max-time 4 https://127.0.0.1:18006/api2/json/version; echo ended $?; wait; true"
    );
    let output = ctx.sh(joiner, &tunnel)?;
    ensure!(
        output.contains("ended") && !output.contains("ended 0"),
        "the token's key allowed a tunnel: {output}"
    );
    ctx.sh(joiner, "rm -f /root/stolen /root/stolen.hosts").map(drop)
}

/// Replaces the members' host keys, as if another host responded in their place, and verifies that the join is refused.
fn changed_host_key_is_refused(
    ctx: &ScenarioContext<'_>,
    member: Node,
    second_member: Node,
    joiner: Node,
    token_text: &str,
) -> Result<()> {
    let swap = "mkdir -p /root/keys; cp -p /etc/ssh/ssh_host_* /root/keys; rm /etc/ssh/ssh_host_*; ssh-keygen -qA; \
        systemctl restart ssh";
    let restore = "cp -p /root/keys/* /etc/ssh/; rm -r /root/keys; systemctl restart ssh";
    for node in [member, second_member] {
        ctx.sh(node, swap)?;
    }
    let outcome = assert_join_refused(
        ctx,
        "other-host-key",
        joiner,
        token_text,
        &["different host key", "nothing was sent"],
    );
    for node in [member, second_member] {
        ctx.sh(node, restore)?;
    }
    outcome
}

pub(crate) fn assert_join_refused(
    ctx: &ScenarioContext<'_>,
    label: &str,
    joiner: Node,
    token_text: &str,
    fragments: &[&str],
) -> Result<()> {
    let before = ctx.baseline(&[joiner])?;
    let run = ctx.task(label, joiner, "pve_cluster_join", &join_args(token_text, joiner), &[])?;
    ensure_refused(&run, fragments).with_context(|| label.to_owned())?;
    ctx.ensure_unchanged(&before).with_context(|| label.to_owned())
}

pub(crate) fn join_args(token_text: &str, joiner: Node) -> Value {
    json!({ "cluster_name": CLUSTER, "method": "token", "token": token_text, "links": links(joiner), "timeout": 90 })
}

/// Issues a token by running the binary directly on the member rather than through a playbook, so that the token does
/// not appear in a playbook log.
pub(crate) fn issue_token(
    ctx: &ScenarioContext<'_>,
    member: Node,
    label: &str,
    extra_args: Value,
) -> Result<String> {
    let mut args = json!({ "cluster_name": CLUSTER, "type": "token" });
    if let (Some(args), Value::Object(extra_args)) = (args.as_object_mut(), extra_args) {
        args.extend(extra_args);
    }
    let command = format!(
        "p=$(ls -t /usr/local/lib/sddc-pve/*/pve /root/.ansible/*/*/pve 2>/dev/null | head -1); echo '{args}' | $p pve_join_credential -"
    );
    let output: Value = serde_json::from_str(&ctx.sh(member, &command)?)?;
    output["join_string"].as_str().map(str::to_owned).with_context(|| format!("{label}: {output}"))
}

pub(crate) fn links(node: Node) -> Value {
    json!([{ "number": 0, "address": node.address(LINKS[0]) }, { "number": 1, "address": node.address(LINKS[1]) }])
}

pub(crate) fn run_task(
    ctx: &ScenarioContext<'_>,
    label: &str,
    node: Node,
    module: &str,
    args: &Value,
) -> Result<()> {
    let run = ctx.task(label, node, module, args, &[])?;
    ensure!(run.is_success, "{label} failed: {}", run.messages());
    Ok(())
}

/// Verifies that no key, entry or file of a credential remains on any node.
pub(crate) fn assert_no_credentials(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let leftovers = ctx.sh(*node, FIND_LEFTOVERS)?;
        ensure!(leftovers.is_empty(), "credential leftovers on {node}: {leftovers}");
    }
    Ok(())
}
