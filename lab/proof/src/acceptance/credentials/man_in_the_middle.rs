//! Man-in-the-middle scenario: traffic from the joining node to the member is redirected to another lab node, which
//! records it. Every join method that uses a secret must detect this before it sends the secret. The scenario first
//! shows that the listener would have recorded one. It also tests expired tickets and tickets issued for another node.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::acceptance::context::{PASSWORD, ScenarioContext, ensure_refused};
use crate::acceptance::credentials::{issue_token, join_args, links, run_task};
use crate::acceptance::play::Run;
use crate::lab::{LINKS, Node};

const CLUSTER: &str = "sddc-cluster";
/// A TLS server that stands in for the member's API on port 8006. It presents its own certificate and records
/// everything it receives.
const LISTENER_SCRIPT: &str = r#"
import socket, ssl, threading
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/root/middle.pem")
heard = open("/root/heard", "ab", 0)
def serve(plain):
    try:
        plain.settimeout(20)
        with context.wrap_socket(plain, server_side=True) as tls:
            tls.settimeout(2)
            try:
                while data := tls.recv(65536):
                    heard.write(data)
            except TimeoutError:
                tls.sendall(b"HTTP/1.1 401 authentication failure\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
    except OSError:
        pass
listening = socket.create_server(("", 9006))
while True:
    threading.Thread(target=serve, args=(listening.accept()[0],), daemon=True).start()
"#;
const START_LISTENER: &str = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=middle -days 2 -keyout /root/middle.key \
    -out /root/middle.crt 2>/dev/null; cat /root/middle.key /root/middle.crt >/root/middle.pem; : >/root/heard; \
    systemd-run --quiet --unit=middle python3 /root/listener.py; \
    echo 'LogLevel VERBOSE' \
    >/etc/ssh/sshd_config.d/loud.conf; systemctl restart ssh";
const PRINT_FINGERPRINT: &str = "openssl x509 -in FILE -noout -fingerprint -sha256 | cut -d= -f2";

/// The three nodes of the scenario.
struct Setup<'s, 'p> {
    ctx: &'s ScenarioContext<'p>,
    member: Node,
    joiner: Node,
    interceptor: Node,
}

/// Verifies that secrets are sent only to the real member.
pub fn leaks_no_secret(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.fresh(3)?;
    let setup = Setup { ctx, member: nodes[0], joiner: nodes[1], interceptor: nodes[2] };
    let (member, joiner, interceptor) = (setup.member, setup.joiner, setup.interceptor);
    run_task(
        ctx,
        "create",
        member,
        "pve_cluster_create",
        &json!({ "cluster_name": CLUSTER, "links": links(member) }),
    )?;
    ctx.lab.write(interceptor, "/root/listener.py", LISTENER_SCRIPT)?;
    ctx.sh(interceptor, START_LISTENER)?;
    ctx.wait_until(interceptor, "ss -ltn | grep -q :9006")?;
    let pin = |node: Node, file: &str| -> Result<String> {
        Ok(ctx.sh(node, &PRINT_FINGERPRINT.replace("FILE", file))?.trim().to_owned())
    };
    let (member_pin, listener_pin) =
        (pin(member, "/etc/pve/local/pve-ssl.pem")?, pin(interceptor, "/root/middle.crt")?);
    let token = issue_token(ctx, member, "token", json!({ "node": joiner.name() }))?;
    invalid_tickets(&setup, &member_pin)?;
    setup.redirect("-A")?;

    // With the listener's certificate pinned, the password is sent to it. This shows that a leak would be recorded.
    let control_run =
        setup.join_via_api("listener-pinned", "api", &listener_pin, json!({ "password": PASSWORD }))?;
    ensure_refused(&control_run, &["password"])?;
    ensure!(
        setup.recorded()?.contains("Secret123"),
        "the listener did not record the password: {}",
        setup.recorded()?
    );
    ctx.sh(interceptor, ": >/root/heard")?;

    let before = ctx.baseline(&[member, joiner])?;
    for method in ["api", "expect"] {
        let run = setup.join_via_api(
            &format!("middle-{method}"),
            method,
            &member_pin,
            json!({ "password": PASSWORD }),
        )?;
        ensure_refused(&run, &["certificate", &listener_pin])?;
    }
    let token_run = ctx.task("middle-token", joiner, "pve_cluster_join", &join_args(&token, joiner), &[])?;
    ensure_refused(&token_run, &["different host key", "nothing was sent"])?;
    ctx.ensure_unchanged(&before)?;
    for (kind, method) in [("ticket", "ticket"), ("temporary_password", "expect")] {
        let run = setup.join_with_credential(kind, method, &member_pin, joiner)?;
        ensure_refused(&run, &["certificate", &listener_pin])?;
    }
    let recorded = setup.recorded()?;
    ensure!(recorded.is_empty(), "the man in the middle received: {recorded}");

    // The same applies to SSH: an offered key would appear in the journal, as it does below when the host key is not
    // checked.
    let count_offered_keys = format!(
        "journalctl -u ssh -o cat --no-pager | grep -F ' {} ' | grep -c 'publickey\\|authenticating user' || true",
        joiner.address(LINKS[0])
    );
    ensure!(
        ctx.sh(interceptor, &count_offered_keys)?.trim() == "0",
        "a key was offered to the man in the middle"
    );
    let unverified_login = format!(
        "ssh-keygen -q -t ed25519 -N '' -f /root/careless; ssh -i /root/careless -o BatchMode=yes \
         -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null root@{} true || true",
        member.address(LINKS[0])
    );
    ctx.sh(joiner, &unverified_login)?;
    ensure!(
        ctx.sh(interceptor, &count_offered_keys)?.trim() != "0",
        "the journal does not record offered keys, so the previous check proves nothing"
    );

    // Without the redirection the same token is accepted.
    setup.redirect("-D")?;
    run_task(ctx, "alone", joiner, "pve_cluster_join", &join_args(&token, joiner))?;
    ctx.await_healthy(&nodes[..2])
}

/// Verifies that an expired ticket is rejected, and that an encrypted ticket works only on the node it was encrypted
/// for.
fn invalid_tickets(setup: &Setup<'_, '_>, pin: &str) -> Result<()> {
    let create_ticket = |age: u32| -> Result<String> {
        let command = format!(
            "plain=$(printf 'PVE:root@pam:%08X' $(($(date +%s) - {age}))); printf '%s::' \"$plain\"; \
             printf %s \"$plain\" | openssl dgst -sha256 -sign /etc/pve/priv/authkey.key | base64 -w0"
        );
        setup.ctx.sh(setup.member, &command)
    };
    let check = |label: &str, ticket: &str| -> Result<Run> {
        let args = setup.args("api", pin, json!({ "password": ticket }));
        setup.ctx.task(label, setup.joiner, "pve_cluster_join", &args, &["--check"])
    };
    let fresh = check("fresh-ticket", &create_ticket(60)?)?;
    ensure!(fresh.is_success, "a one-minute-old ticket was not accepted: {}", fresh.messages());
    ensure_refused(&check("old-ticket", &create_ticket(7300)?)?, &["password"])?;
    let other_node_run = setup.join_with_credential("ticket", "ticket", pin, setup.interceptor)?;
    ensure_refused(&other_node_run, &["credential", "issue another ticket"])
}

impl Setup<'_, '_> {
    /// Adds (`-A`) or deletes (`-D`) the rules that redirect the joining node's API and SSH traffic from the member to
    /// the listener.
    fn redirect(&self, flag: &str) -> Result<()> {
        let (from, to) = (self.member.address(LINKS[0]), self.interceptor.address(LINKS[0]));
        for (port, target_port) in [(8006, 9006), (22, 22)] {
            let rule = format!(
                "iptables -t nat {flag} OUTPUT -p tcp -d {from} --dport {port} -j DNAT --to-destination {to}:{target_port}"
            );
            self.ctx.sh(self.joiner, &rule)?;
        }
        Ok(())
    }

    fn recorded(&self) -> Result<String> {
        self.ctx.sh(self.interceptor, "cat /root/heard")
    }

    fn args(&self, method: &str, pin: &str, extra_args: Value) -> Value {
        let mut args = json!({ "cluster_name": CLUSTER, "method": method, "peer": self.member.address(LINKS[0]),
            "fingerprint": pin, "links": links(self.joiner), "timeout": 60 });
        if let (Some(args), Value::Object(extra_args)) = (args.as_object_mut(), extra_args) {
            args.extend(extra_args);
        }
        args
    }

    fn join_via_api(&self, label: &str, method: &str, pin: &str, extra_args: Value) -> Result<Run> {
        self.ctx.task(label, self.joiner, "pve_cluster_join", &self.args(method, pin, extra_args), &[])
    }

    /// Joins `node` with a credential that the member encrypted for the scenario's joining node. A temporary password
    /// is revoked afterwards.
    fn join_with_credential(&self, kind: &str, method: &str, pin: &str, node: Node) -> Result<Run> {
        let mut args = self.args(method, pin, json!({ "credential": "{{ issued.credential }}" }));
        args["links"] = links(node);
        let (joiner, member) = (self.joiner.name(), self.member.name());
        let mut tasks = vec![
            json!({ "name": "request", "sddc.pve.pve_cluster_join": { "cluster_name": CLUSTER, "state": "requested" },
                "register": "request" }),
            json!({ "name": "issue", "sddc.pve.pve_join_credential": { "cluster_name": CLUSTER, "type": kind,
                "node": joiner, "public_key": "{{ request.join_request.public_key }}" },
                "delegate_to": member, "register": "issued" }),
        ];
        let join_task =
            json!({ "name": "join", "sddc.pve.pve_cluster_join": args, "delegate_to": node.name() });
        let revoke = json!([{ "name": "end", "sddc.pve.pve_join_credential": { "cluster_name": CLUSTER, "type": kind,
            "state": "absent" }, "delegate_to": member }]);
        tasks.push(match kind {
            "temporary_password" => json!({ "block": [join_task], "always": revoke }),
            _ => join_task,
        });
        let play = json!([{ "hosts": joiner, "gather_facts": false, "tasks": tasks }]);
        self.ctx.tasks(&format!("{kind}-{node}"), play, &[])
    }
}
