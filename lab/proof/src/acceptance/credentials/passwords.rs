//! Tests joins with a root password: temporary passwords, which are set and removed automatically, and passwords with
//! unusual characters.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::credentials::secrets::join_and_search;
use crate::lab::{LINKS, Node};
use crate::wait;

const CLUSTER: &str = "sddc-cluster";
const LIST_PASSWORD_LEFTOVERS: &str = "ls /var/lib/sddc-pve/temporary-password.json /etc/systemd/system/sddc-pve-restore-password.* \
    /etc/systemd/system/*/sddc-pve-restore-password.* /etc/.shadow.sddc 2>/dev/null; true";
const ADD_SECOND_FACTOR: &str =
    "echo '{\"users\":{\"root@pam\":{\"totp\":[{\"id\":\"x\"}]}}}' >/etc/pve/priv/tfa.cfg";
/// Holds the password file lock in the same way as lckpwdf(3).
const HOLD_LOCK: &str = "systemd-run --quiet --collect --unit=hold python3 -c 'import fcntl, signal; f = open(\"/etc/.pwd.lock\", \"w\"); \
    fcntl.lockf(f, fcntl.LOCK_EX); open(\"/run/held\", \"w\"); signal.pause()'";

/// Verifies that site.yml joins with temporary passwords and restores /etc/shadow on every node. If the controller
/// dies, the timer or a reboot must remove the temporary password.
pub fn auto(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let shadow_entries: Vec<String> =
        nodes.iter().map(|node| read_shadow(ctx, *node)).collect::<Result<_>>()?;
    let args = ["-e", "pve_join_method=auto"];
    let run = join_and_search(ctx, &nodes, "auto")?;
    ensure!(!run.output.contains("$6$"), "the output at -vvvv contains a password hash");
    let second_run = ctx.site("again", &args)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)?;
    let ensure_restored = |index: usize| -> Result<()> {
        ensure_eq("root's entry in /etc/shadow", &shadow_entries[index], &read_shadow(ctx, nodes[index])?)?;
        ensure_eq(
            "leftovers from a temporary password",
            &String::new(),
            &ctx.sh(nodes[index], LIST_PASSWORD_LEFTOVERS)?,
        )
    };
    (0..3).try_for_each(ensure_restored)?;

    // These passwords are never revoked by a controller. The timer removes one, and a reboot the other.
    issue_password(ctx, nodes[0], 60)?;
    issue_password(ctx, nodes[2], 3600)?;
    for index in [0, 2] {
        ensure!(
            read_shadow(ctx, nodes[index])? != shadow_entries[index],
            "{} has no temporary password",
            nodes[index]
        );
    }
    let second_attempt = ctx.sh(nodes[0], &issue_command(60))?;
    ensure!(
        second_attempt.contains("only one can be set at a time"),
        "a second temporary password was not refused: {second_attempt}"
    );
    ctx.lab.kill(nodes[2])?;
    ctx.lab.start(nodes[2])?;
    wait::until_ok("the reboot restores the password", || ensure_restored(2))?;
    wait::until_ok("the timer restores the password", || ensure_restored(0))?;

    // passwd and similar tools hold the system's password file lock. The module must wait for it, but not forever.
    ctx.sh(nodes[0], HOLD_LOCK)?;
    ctx.wait_until(nodes[0], "test -e /run/held")?;
    let output = ctx.sh(nodes[0], &issue_command(60))?;
    ensure!(output.contains("password file lock"), "the password file lock was ignored: {output}");
    ctx.sh(nodes[0], "systemctl stop hold")?;
    ensure_restored(0)?;

    ctx.sh(nodes[0], ADD_SECOND_FACTOR)?;
    let output = ctx.sh(nodes[0], &issue_command(60))?;
    ensure!(
        output.contains("second factor") && output.contains("ticket"),
        "a temporary password was not refused although root has a second factor: {output}"
    );
    ensure_restored(0)
}

