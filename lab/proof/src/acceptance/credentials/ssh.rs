//! Tests joins over SSH: as root with a key that is valid for one join, and as the dedicated user with its single sudo
//! rule. Misuse of a stolen key or account is tested against the real ssh and sudo.

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::credentials::secrets::join_and_search;
use crate::acceptance::credentials::{assert_no_credentials, run_task};
use crate::lab::{LINKS, Node};

/// The error that the dedicated user's command prints for an empty request. It shows that the command ran.
const EMPTY_REQUEST_ERROR: &str = "the request does not contain a valid node name";
const CLUSTER: &str = "sddc-cluster";
const METHOD_ARGS: [&str; 2] = ["-e", "pve_join_method=ssh"];
/// A well-formed public key for which no private key exists.
const EXTRA_KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";
const AS_USER_ARGS: [&str; 4] = ["-e", "pve_join_method=ssh", "-e", "pve_join_ssh_user=clusteradmin"];
const WRONG_HOST_KEY: &str = "{\"pve_join_host_keys\": [\"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAICLVWHPjk1JdyQdmfQXwktDJzhXLQ30QV4N9U9N7zVoF\"]}";
/// Lists what an SSH login could leave behind: known hosts, configuration, keys and users.
const LIST_LEFTOVERS: &str = "cd /root/.ssh; ls -A | grep -v '^id_rsa\\|^authorized_keys'; cat known_hosts config 2>/dev/null; \
    stat -c %a config 2>/dev/null; cut -d: -f1 /etc/passwd; \
    find /etc/sudoers.d /run/sddc-pve -type f ! -name '*.lock' 2>/dev/null; true";
const PROGRAM: &str = "/usr/local/lib/sddc-pve/admin/pve";

/// Verifies that site.yml joins with `pvecm add --use_ssh`, refuses a wrong host key before sending anything, and
/// leaves nothing behind.
pub fn method(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let before = ctx.baseline(&nodes)?;
    let check = ctx.site("check", &[&METHOD_ARGS[..], &["--check", "--diff"]].concat())?;
    ctx.ensure_unchanged(&before)?;
    let predicted = check.changed.iter().filter(|change| change.ends_with("Join the cluster")).count();
    ensure_eq("predicted joins", &2, &predicted)?;

    let initial_state: Vec<String> = leftovers(ctx, &nodes)?;
    let run = ctx.play("site.yml", "other-host-key").args(METHOD_ARGS).args(["-e", WRONG_HOST_KEY]).run()?;
    ensure!(!run.is_success, "a wrong host key was accepted");
    for fragment in ["different host key", "nothing was sent"] {
        ensure!(
            run.messages().contains(fragment),
            "the refusal does not contain {fragment:?}: {}",
            run.messages()
        );
    }
    ensure_eq("config_version", &1, &ctx.config_version(nodes[0])?)?;
    let accepted = logins(ctx, nodes[0], nodes[1])?;
    ensure!(accepted.is_empty(), "pve2 logged in to pve1 despite the wrong host key: {accepted}");
    assert_no_credentials(ctx, &nodes[..1])?;

    let run = join_and_search(ctx, &nodes, "ssh")?;
    ensure!(!run.output.contains("OPENSSH PRIVATE KEY"), "the output at -vvvv contains a private key");
    ensure!(!logins(ctx, nodes[0], nodes[1])?.is_empty(), "pve2 joined without an SSH login");
    let join_log = ctx.sh(
        nodes[1],
        "journalctl --no-pager -u sddc-pve-operation; cat /var/log/pve/tasks/*/*clusterjoin*",
    )?;
    ensure!(
        join_log.contains("copy corosync auth key"),
        "the node did not join through pvecm add --use_ssh: {join_log}"
    );
    let second_run = ctx.site("again", &METHOD_ARGS)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    assert_no_credentials(ctx, &nodes)?;
    ensure_eq("leftovers", &initial_state, &self::leftovers(ctx, &nodes)?)?;
    key_is_limited_to_its_join(ctx, nodes[0], nodes[2])
}

