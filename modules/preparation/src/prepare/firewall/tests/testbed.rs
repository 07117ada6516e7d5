//! A testbed of three network namespaces with the real iptables: the node under test, another node and an outside host
//! ("stranger"). Access is verified by sending packets. Two components are simulated: systemd, by running the unit's
//! commands, and pve-firewall, by translating cluster.fw into the rules that pve-firewall 6.0 generates.
#![expect(clippy::disallowed_methods, reason = "this file implements the host abstraction for tests")]

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use host::{Cmd, FileMode, Host, Node, Output, RealHost, RunError};
use tools::pve_firewall;

use super::super::UNIT_FILE;

/// The script that creates the namespaces. /run holds the lock shared by the legacy iptables programs, which
/// pve-firewall.service selects. Like the nft variants, they are a single binary with several names.
const SETUP_SCRIPT: &str = "\
mount --make-rprivate / && mount -t tmpfs tmpfs /run && iptables -w -S >/dev/null || exit
if [ $IPTABLES = legacy ]; then
  mount --bind $(readlink -f $(which iptables-legacy)) $(readlink -f $(which iptables)) && iptables -w -S >/dev/null || exit
fi
for name in node member stranger; do
  ip netns add $name
  ip -n $name link set lo up
done
join() {
  ip -n node link add $1 type veth peer name eth0 netns $1
  ip -n node address add $2 dev $1
  ip -n node -6 address add $3 dev $1 nodad
  ip -n $1 address add $4 dev eth0
  ip -n $1 -6 address add $5 dev eth0 nodad
  ip -n node link set $1 up
  ip -n $1 link set eth0 up
}
join member 10.88.0.11/24 fd00::11/64 10.88.0.12/24 fd00::12/64
join stranger 203.0.113.1/24 2001:db8::1/64 203.0.113.9/24 2001:db8::9/64
# Refusals must not depend on how quickly the probes follow each other.
ip netns exec node sh -c 'echo 0 >/proc/sys/net/ipv4/icmp_ratelimit; echo 0 >/proc/sys/net/ipv6/icmp/ratelimit'
# The kernel activates a link some time after it is set up, and drops packets until then.
for end in 'node member' 'node stranger' 'member eth0' 'stranger eth0'; do
  set -- $end
  timeout 120 sh -c \"until ip -n $1 link show $2 | grep -q 'state UP'; do sleep 0.01; done\" || exit
done
echo ready
exec cat
";

/// A script that simulates how pve-firewall compiles cluster.fw.
const PVE_FIREWALL: &str = include_str!("pve-firewall.sh");

/// A Perl script that prints each port that responds, even if only with a rejection. Its arguments are the address,
/// followed by protocol/port pairs.
///
/// The kernel generates the responses, and the wait starts only after all packets are sent. The result therefore does
/// not depend on how long the script waits for a CPU.
const PORT_CHECK_SCRIPT: &str = r#"
use Socket qw(:all);
use Fcntl;
my $address = shift;
my @probes = map {
    my ($protocol, $port) = split "/";
    my $type = $protocol eq "tcp" ? SOCK_STREAM : SOCK_DGRAM;
    my ($error, $peer) = getaddrinfo($address, $port, {flags => AI_NUMERICHOST, socktype => $type});
    die $error if $error;
    socket(my $socket, $peer->{family}, $type, 0) or die $!;
    fcntl($socket, F_SETFL, O_NONBLOCK) or die $!;
    connect($socket, $peer->{addr});
    send($socket, "\n", 0) if $type == SOCK_DGRAM;
    [$_, $socket, $type];
} @ARGV;
select(undef, undef, undef, 0.2);
for (@probes) {
    my ($port, $socket, $type) = @$_;
    vec(my $set, fileno($socket), 1) = 1;
    my $is_answered = $type == SOCK_STREAM ? select(undef, $set, undef, 0) : select($set, undef, undef, 0);
    print "$port\n" if $is_answered > 0;
}
"#;

/// The namespaces, which are removed when this value is dropped.
pub struct Testbed {
    child: Child,
    root: tempfile::TempDir,
}

struct NamespaceHost {
    real: RealHost,
    pid: u32,
    root: std::path::PathBuf,
}

impl Testbed {
    /// Creates a testbed with the legacy iptables that real nodes use. Returns `None` if this host does not allow
    /// creating one.
    pub fn new() -> Option<Self> {
        Self::with("legacy")
    }

