//! What users of c968fe2 wrote, and what each of them counts on: what the release said or did, as other tools than ours show it.

use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use super::User;
use super::home::Home;
use crate::acceptance::operator::issued;
use crate::acceptance::scene::same;
use crate::lab::{LINKS, Node};
use crate::second_opinion::OF_A_CLUSTER;

/// What changes little comes first, removals last.
pub const USERS: &[User] = &[
    User {
        name: "own firewall",
        what: "ports that are open to all let the administrator in",
        play: own_firewall,
    },
    User { name: "packages", what: "packages are named as apt takes them", play: packages },
    User { name: "group defaults", what: "every module of the group takes a timeout", play: group_defaults },
    User { name: "two sites", what: "--limit chooses one of the clusters in an inventory", play: two_sites },
    User { name: "pipeline", what: "the modules' answers are compared as documented", play: pipeline },
    User {
        name: "own certificate",
        what: "the API may show a certificate with a P-521 key",
        play: own_certificate,
    },
    User {
        name: "second network",
        what: "a cluster with link 1 alone continues without another",
        play: second_network,
    },
    User { name: "image", what: "the program in an image takes the token of today", play: image },
    User {
        name: "post-install script",
        what: "a script supplies what the checks want",
        play: post_install_script,
    },
    User { name: "shared storage", what: "a node leaves a cluster that has one", play: shared_storage },
    User {
        name: "gone already",
        what: "what a node left behind is removed when it is gone",
        play: gone_already,
    },
];

/// Nodes of `hosts.ini`, and of `hosts-with-bridges.ini`.
const FEW: usize = 2;

const SITE: &str = "sddc.pve.site";
const HOSTS: &str = "hosts.ini";
const GROWN: &str = "hosts-with-bridges.ini";

/// One of the nodes drops what nobody allows, and counts on the chain that comes first.
fn own_firewall(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (scene, node) = (home.scene, nodes[1]);
    scene.sh(
        node,
        "iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; \
         iptables -P INPUT DROP",
    )?;
    let kept = gets_in(home, node).context("before the upgrade").and_then(|()| {
        home.succeed("own-firewall", HOSTS, SITE, &[])?;
        gets_in(home, node)
    });
    scene.sh(node, "iptables -P INPUT ACCEPT")?;
    kept
}

/// By new connections from here, over ssh and to the API.
fn gets_in(home: &Home<'_, '_>, node: Node) -> Result<()> {
    home.scene.lab.verify_root_login(&[node], "with a firewall that drops")?;
    let api = format!("{}:8006", node.address(LINKS[0])).parse()?;
    TcpStream::connect_timeout(&api, Duration::from_secs(5))
        .map(drop)
        .with_context(|| format!("the API at {api}"))
}

