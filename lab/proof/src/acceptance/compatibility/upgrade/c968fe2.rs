//! The use cases of release c968fe2, each with the behaviour that its user relies on. This behaviour was either
//! documented by the release or observed with independent tools.

use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use super::UseCase;
use super::user_home::Home;
use crate::acceptance::context::ensure_eq;
use crate::independent_check::LIST_CLUSTER_FILES;
use crate::lab::{LINKS, Node};

/// The cases in the order they run: those that change little come first, and removals last.
pub const USE_CASES: &[UseCase] = &[
    UseCase {
        name: "custom firewall",
        description: "the administrator can connect through ports that are open to all",
        run: custom_firewall,
    },
    UseCase {
        name: "packages",
        description: "packages can be specified in any form that apt accepts",
        run: packages,
    },
    UseCase {
        name: "group defaults",
        description: "every module in the action group accepts a timeout",
        run: group_defaults,
    },
    UseCase {
        name: "two sites",
        description: "--limit selects one of the clusters in an inventory",
        run: two_sites,
    },
    UseCase { name: "pipeline", description: "module results can be compared as documented", run: pipeline },
    UseCase {
        name: "custom certificate",
        description: "the API may present a certificate with a P-521 key",
        run: custom_certificate,
    },
    UseCase {
        name: "second network",
        description: "a cluster that has only link 1 gets no additional link",
        run: second_network,
    },
    UseCase {
        name: "image",
        description: "the old binary in an image accepts a token from the current release",
        run: image,
    },
    UseCase {
        name: "post-install script",
        description: "a script provides what the checks require",
        run: post_install_script,
    },
    UseCase {
        name: "shared storage",
        description: "a node leaves a cluster that has shared storage",
        run: shared_storage,
    },
    UseCase {
        name: "already removed",
        description: "leftovers from a previously removed node are cleaned up",
        run: already_removed,
    },
];

/// Number of nodes in `hosts.ini`.
const INITIAL_MEMBERS: usize = 2;

const SITE: &str = "sddc.pve.site";
const HOSTS: &str = "hosts.ini";
const ALL_HOSTS: &str = "hosts-with-bridges.ini";

/// One node drops all traffic that is not explicitly allowed, and relies on the collection's iptables chain, which is
/// evaluated first.
fn custom_firewall(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (ctx, node) = (home.ctx, nodes[1]);
    ctx.sh(
        node,
        "iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; \
         iptables -P INPUT DROP",
    )?;
    let outcome = ensure_reachable(home, node).context("before the upgrade").and_then(|()| {
        home.succeed("own-firewall", HOSTS, SITE, &[])?;
        ensure_reachable(home, node)
    });
    ctx.sh(node, "iptables -P INPUT ACCEPT")?;
    outcome
}

/// Verifies that new connections from this host reach the node's sshd and API.
fn ensure_reachable(home: &Home<'_, '_>, node: Node) -> Result<()> {
    home.ctx.lab.verify_root_login(&[node], "with a default-drop firewall")?;
    let api = format!("{}:8006", node.address(LINKS[0])).parse()?;
    TcpStream::connect_timeout(&api, Duration::from_secs(5))
        .map(drop)
        .with_context(|| format!("cannot connect to the API at {api}"))
}

fn packages(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    // The first run of a later release takes over the port rules that c968fe2 created.
    home.succeed("packages-first", HOSTS, "packages.yml", &[])?;
    let run = home.succeed("packages", HOSTS, "packages.yml", &[])?;
    ensure_eq("changes when all packages are installed", &Vec::<String>::new(), &run.changed)
}

fn group_defaults(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    home.succeed("group-defaults", HOSTS, "patient.yml", &[]).map(drop)
}

fn two_sites(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    home.succeed("two-sites", "two-sites.ini", "sddc.pve.audit", &["--limit", "site_a"]).map(drop)
}

fn pipeline(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    home.succeed("pipeline", HOSTS, "gate.yml", &[]).map(drop)
}

/// The emulator cannot serve a certificate with such a key, so a web server takes its place.
fn custom_certificate(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (ctx, node) = (home.ctx, nodes[1]);
    ctx.lab.write(node, "/root/api.py", SERVER)?;
    ctx.sh(node, START_SERVER)?;
    ctx.wait_until(
        node,
        "openssl s_client -connect localhost:8006 </dev/null 2>/dev/null | grep -q secp521r1",
    )?;
    let run = home.succeed("own-certificate", HOSTS, "sddc.pve.check", &[]);
    ctx.sh(node, STOP_SERVER)?;
    run.map(drop)
}

const SERVER: &str = "
import http.server, ssl

class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(401, 'No ticket')

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain('/etc/pve/local/pveproxy-ssl.pem', '/etc/pve/local/pveproxy-ssl.key')
server = http.server.ThreadingHTTPServer(('', 8006), Answer)
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()";
const START_SERVER: &str = "cd /etc/pve/local && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:secp521r1 -nodes -days 365 \
    -subj /CN=$(hostname) -keyout /root/api.key -out /root/api.pem 2>/dev/null \
    && cat /root/api.key >pveproxy-ssl.key && cat /root/api.pem >pveproxy-ssl.pem \
    && mkdir -p /run/systemd/system/pveproxy.service.d && cd /run/systemd/system/pveproxy.service.d \
    && printf '[Service]\\nType=simple\\nExecStartPre=\\nExecStart=\\nExecStart=/usr/bin/python3 /root/api.py\\n' >api.conf \
    && systemctl daemon-reload && systemctl restart pveproxy";