/// Verifies that a password may contain characters that are special to a shell, a web form or a terminal.
pub fn special_characters(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(2)?;
    let (member, joiner) = (nodes[0], nodes[1]);
    let create = json!({ "cluster_name": CLUSTER, "links": links(member) });
    let run = ctx.task("create", member, "pve_cluster_create", &create, &[])?;
    ensure!(run.is_success, "creating the cluster failed: {}", run.messages());
    let print_fingerprint =
        "openssl x509 -in /etc/pve/local/pve-ssl.pem -noout -fingerprint -sha256 | cut -d= -f2";
    let pin = ctx.sh(member, print_fingerprint)?.trim().to_owned();
    let join = |password: &str, method: &str| {
        json!({ "cluster_name": CLUSTER, "method": method, "peer": member.address(LINKS[0]), "fingerprint": pin,
            "password": password, "links": links(joiner), "timeout": 90 })
    };
    let password_of_length = |length: usize| -> String { "Aa1+&=%#".chars().cycle().take(length).collect() };
    let passwords = [
        "qu\"o'te`s".to_owned(),
        " spaces  inside ".to_owned(),
        "-leading --dash".to_owned(),
        "Umläute, 漢字 und 🙂".to_owned(),
        password_of_length(128),
        password_of_length(129),
    ];
    for (number, password) in passwords.iter().enumerate() {
        ctx.lab.write(member, "/root/line", &format!("root:{password}"))?;
        ctx.sh(member, "chpasswd </root/line; rm /root/line")?;
        let run = ctx.task(
            &format!("accepted-{number}"),
            joiner,
            "pve_cluster_join",
            &join(password, "api"),
            &["--check"],
        )?;
        ensure!(run.is_success, "password {number} was not accepted: {}", run.messages());
        let mut wrong_password = password.clone();
        wrong_password.push('x');
        let run = ctx.task(
            &format!("wrong-{number}"),
            joiner,
            "pve_cluster_join",
            &join(&wrong_password, "api"),
            &["--check"],
        )?;
        ensure_refused(&run, &["password"])?;
    }
    let password = "-q\"u'o te Ü$x";
    ctx.lab.write(member, "/root/line", &format!("root:{password}"))?;
    ctx.sh(member, "chpasswd </root/line; rm /root/line")?;
    let wrong_fingerprint = ["AB"; 32].join(":");
    let mut wrong_pin_args = join(password, "expect");
    wrong_pin_args["fingerprint"] = json!(wrong_fingerprint);
    let run = ctx.task("wrong-pin", joiner, "pve_cluster_join", &wrong_pin_args, &[])?;
    ensure_refused(&run, &["certificate"])?;
    let run = ctx.task("expect", joiner, "pve_cluster_join", &join(password, "expect"), &["-vvvv"])?;
    ensure!(run.is_success, "the join through a terminal failed: {}", run.messages());
    ctx.await_healthy(&nodes)?;
    for node in &nodes {
        let hits = ctx.sh(*node, "journalctl --no-pager | grep -cF 'te Ü$x'; grep -rlsF 'te Ü$x' /var/log /var/lib/sddc-pve /run/sddc-pve; true")?;
        ensure_eq("occurrences of the password in logs", &"0", &hits.trim())?;
    }
    Ok(())
}

pub(crate) fn read_shadow(ctx: &ScenarioContext<'_>, node: Node) -> Result<String> {
    ctx.sh(node, "stat -c '%a %U %G' /etc/shadow; cat /etc/shadow")
}

fn issue_password(ctx: &ScenarioContext<'_>, node: Node, ttl: u32) -> Result<()> {
    let output: Value = serde_json::from_str(&ctx.sh(node, &issue_command(ttl))?)?;
    ensure!(output["changed"] == true, "no temporary password was set on {node}: {output}");
    Ok(())
}

pub(crate) fn issue_command(ttl: u32) -> String {
    let args = json!({ "cluster_name": CLUSTER, "type": "temporary_password", "node": "pve9", "ttl": ttl,
        "public_key": "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" });
    format!("echo '{args}' | $(ls -t /usr/local/lib/sddc-pve/*/pve | head -1) pve_join_credential -; true")
}

fn links(node: Node) -> Value {
    json!([{ "number": 0, "address": node.address(LINKS[0]) }, { "number": 1, "address": node.address(LINKS[1]) }])
}
