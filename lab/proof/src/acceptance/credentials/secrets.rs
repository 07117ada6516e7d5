//! Verifies that no secret is left where it could be read: the output at -vvvv, journals, processes, files on disk and
//! in memory, and the memory of pmxcfs. Secrets that a join method generates itself are captured as they pass through a
//! tool. To show that the search works, it must also find a canary that was planted in each of these places.

use std::collections::BTreeSet;

use anyhow::{Context, Result, anyhow, ensure};

use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_eq};
use crate::acceptance::credentials::passwords::read_shadow;
use crate::acceptance::play::Run;
use crate::lab::Node;

/// Records the command line and environment of every process until its flag file is removed, then signals that it has
/// finished.
const WATCH_SCRIPT: &str = "\
while [ -e /run/ps-watch ]; do
  grep -ahz '' /proc/[0-9]*/cmdline /proc/[0-9]*/environ | tr '\\0' '\\n'
  sleep 0.1
done >/root/ps-watch.log 2>/dev/null
touch /run/ps-watch.over
";
const START_WATCHER: &str =
    "touch /run/begun /run/ps-watch; setsid sh /root/ps-watch.sh </dev/null >/dev/null 2>&1 &";
/// Prints the files, keys, units and processes that credentials have left on a node.
const LEFTOVERS_SCRIPT: &str = include_str!("../../../credential-leftovers.sh");
/// A harmless marker. The script below plants it in the places that are searched.
const CANARY: &str = "canary-7f3a9c";
const PLANT_CANARY: &str = "\
echo canary-7f3a9c >/tmp/canary; echo canary-7f3a9c >/run/canary; echo canary-7f3a9c >/var/tmp/canary
logger canary-7f3a9c; CANARY=canary-7f3a9c setsid sh -c 'while [ -e /run/ps-watch ]; do sleep 1; done' </dev/null >/dev/null 2>&1 &";
/// Lists the regular files that changed since the run started: on disk, in memory and in pmxcfs.
const LIST_CHANGED_FILES: &str = "find / /run /tmp /dev/shm /etc/pve -xdev \\( -path /proc -o -path /sys -o -name ps-watch.log \
                     -o -path /root/taps \\) -prune -o -type f -newer /run/begun -print0 2>/dev/null";