const STOP_SERVER: &str = "rm -r /run/systemd/system/pveproxy.service.d /etc/pve/local/pveproxy-ssl.*; systemctl daemon-reload; \
    systemctl restart pveproxy";

/// A cluster that the release formed with only link 1 must stay that way, regardless of the links that a new cluster
/// would get.
fn second_network(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (inventory, last_node) = ("second-network.ini", nodes[3]);
    home.using_release(|| home.succeed("second-network-before", inventory, SITE, &[]))?;
    home.succeed("second-network", inventory, SITE, &[])?;
    let conf = home.ctx.sh(last_node, "cat /etc/corosync/corosync.conf")?;
    ensure!(
        conf.contains("ring1_addr") && !conf.contains("ring0_addr"),
        "corosync does not use only link 1: {conf}"
    );
    home.ctx.lab.reset(&[last_node])
}

/// Joins a node that was installed from an image containing the release's binary and the systemd unit from its
/// documentation.
pub fn image(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (ctx, joiner) = (home.ctx, nodes[2]);
    let token = home.issue_token(joiner)?;
    let program = home.release_path("plugins/plugin_utils/_bin/x86_64/pve");
    ctx.lab.install(joiner, &program, "/usr/local/bin/pve")?;
    ctx.lab.write(joiner, "/etc/systemd/system/pve-join.service", &home.text("pve-join.service")?)?;
    let hosts_entries: Vec<String> =
        nodes.iter().map(|node| format!("{} {node}", node.address(LINKS[0]))).collect();
    ctx.lab.write(joiner, "/root/names", &hosts_entries.join("\n"))?;
    ctx.sh(joiner, "cat /root/names >>/etc/hosts; chmod 0755 /usr/local/bin/pve")?;
    ctx.sh(joiner, &format!("umask 077; echo '{token}' >/root/join-token; systemctl daemon-reload"))?;
    let started =
        ctx.sh(joiner, "systemctl start pve-join || { journalctl --no-pager -o cat -u pve-join; exit 1; }");
    let joined = started.and_then(|_| ctx.await_healthy(&nodes[..=INITIAL_MEMBERS]));
    ctx.sh(joiner, "systemctl stop pve-join; rm -f /root/join-token /etc/systemd/system/pve-join.service")?;
    joined
}

/// Verifies that the remaining nodes join after the script has created the bridge that the inventory requires.
fn post_install_script(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let run = home.play("post-install-script", ALL_HOSTS, SITE, &[])?;
    if run.is_success {
        home.ctx.sh(nodes[0], "ip link show vmbr1")?;
        return home.ctx.await_healthy(nodes);
    }
    // The later cases need these nodes as members.
    home.succeed("grown", ALL_HOSTS, SITE, &["-e", "{pve_bridges: [vmbr0]}"])?;
    Err(anyhow!("{}", run.messages()))
}

/// Verifies that shared storage does not prevent a node's removal, and that the cluster's storages stay unchanged.
fn shared_storage(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let ctx = home.ctx;
    let before = add_shared_storage(home, nodes[0])?;
    home.succeed("shared-storage", ALL_HOSTS, "sddc.pve.remove", &["-e", "pve_remove=pve4"])?;
    ctx.await_healthy(&nodes[..3])?;
    ensure_eq("storages of the cluster", &before, &ctx.sh(nodes[0], PRINT_STORAGES)?)?;
    ensure_eq("cluster leftovers on the removed node", &String::new(), &ctx.sh(nodes[3], LIST_CLUSTER_FILES)?)
}

const PRINT_STORAGES: &str = "cat /etc/pve/storage.cfg";

/// Adds an NFS storage to the cluster and returns the whole storage configuration.
pub fn add_shared_storage(home: &Home<'_, '_>, member: Node) -> Result<String> {
    let server = LINKS[0].address(30);
    let entry = format!(
        "nfs: backup\\n\\tserver {server}\\n\\texport /srv\\n\\tpath /mnt/pve/backup\\n\\tcontent backup\\n"
    );
    home.ctx.sh(member, &format!("printf '\\n{entry}' >>/etc/pve/storage.cfg"))?;
    home.ctx.sh(member, PRINT_STORAGES)
}

/// Removes the directory of a former node, as left behind by `pvecm delnode`.
fn already_removed(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let node_dir = "/etc/pve/nodes/pve9";
    home.ctx.sh(nodes[0], &format!("mkdir -p {node_dir}/qemu-server && echo x >{node_dir}/pve-ssl.pem"))?;
    let args = ["-e", "pve_remove=pve9"];
    home.succeed("gone-already", HOSTS, "sddc.pve.remove", &args)?;
    ensure_eq(
        "leftovers from pve9",
        &String::new(),
        &home.ctx.sh(nodes[0], &format!("ls -d {node_dir} 2>/dev/null; true"))?,
    )?;
    let second_run = home.succeed("gone-again", HOSTS, "sddc.pve.remove", &args)?;
    ensure_eq("changes in the second run", &Vec::<String>::new(), &second_run.changed)
}