/// Verifies with the real ssh that a join key permits nothing except its join.
fn key_is_limited_to_its_join(ctx: &ScenarioContext<'_>, member: Node, attacker: Node) -> Result<()> {
    let address = attacker.address(LINKS[0]);
    let credential_args = json!({ "cluster_name": CLUSTER, "type": "ssh_key", "node": "pve9", "from": [address],
        "public_key": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" });
    run_task(ctx, "issue", member, "pve_join_credential", &credential_args)?;
    // The secret is encrypted for a dummy key and cannot be read, so authorise the attacker's own key with the same
    // restrictions.
    let public_key =
        ctx.sh(attacker, "ssh-keygen -q -t ed25519 -N '' -f /root/stolen; cut -d' ' -f1-2 /root/stolen.pub")?;
    let keys = "/etc/pve/priv/authorized_keys";
    ctx.sh(
        member,
        &format!("grep sddc-pve-token- {keys} | sed 's|ssh-ed25519 [^ ]*|{}|' >/run/line; cat /run/line >>{keys}; rm /run/line", public_key.trim()),
    )?;
    let ssh = format!(
        "ssh -i /root/stolen -o IdentitiesOnly=yes -o BatchMode=yes -o StrictHostKeyChecking=accept-new \
         -o UserKnownHostsFile=/root/stolen.hosts root@{}",
        member.address(LINKS[0])
    );
    let output = ctx.sh(attacker, &format!("{ssh} pvecm apiver </dev/null"))?;
    ensure_eq("output of the permitted command", &"1", &output.trim())?;
    let conf = ctx.sh(member, "cat /etc/pve/corosync.conf")?;
    let fetch_authkey =
        "rsync --server --sender -logpqe.LsfxCIvu . /etc/corosync/authkey /etc/pve/corosync.conf";
    for (description, command) in [
        ("a shell", format!("{ssh} </dev/null")),
        ("a terminal", format!("{ssh} -tt </dev/null")),
        ("another command", format!("{ssh} 'id; cat /etc/shadow' </dev/null")),
        ("a command appended to the permitted one", format!("{ssh} 'pvecm apiver; id' </dev/null")),
        (
            "the admission of another node",
            format!("{ssh} 'pvecm addnode pve1 --force 1 --link0 10.9.9.9 --link1 10.9.9.8' </dev/null"),
        ),
        ("the removal of a node", format!("{ssh} 'pvecm delnode pve2' </dev/null")),
        ("the authkey before admission", format!("{ssh} '{fetch_authkey}' </dev/null")),
        (
            "another file",
            format!("rsync -e '{}' -q :/etc/shadow /root/stolen.shadow", ssh.replace("root@", "-l root ")),
        ),
        (
            "sftp",
            format!(
                "echo 'get /etc/shadow /root/stolen.shadow' | {}",
                ssh.replacen("ssh ", "timeout 10 sftp -b - ", 1)
            ),
        ),
    ] {
        let output = ctx.sh(attacker, &format!("timeout 20 {command} 2>&1 && echo LET IN; true"))?;
        ensure!(
            !output.contains("uid=0") && !output.contains("root:") && !output.contains("LET IN"),
            "the key allowed {description}: {output}"
        );
    }
    ensure!(
        ctx.sh(attacker, "ls /root/stolen.shadow 2>/dev/null; true")?.is_empty(),
        "the key allowed /etc/shadow to be copied"
    );
    ensure_eq("corosync.conf", &conf, &ctx.sh(member, "cat /etc/pve/corosync.conf")?)?;
    // From another source address, sshd itself rejects the key.
    let other_address_output = ctx.sh(
        attacker,
        &format!(
            "{} true 2>&1; true",
            ssh.replace(&member.address(LINKS[0]).to_string(), &member.address(LINKS[1]).to_string())
        ),
    )?;
    ensure!(
        other_address_output.contains("Permission denied"),
        "the key was not rejected from another address: {other_address_output}"
    );
    ctx.sh(attacker, "rm -f /root/stolen*").map(drop)
}

/// Verifies that the dedicated user can admit nodes and nothing else, and that its removal leaves nothing behind.
pub fn user(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let before = leftovers(ctx, &nodes)?;
    let admin =
        |label: &str, args: &[&str]| ctx.play("cluster_admin.yml", label).args(args.iter().copied()).run();
    for state in ["present", "absent"] {
        let state = format!("pve_admin_state={state}");
        let existing_account = admin("taken", &["-e", "pve_admin_user=backup", "-e", &state])?;
        ensure!(
            existing_account.messages().contains("the account backup already exists on pve1"),
            "an existing account was not refused: {}",
            existing_account.messages()
        );
    }
    ensure_eq("leftovers after the refusal", &before, &leftovers(ctx, &nodes)?)?;
    ensure!(admin("check", &["--check", "--diff"])?.is_success, "check mode failed");
    ensure_eq("leftovers after check mode", &before, &leftovers(ctx, &nodes)?)?;
    let incomplete = admin("cut", &["-e", "pve_admin_keys=ssh-ed25519"])?;
    ensure!(
        incomplete.messages().contains("not a public key"),
        "an incomplete key was not refused: {}",
        incomplete.messages()
    );
    ensure_eq("leftovers after a refused key", &before, &leftovers(ctx, &nodes)?)?;
    // Pass two keys in one file that was saved on Windows. sshd must restrict both keys to the one command.
    let keys =
        json!({ "pve_admin_keys": [format!("\u{feff}{EXTRA_KEY} a\r\n\r\n{EXTRA_KEY} b\r\n")] }).to_string();
    let creation = admin("present", &["-e", &keys])?;
    ensure!(creation.is_success, "the role failed: {}", creation.messages());
    let check_key_lines = "grep -c '^restrict,command=.* ssh-ed25519 .* [ab]$' /var/lib/sddc-pve-admin/.ssh/authorized_keys; \
        grep -v '^restrict,command=\\|^#' /var/lib/sddc-pve-admin/.ssh/authorized_keys; true";
    ensure_eq(
        "number of extra keys, and lines without a forced command",
        &"2",
        &ctx.sh(nodes[0], check_key_lines)?.trim(),
    )?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &admin("again", &["-e", &keys])?.changed)?;
    // If a second line in a node's public key file were copied, it would allow a login without a forced command.
    ctx.sh(nodes[1], &format!("echo '{EXTRA_KEY} c' >>/etc/sddc-pve/admin/key.pub"))?;
    ensure_eq(
        "changes after adding a second line",
        &Vec::<String>::new(),
        &admin("second-line", &["-e", &keys])?.changed,
    )?;
    ensure_eq(
        "number of extra keys, and lines without a forced command",
        &"2",
        &ctx.sh(nodes[0], check_key_lines)?.trim(),
    )?;

    let check = ctx.site("join-check", &[&AS_USER_ARGS[..], &["--check", "--diff"]].concat())?;
    ensure!(check.is_success, "check mode failed");
    ctx.site("join", &AS_USER_ARGS)?;
    ctx.await_healthy(&nodes)?;
    let second_run = ctx.site("join-again", &AS_USER_ARGS)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    let audit = ctx.sh(nodes[0], "grep -c '\"operation\":\"admit_by_sudo\".*\"sudo_user\":\"clusteradmin\"' /var/log/pve-cluster-audit.jsonl")?;
    ensure_eq("admissions in the audit log", &"2", &audit.trim())?;

    no_privilege_escalation(ctx, nodes[0])?;
    node_key_is_restricted(ctx, nodes[0], nodes[1])?;

    let removal = admin("absent", &["-e", "pve_admin_state=absent"])?;
    ensure!(removal.is_success, "the removal failed: {}", removal.messages());
    ensure_eq("leftovers", &before, &leftovers(ctx, &nodes)?)?;
    let remaining = ctx.sh(nodes[1], "ls -d /etc/sddc-pve/admin /var/lib/sddc-pve-admin /usr/local/lib/sddc-pve/admin 2>/dev/null; getent passwd clusteradmin; true")?;
    ensure!(remaining.is_empty(), "the removal left behind {remaining}");
    ensure_eq(
        "changes in the second removal",
        &Vec::<String>::new(),
        &admin("absent-again", &["-e", "pve_admin_state=absent"])?.changed,
    )
}

/// Verifies with the real sudo that the account cannot be used to gain further privileges.
fn no_privilege_escalation(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let allowed = ctx.sh(node, "runuser -u clusteradmin -- sudo -n -l")?;
    let rules: Vec<&str> = allowed.lines().filter(|line| line.trim_start().starts_with('(')).collect();
    ensure_eq("rules", &vec![format!("    (root : root) NOPASSWD: {PROGRAM} admit").as_str()], &rules)?;
    let permitted =
        ctx.sh(node, &format!("echo '{{}}' | runuser -u clusteradmin -- sudo -n {PROGRAM} admit; true"))?;
    ensure!(permitted.contains(EMPTY_REQUEST_ERROR), "the permitted command does not run: {permitted}");
    let module_args = json!({ "cluster_name": CLUSTER, "state": "absent", "nodes": [{ "name": "pve3" }] });
    for attempt in [
        "sudo -n -s".to_owned(),
        "sudo -n -i".to_owned(),
        "sudo -n id".to_owned(),
        "sudo -n pvecm status".to_owned(),
        format!("sudo -n {PROGRAM}"),
        format!("sudo -n {PROGRAM} admit admit"),
        format!("sudo -n {PROGRAM} pve_cluster_member -"),
        format!("sudo -n {PROGRAM} __operation x"),
        format!("sudo -n {PROGRAM} __token x"),
        format!("sudo -n {PROGRAM} pve_cluster_join --token-file /etc/shadow"),
        "sudo -n /usr/local/lib/sddc-pve/admin/../admin/pve admit".to_owned(),
        "sudo -n /usr/local/lib/sddc-pve/admin/./pve id".to_owned(),
        "sh -c 'cd /tmp; ln -sf /bin/sh pve; PATH=/tmp sudo -n pve admit'".to_owned(),
        "sh -c 'cd /tmp; ln -sf /bin/sh pve; sudo -n ./pve admit'".to_owned(),
        "sh -c 'mkdir -p /tmp/usr/local/lib/sddc-pve/admin; cp /usr/bin/id /tmp/usr/local/lib/sddc-pve/admin/pve; sudo -n -R /tmp /usr/local/lib/sddc-pve/admin/pve admit'".to_owned(),
        format!("sudo -n -E {PROGRAM} admit"),
        format!("sudo -n LD_PRELOAD=/tmp/x.so {PROGRAM} admit"),
        format!("sudo -n SSH_ORIGINAL_COMMAND=exit {PROGRAM} admit"),
        format!("sudo -n -D /etc {PROGRAM} admit"),
        format!("sudo -n -u www-data {PROGRAM} admit"),
        format!("sudo -n -g shadow {PROGRAM} admit"),
        format!("sudoedit -n {PROGRAM}"),
        format!("sh -c 'echo x >>{PROGRAM}'"),
        format!("sh -c 'mv {PROGRAM} {PROGRAM}.old'"),
        format!("sh -c 'ln -sfT /bin/sh {PROGRAM}'"),
        "sh -c 'echo x >>/var/lib/sddc-pve-admin/.ssh/authorized_keys'".to_owned(),
        "sh -c 'echo x >/var/lib/sddc-pve-admin/.ssh/rc'".to_owned(),
        "sh -c 'echo x >/var/lib/sddc-pve-admin/.profile'".to_owned(),
        "cat /etc/corosync/authkey".to_owned(),
        "cat /etc/sddc-pve/admin/key".to_owned(),
        "su -c id".to_owned(),
    ] {
        let command = format!("echo '{module_args}' | timeout 20 runuser -u clusteradmin -- {attempt} 2>&1 && echo LET IN; true");
        let output = ctx.sh(node, &command)?;
        ensure!(!output.contains("LET IN") && !output.contains("uid=0"), "{attempt} was allowed: {output}");
    }
    let owned_files = ctx.sh(
        node,
        "find / -xdev -user clusteradmin -not -path '/proc/*' -not -path '/tmp/*' 2>/dev/null; true",
    )?;
    ensure!(owned_files.is_empty(), "the user owns {owned_files}");
    ctx.sh(node, "rm -rf /tmp/pve /tmp/usr").map(drop)
}

/// Verifies with the real sshd that a node's key permits nothing except its forced command.
fn node_key_is_restricted(ctx: &ScenarioContext<'_>, member: Node, attacker: Node) -> Result<()> {
    let admin_dir = "/etc/sddc-pve/admin";
    let ssh = format!(
        "ssh -i {admin_dir}/key -o IdentitiesOnly=yes -o BatchMode=yes -o StrictHostKeyChecking=yes -o GlobalKnownHostsFile=/dev/null \
         -o UserKnownHostsFile={admin_dir}/known_hosts clusteradmin@{}",
        member.address(LINKS[0])
    );
    let permitted = ctx.sh(attacker, &format!("echo '{{}}' | {ssh} anything; true"))?;
    ensure!(
        permitted.contains(EMPTY_REQUEST_ERROR),
        "a login with the key and the pinned host keys does not run the forced command: {permitted}"
    );
    for (description, command) in [
        ("a shell", format!("{ssh} </dev/null")),
        ("a terminal", format!("{ssh} -tt </dev/null")),
        ("another command", format!("{ssh} 'id; cat /etc/passwd' </dev/null")),
        ("a command on standard input", format!("echo id | {ssh} sh")),
        (
            "sftp",
            format!(
                "echo 'get /etc/passwd /root/stolen' | {}",
                ssh.replacen("ssh ", "timeout 10 sftp -b - ", 1)
            ),
        ),
        ("root", format!("{} id </dev/null", ssh.replace("clusteradmin@", "root@"))),
    ] {
        let output = ctx.sh(attacker, &format!("timeout 20 {command} 2>&1 && echo LET IN; true"))?;
        ensure!(
            !output.contains("uid=") && !output.contains("root:") && !output.contains("LET IN"),
            "the key allowed {description}: {output}"
        );
    }
    let tunnel = format!(
        "timeout 10 {ssh} -N -L 18006:127.0.0.1:8006 & sleep 3; \
        curl -ks --max-time 4 https://127.0.0.1:18006/api2/json/version; echo ended $?; wait; true"
    );
    let output = ctx.sh(attacker, &tunnel)?;
    ensure!(output.contains("ended") && !output.contains("ended 0"), "the key allowed a tunnel: {output}");
    // Use another node's key from an address that does not belong to that node.
    let member_key = ctx.sh(member, &format!("base64 -w0 {admin_dir}/key"))?;
    let command = format!(
        "umask 077; echo {member_key} | base64 -d >/root/stolen; echo '{{}}' | {} 2>&1; rm /root/stolen; true",
        ssh.replace(&format!("{admin_dir}/key"), "/root/stolen")
    );
    let output = ctx.sh(attacker, &command)?;
    ensure!(
        output.contains("Permission denied"),
        "another node's key was not rejected from this address: {output}"
    );
    Ok(())
}

fn leftovers(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<Vec<String>> {
    nodes.iter().map(|node| ctx.sh(*node, LIST_LEFTOVERS)).collect()
}

/// Returns the lines in a member's sshd journal that record a successful login from a node.
fn logins(ctx: &ScenarioContext<'_>, member: Node, from: Node) -> Result<String> {
    let command =
        format!("journalctl --no-pager -u ssh | grep 'Accepted .* from {} '; true", from.address(LINKS[0]));
    ctx.sh(member, &command).context("cannot read the journal of sshd")
}