/// Installs wrappers ahead of the system's tools that record the credentials passing through them: the temporary
/// password as it is hashed, the ticket as it is created, and the key of a token or an SSH join as it is passed to
/// `ssh`.
const INSTALL_WRAPPERS: &str = r#"
mkdir -m 0700 /root/taps; cd /usr/local/sbin
cat >openssl <<'END'
#!/bin/sh
if [ "$1" = passwd ]; then tee -a /root/taps/password | /usr/bin/openssl "$@"; else exec /usr/bin/openssl "$@"; fi
END
cat >perl <<'END'
#!/bin/sh
case "$*" in
*assemble_ticket*) /usr/bin/perl "$@" | tee -a /root/taps/ticket; echo >>/root/taps/ticket ;;
*) exec /usr/bin/perl "$@" ;;
esac
END
cat >ssh <<'END'
#!/bin/sh
for word; do case "$word" in IdentityFile=/run/*) cat "${word#IdentityFile=}" >/root/taps/key ;; esac; done
exec /usr/bin/ssh "$@"
END
chmod 0755 openssl perl ssh"#;
/// Prints the seed of a token's key in the form that the token contains (OpenSSH, PROTOCOL.key), after verifying that
/// the seed produces that key.
const PRINT_SEED: &str = r#"
cd /root/taps; umask 077; chmod 0600 key
grep -v -- ----- key | base64 -d | dd bs=1 skip=161 count=32 2>/dev/null >seed
(printf '302e020100300506032b657004220420' | perl -pe 's/(..)/chr hex $1/ge'; cat seed) | openssl pkey -inform DER -out made
[ "$(ssh-keygen -y -f made)" = "$(ssh-keygen -y -f key | cut -d' ' -f1-2)" ] && base64 -w0 seed | tr '+/' '-_' | tr -d ="#;
/// Searches the memory of pmxcfs for a string.
const SEARCH_MEMORY: &str = r#"
import subprocess, sys
word = sys.argv[1].encode()
for pid in subprocess.run(["pgrep", "--oldest", "-x", "pmxcfs"], capture_output=True, text=True).stdout.split():
    read = 0
    with open(f"/proc/{pid}/maps") as maps, open(f"/proc/{pid}/mem", "rb", 0) as memory:
        for line in maps:
            area, rights = line.split()[:2]
            first, last = (int(end, 16) for end in area.split("-"))
            if "rw" not in rights or "[v" in line:
                continue
            memory.seek(first)
            content = memory.read(last - first)
            read += len(content)
            if word in content:
                print("found")
    print("read", read > 65536)
"#;

/// Tests the join methods that have no scenario of their own. The scenarios `ticket`, `token`, `auto` and `ssh` run the
/// same search.
pub fn never_leak(ctx: &ScenarioContext<'_>) -> Result<()> {
    for method in ["brokered", "api", "expect"] {
        let nodes = ctx.fresh(3)?;
        if method == "api" {
            let (before, variables) =
                (ctx.baseline(&nodes)?, format!("pve_join_method=api pve_join_password={PASSWORD}"));
            ctx.site("check", &["--check", "--diff", "-e", &variables])?;
            ctx.ensure_unchanged(&before)?;
        }
        join_and_search(ctx, &nodes, method).with_context(|| format!("method {method}"))?;
    }
    Ok(())
}

/// Runs site.yml at -vvvv to join the last two of three nodes with this method. Then searches everywhere for the root
/// password, the cluster's authkey and the method's own secrets, and for any leftovers of a credential.
pub(crate) fn join_and_search(ctx: &ScenarioContext<'_>, nodes: &[Node], method: &str) -> Result<Run> {
    let shadows = || nodes.iter().map(|node| read_shadow(ctx, *node)).collect::<Result<Vec<_>>>();
    let before = shadows()?;
    let secrets_file = ctx.dir().join("secrets.yml");
    std::fs::write(&secrets_file, format!("pve_join_password: \"{PASSWORD}\"\n"))?;
    for node in nodes {
        ctx.sh(*node, INSTALL_WRAPPERS)?;
        ctx.lab.write(*node, "/root/ps-watch.sh", WATCH_SCRIPT)?;
        ctx.sh(*node, START_WATCHER)?;
    }
    for node in nodes {
        ctx.sh(*node, PLANT_CANARY)?;
    }
    let run = ctx
        .play("site.yml", &format!("vvvv-{method}"))
        .args(["-vvvv", "--diff", "-e", &format!("pve_join_method={method}"), "-e"])
        .args([format!("@{}", secrets_file.display())])
        .run()?;
    for node in nodes {
        ctx.sh(*node, "rm /run/ps-watch")?;
        ctx.wait_until(*node, "test -e /run/ps-watch.over")?;
    }
    ensure!(run.is_success, "the join failed: {}", run.messages());
    ctx.await_healthy(nodes)?;

    let key = ctx.sh(nodes[0], "base64 -w0 /etc/corosync/authkey")?;
    let key = key.get(..60).ok_or_else(|| anyhow!("the authkey is missing or too short"))?;
    let mut secrets = vec![PASSWORD.to_owned(), key.to_owned()];
    secrets.extend(captured_secrets(ctx, nodes, method)?);
    for secret in &secrets {
        ensure!(!run.output.contains(secret), "the output at -vvvv contains a secret");
    }
    for node in nodes {
        let expected_locations =
            ["/run/canary", "/tmp/canary", "/var/tmp/canary", "a process", "the journal"];
        let expected_locations: BTreeSet<String> = expected_locations.map(str::to_owned).into();
        ensure_eq(
            "places where the canary was found",
            &expected_locations,
            &find_occurrences(ctx, *node, CANARY)?,
        )?;
        let node_canary = format!("{CANARY}-{node}");
        ctx.sh(*node, &format!("echo {node_canary} >/etc/pve/nodes/{node}/canary"))?;
        ensure!(
            is_in_memory(ctx, *node, &node_canary)?,
            "a canary written to /etc/pve on {node} was not found in the memory of pmxcfs"
        );
        ctx.sh(*node, &format!("rm /etc/pve/nodes/{node}/canary"))?;
        for secret in &secrets {
            let locations = find_occurrences(ctx, *node, secret)?;
            ensure!(locations.is_empty(), "a secret is readable on {node}: {locations:?}");
            ensure!(!is_in_memory(ctx, *node, secret)?, "a secret is in the memory of pmxcfs on {node}");
        }
        let exposed = ctx.sh(
            *node,
            "find /var/lib/sddc-pve /run/sddc-pve /var/log/pve-cluster-audit.jsonl -perm /077 -type f; true",
        )?;
        ensure!(exposed.is_empty(), "other users can read {exposed} on {node}");
        let audit = ctx.sh(*node, "cat /var/log/pve-cluster-audit.jsonl")?;
        ensure!(!audit.is_empty(), "the audit log of {node} is empty");
        // A temporary password is entered through a terminal, so the join is logged as `expect`.
        let join_entry =
            format!(r#""operation":"join","method":"{}""#, if method == "auto" { "expect" } else { method });
        let joins = audit
            .lines()
            .filter(|line| line.contains(&join_entry) && line.contains(r#""result":"succeeded""#));
        ensure_eq(
            &format!("joins of {node} with this method"),
            &usize::from(*node != nodes[0]),
            &joins.count(),
        )?;
        ctx.sh(*node, "cd /usr/local/sbin && rm -r openssl perl ssh /root/taps")?;
        ctx.lab.write(*node, "/root/left.sh", LEFTOVERS_SCRIPT)?;
        ensure_eq(&format!("leftovers on {node}"), &String::new(), &ctx.sh(*node, "bash /root/left.sh")?)?;
    }
    ensure!(shadows()? == before, "/etc/shadow has changed");
    ctx.lab.verify_root_login(nodes, "after site.yml")?;
    Ok(run)
}

/// Returns the method's secrets that the wrappers captured: one for each of the two joins.
fn captured_secrets(ctx: &ScenarioContext<'_>, nodes: &[Node], method: &str) -> Result<Vec<String>> {
    let read_captured = |node: Node, name: &str| -> Result<Vec<String>> {
        let text = ctx.sh(node, &format!("cat /root/taps/{name} 2>/dev/null || true"))?;
        Ok(text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect())
    };
    let captured = match method {
        "auto" => read_captured(nodes[0], "password")?,
        // Everything in a ticket except its signature can be guessed.
        "ticket" => read_captured(nodes[0], "ticket")?
            .iter()
            .filter_map(|ticket| Some(ticket.split_once("::")?.1.get(..60)?.to_owned()))
            .collect(),
        "token" | "ssh" => nodes[1..].iter().map(|node| ctx.sh(*node, PRINT_SEED)).collect::<Result<_>>()?,
        _ => return Ok(Vec::new()),
    };
    ensure_eq("number of captured secrets", &2, &captured.len())?;
    ensure!(captured.iter().all(|secret| secret.len() >= 24), "a captured secret is too short");
    Ok(captured)
}

/// Returns whether a string is in the memory of a node's pmxcfs.
fn is_in_memory(ctx: &ScenarioContext<'_>, node: Node, needle: &str) -> Result<bool> {
    let output = ctx.lab.exec_checked(node, &["python3", "-c", SEARCH_MEMORY, needle])?;
    ensure!(output.contains("read True"), "cannot read the memory of pmxcfs on {node}: {output}");
    Ok(output.contains("found"))
}

/// Returns the places on a node that contain a string.
fn find_occurrences(ctx: &ScenarioContext<'_>, node: Node, needle: &str) -> Result<BTreeSet<String>> {
    let hits = ctx.sh(node, &format!("{LIST_CHANGED_FILES} | xargs -0 -r grep -lF -- '{needle}' || true"))?;
    // Skip the journal's own files, because the journal is searched with journalctl below.
    let files = hits.lines().filter(|path| !path.contains("/log/journal/"));
    let mut locations: BTreeSet<String> = files.map(str::to_owned).collect();
    let hits = ctx.sh(node, &format!("grep -cF -- '{needle}' /root/ps-watch.log || true"))?;
    if hits.trim() != "0" {
        locations.insert("a process".to_owned());
    }
    if !ctx.sh(node, &format!("journalctl --no-pager | grep -F -- '{needle}' | head -3"))?.is_empty() {
        locations.insert("the journal".to_owned());
    }
    Ok(locations)
}