    /// Creates a testbed with the given iptables variant, `legacy` or `nft`.
    pub fn with(iptables: &str) -> Option<Self> {
        let mut child = Command::new("unshare")
            .args(["--mount", "--net", "sh", "-c", SETUP_SCRIPT])
            .env("IPTABLES", iptables)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .ok()?;
        let mut text = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut text).unwrap();
        if text != "ready\n" {
            eprintln!("skipped: cannot create a network namespace with iptables on this host");
            child.wait().unwrap();
            return None;
        }
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("etc/systemd/system")).unwrap();
        std::fs::create_dir_all(root.path().join("etc/pve")).unwrap();
        // This file makes pmxcfs appear to be mounted.
        std::fs::write(root.path().join("etc/pve/.members"), "{}").unwrap();
        Some(Self { child, root })
    }

    fn host(&self) -> NamespaceHost {
        NamespaceHost {
            real: RealHost::with_root(self.root.path()),
            pid: self.child.id(),
            root: self.root.path().to_owned(),
        }
    }

    pub fn node(&self) -> Node {
        Node::new(self.host())
    }

    /// Runs a script on the node.
    pub fn run(&self, script: &str) -> String {
        self.host().shell("node", script, "")
    }

    pub fn write(&self, path: &str, text: &str) {
        let node = self.node();
        node.create_public_dir(path.rsplit_once('/').unwrap().0).unwrap();
        node.write(path, text.as_bytes(), FileMode::Public).unwrap();
    }

    /// Simulates a controller that is connected over SSH from the outside host's address.
    pub fn connect_from_outside(&self) {
        self.write("/proc/self/status", "PPid:\t7\n");
        self.write("/proc/7/status", "PPid:\t0\n");
        self.write("/proc/7/environ", "SSH_CONNECTION=203.0.113.9 50000 203.0.113.1 22\0");
    }

    /// Installs a unit and starts it, as systemd does.
    pub fn start(&self, unit: &str) {
        self.write(UNIT_FILE, unit);
        self.host().run_unit_commands("ExecStart");
    }

    /// Loads the rules from cluster.fw, as pve-firewall does every ten seconds.
    pub fn run_pve_firewall(&self) {
        self.host().run_pve_firewall();
    }

    /// Returns the ports that can be reached from the given namespace.
    pub fn reachable_from(&self, namespace: &str, address: &str, ports: &[&str]) -> Vec<String> {
        let line = format!("perl - {address} {}", ports.join(" "));
        self.host().shell(namespace, &line, PORT_CHECK_SCRIPT).lines().map(str::to_owned).collect()
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}

impl NamespaceHost {
    fn enter(&self, namespace: &str, program: &str, args: &[String]) -> Cmd {
        let nsenter_args = [
            "--target",
            &self.pid.to_string(),
            "--mount",
            "--net",
            "ip",
            "netns",
            "exec",
            namespace,
            program,
        ];
        let args = nsenter_args.into_iter().chain(args.iter().map(String::as_str));
        Cmd::new("nsenter", args, Duration::from_secs(120))
    }

    fn shell(&self, namespace: &str, script: &str, stdin: &str) -> String {
        let cmd = self
            .enter(namespace, "bash", &["-c".to_owned(), script.to_owned()])
            .stdin(stdin.to_owned().into());
        let output = self.real.run(&cmd).unwrap();
        assert!(output.is_success(), "{script}: {}", output.tail());
        output.stdout
    }

    /// Runs the unit's commands for a key such as `ExecStart`, with the unit's standard input.
    fn run_unit_commands(&self, key: &str) {
        let unit = std::fs::read_to_string(self.root.join(&UNIT_FILE[1..])).unwrap();
        let values = |key: &str| {
            let key = format!("{key}=");
            unit.lines()
                .filter_map(move |line| line.strip_prefix(&key).map(str::to_owned))
                .collect::<Vec<_>>()
        };
        let input: String = values("StandardInputText").iter().map(|line| format!("{line}\n")).collect();
        for command in values(key) {
            self.shell("node", &command.replace("$$", "$"), &input);
        }
    }

    fn systemctl(&self, args: &[&str]) {
        let link = self.root.join("etc/systemd/system/multi-user.target.wants/sddc-pve-firewall.service");
        match args[0] {
            "daemon-reload" => {}
            "enable" => {
                std::fs::create_dir_all(link.parent().unwrap()).unwrap();
                if !link.exists() {
                    std::os::unix::fs::symlink(self.root.join(&UNIT_FILE[1..]), link).unwrap();
                }
            }
            "disable" => {
                self.run_unit_commands("ExecStop");
                let _ = std::fs::remove_file(link);
            }
            "reload-or-restart" => self.run_unit_commands("ExecReload"),
            verb => panic!("unexpected systemctl subcommand: {verb}"),
        }
    }

    fn run_pve_firewall(&self) {
        let file = self.root.join(&pve_firewall::PATH[1..]);
        for (program, management, member) in
            [("iptables", "10.88.0.0/24", "10.88.0.12"), ("ip6tables", "fd00::/64", "fd00::12")]
        {
            let args = format!("set -- {program} {} '-s {management}' {member}\n", file.display());
            self.shell("node", &(args + PVE_FIREWALL), "");
        }
    }
}

impl Host for NamespaceHost {
    fn files(&self) -> &dyn host::FileSystem {
        self.real.files()
    }

    fn run(&self, cmd: &Cmd) -> Result<Output, RunError> {
        if cmd.program == "systemctl" {
            self.systemctl(&cmd.args.iter().map(String::as_str).collect::<Vec<_>>());
            return Ok(Output { code: Some(0), ..Output::default() });
        }
        self.real.run(&self.enter("node", &cmd.program, &cmd.args).stdin(cmd.input().to_owned().into()))
    }

    fn connect(&self, address: SocketAddr, timeout: Duration) -> std::io::Result<Duration> {
        self.real.connect(address, timeout)
    }

    fn now(&self) -> SystemTime {
        self.real.now()
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    /// The code under test only sleeps while waiting for pve-firewall, so run pve-firewall instead.
    fn sleep(&self, _: Duration) {
        self.run_pve_firewall();
    }
}