fn packages(home: &Home<'_, '_>, _: &[Node]) -> Result<()> {
    // The first run of a later release takes over the ports of this one.
    home.succeed("packages-first", HOSTS, "packages.yml", &[])?;
    let run = home.succeed("packages", HOSTS, "packages.yml", &[])?;
    same("changes where all packages are there", &Vec::<String>::new(), &run.changed)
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

/// The emulator can't serve such a key, so a web server answers in its place.
fn own_certificate(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (scene, node) = (home.scene, nodes[1]);
    scene.lab.write(node, "/root/api.py", SERVER)?;
    scene.sh(node, SERVE)?;
    scene
        .until(node, "openssl s_client -connect localhost:8006 </dev/null 2>/dev/null | grep -q secp521r1")?;
    let run = home.succeed("own-certificate", HOSTS, "sddc.pve.check", &[]);
    scene.sh(node, SERVE_NO_MORE)?;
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
const SERVE: &str = "cd /etc/pve/local && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:secp521r1 -nodes -days 365 \
    -subj /CN=$(hostname) -keyout /root/api.key -out /root/api.pem 2>/dev/null \
    && cat /root/api.key >pveproxy-ssl.key && cat /root/api.pem >pveproxy-ssl.pem \
    && mkdir -p /run/systemd/system/pveproxy.service.d && cd /run/systemd/system/pveproxy.service.d \
    && printf '[Service]\\nType=simple\\nExecStartPre=\\nExecStart=\\nExecStart=/usr/bin/python3 /root/api.py\\n' >api.conf \
    && systemctl daemon-reload && systemctl restart pveproxy";
const SERVE_NO_MORE: &str = "rm -r /run/systemd/system/pveproxy.service.d /etc/pve/local/pveproxy-ssl.*; systemctl daemon-reload; \
    systemctl restart pveproxy";

/// Whose cluster the release has formed so: it stays as it is, whatever a new one would get.
fn second_network(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (inventory, last) = ("second-network.ini", nodes[3]);
    home.by_release(|| home.succeed("second-network-before", inventory, SITE, &[]))?;
    home.succeed("second-network", inventory, SITE, &[])?;
    let conf = home.scene.sh(last, "cat /etc/corosync/corosync.conf")?;
    ensure!(conf.contains("ring1_addr") && !conf.contains("ring0_addr"), "corosync uses other links: {conf}");
    home.scene.lab.reset(&[last])
}

/// A node is installed from an image with the release's program and the unit of its documentation.
pub fn image(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let (scene, newcomer) = (home.scene, nodes[2]);
    let args = ["-e", "pve_token=issue", "-e", "pve_token_node=pve3"];
    let run = home.succeed("token", HOSTS, "sddc.pve.token", &args)?;
    let id = issued(&run)?;
    let token = run.output.split('"').find(|text| text.starts_with(&format!("proxmox.{id}.")));
    let token = token.with_context(|| format!("no line is the token {id}"))?;
    let program = home.released("plugins/plugin_utils/_bin/x86_64/pve");
    scene.lab.install(newcomer, &program, "/usr/local/bin/pve")?;
    scene.lab.write(newcomer, "/etc/systemd/system/pve-join.service", &home.text("pve-join.service")?)?;
    let names: Vec<String> = nodes.iter().map(|node| format!("{} {node}", node.address(LINKS[0]))).collect();
    scene.lab.write(newcomer, "/root/names", &names.join("\n"))?;
    scene.sh(newcomer, "cat /root/names >>/etc/hosts; chmod 0755 /usr/local/bin/pve")?;
    scene.sh(newcomer, &format!("umask 077; echo '{token}' >/root/join-token; systemctl daemon-reload"))?;
    let begun = scene
        .sh(newcomer, "systemctl start pve-join || { journalctl --no-pager -o cat -u pve-join; exit 1; }");
    let joined = begun.and_then(|_| scene.healthy(&nodes[..=FEW]));
    scene.sh(
        newcomer,
        "systemctl stop pve-join; rm -f /root/join-token /etc/systemd/system/pve-join.service",
    )?;
    joined
}

/// The nodes that are missing join, once the script has made the bridge that the inventory asks for.
fn post_install_script(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let run = home.play("post-install-script", GROWN, SITE, &[])?;
    if run.is_success {
        home.scene.sh(nodes[0], "ip link show vmbr1")?;
        return home.scene.healthy(nodes);
    }
    // Who comes after this one needs the nodes.
    home.succeed("grown", GROWN, SITE, &["-e", "{pve_bridges: [vmbr0]}"])?;
    Err(anyhow!("{}", run.messages()))
}

/// The cluster's storages stay as they are, and are no reason to keep a node.
fn shared_storage(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let scene = home.scene;
    let before = add_shared_storage(home, nodes[0])?;
    home.succeed("shared-storage", GROWN, "sddc.pve.remove", &["-e", "pve_remove=pve4"])?;
    scene.healthy(&nodes[..3])?;
    same("storages of the cluster", &before, &scene.sh(nodes[0], STORAGES)?)?;
    same("what the node that left has of a cluster", &String::new(), &scene.sh(nodes[3], OF_A_CLUSTER)?)
}

const STORAGES: &str = "cat /etc/pve/storage.cfg";

/// Returns all storages of the cluster.
pub fn add_shared_storage(home: &Home<'_, '_>, member: Node) -> Result<String> {
    let server = LINKS[0].address(30);
    let entry = format!(
        "nfs: backup\\n\\tserver {server}\\n\\texport /srv\\n\\tpath /mnt/pve/backup\\n\\tcontent backup\\n"
    );
    home.scene.sh(member, &format!("printf '\\n{entry}' >>/etc/pve/storage.cfg"))?;
    home.scene.sh(member, STORAGES)
}

/// As `pvecm delnode` leaves it.
fn gone_already(home: &Home<'_, '_>, nodes: &[Node]) -> Result<()> {
    let left = "/etc/pve/nodes/pve9";
    home.scene.sh(nodes[0], &format!("mkdir -p {left}/qemu-server && echo x >{left}/pve-ssl.pem"))?;
    let args = ["-e", "pve_remove=pve9"];
    home.succeed("gone-already", HOSTS, "sddc.pve.remove", &args)?;
    same(
        "what is left of pve9",
        &String::new(),
        &home.scene.sh(nodes[0], &format!("ls -d {left} 2>/dev/null; true"))?,
    )?;
    let again = home.succeed("gone-again", HOSTS, "sddc.pve.remove", &args)?;
    same("changes of the second run", &Vec::<String>::new(), &again.changed)
}
