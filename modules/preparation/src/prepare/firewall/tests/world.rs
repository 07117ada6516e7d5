//! A node, another node and a stranger as network namespaces of this machine, with the real iptables: what is let in is
//! seen by packets. systemd and pve-firewall are simulated: the one runs the unit's commands, the other turns cluster.fw into
//! the rules that its release 6.0 makes of it.
#![expect(clippy::disallowed_methods, reason = "this is what stands behind the seam")]

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use host::{Cmd, FileMode, Host, Node, Output, RealHost, RunError};
use tools::pve_firewall;

use super::super::UNIT_FILE;

/// /run has the lock that the legacy programs share. pve-firewall.service selects these, which are one program under many
/// names, as the others are.
const WORLD: &str = "\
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
# Refusals must not depend on how quickly the knocks follow each other.
ip netns exec node sh -c 'echo 0 >/proc/sys/net/ipv4/icmp_ratelimit; echo 0 >/proc/sys/net/ipv6/icmp/ratelimit'
# The kernel activates a link some time after it is set up, and drops packets until then.
for end in 'node member' 'node stranger' 'member eth0' 'stranger eth0'; do
  set -- $end
  timeout 120 sh -c \"until ip -n $1 link show $2 | grep -q 'state UP'; do sleep 0.01; done\" || exit
done
echo ready
exec cat
";

/// What pve-firewall does with cluster.fw.
const PVE_FIREWALL: &str = include_str!("pve-firewall.sh");

/// Names each port from which something comes back, be it a refusal. Arguments: the address, then protocol/port.
///
/// The kernel answers by itself, and the wait begins only after the packets are sent. So it does not matter how long this
/// program waits for a processor.
const KNOCK: &str = r#"
use Socket qw(:all);
use Fcntl;
my $address = shift;
my @knocks = map {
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
for (@knocks) {
    my ($port, $socket, $type) = @$_;
    vec(my $set, fileno($socket), 1) = 1;
    my $is_answered = $type == SOCK_STREAM ? select(undef, $set, undef, 0) : select($set, undef, undef, 0);
    print "$port\n" if $is_answered > 0;
}
"#;

/// The namespaces, gone with it.
pub struct World {
    child: Child,
    root: tempfile::TempDir,
}

struct Machine {
    real: RealHost,
    world: u32,
    root: std::path::PathBuf,
}

impl World {
    /// With the programs that genuine nodes have; `None` where this machine lets nobody make one.
    pub fn new() -> Option<Self> {
        Self::with("legacy")
    }

    /// `iptables`: `legacy` or `nft`.
    pub fn with(iptables: &str) -> Option<Self> {
        let mut child = Command::new("unshare")
            .args(["--mount", "--net", "sh", "-c", WORLD])
            .env("IPTABLES", iptables)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .ok()?;
        let mut text = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut text).unwrap();
        if text != "ready\n" {
            eprintln!("skipped: no network namespace with iptables can be made here");
            child.wait().unwrap();
            return None;
        }
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("etc/systemd/system")).unwrap();
        std::fs::create_dir_all(root.path().join("etc/pve")).unwrap();
        // As where pmxcfs is mounted.
        std::fs::write(root.path().join("etc/pve/.members"), "{}").unwrap();
        Some(Self { child, root })
    }

    fn machine(&self) -> Machine {
        Machine { real: RealHost::default(), world: self.child.id(), root: self.root.path().to_owned() }
    }

    pub fn node(&self) -> Node {
        Node::new(Box::new(self.machine()), self.root.path().to_owned())
    }

    /// Runs a script on the node.
    pub fn run(&self, script: &str) -> String {
        self.machine().shell("node", script, "")
    }

    pub fn write(&self, path: &str, text: &str) {
        let node = self.node();
        node.create_public_dir(path.rsplit_once('/').unwrap().0).unwrap();
        node.write(path, text.as_bytes(), FileMode::Public).unwrap();
    }

    /// Has who prepares the node come by ssh, from the stranger's address.
    pub fn come_as_stranger(&self) {
        self.write("/proc/self/status", "PPid:\t7\n");
        self.write("/proc/7/status", "PPid:\t0\n");
        self.write("/proc/7/environ", "SSH_CONNECTION=203.0.113.9 50000 203.0.113.1 22\0");
    }

    /// Installs a unit and starts it, as systemd does.
    pub fn start(&self, unit: &str) {
        self.write(UNIT_FILE, unit);
        self.machine().unit("ExecStart");
    }

    /// What pve-firewall does every ten seconds.
    pub fn filter(&self) {
        self.machine().filter();
    }

    /// Which of these ports `who` gets through to.
    pub fn reached_by(&self, who: &str, address: &str, ports: &[&str]) -> Vec<String> {
        let line = format!("perl - {address} {}", ports.join(" "));
        self.machine().shell(who, &line, KNOCK).lines().map(str::to_owned).collect()
    }
}

impl Drop for World {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}

impl Machine {
    fn enter(&self, who: &str, program: &str, args: &[String]) -> Cmd {
        let start =
            ["--target", &self.world.to_string(), "--mount", "--net", "ip", "netns", "exec", who, program];
        let args = start.into_iter().chain(args.iter().map(String::as_str));
        Cmd::new("nsenter", args, Duration::from_secs(120))
    }

    fn shell(&self, who: &str, script: &str, stdin: &str) -> String {
        let cmd =
            self.enter(who, "bash", &["-c".to_owned(), script.to_owned()]).stdin(stdin.to_owned().into());
        let output = self.real.run(&cmd).unwrap();
        assert!(output.is_success(), "{script}: {}", output.tail());
        output.stdout
    }

    /// Runs what a unit has under a key, with its standard input.
    fn unit(&self, key: &str) {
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
                self.unit("ExecStop");
                let _ = std::fs::remove_file(link);
            }
            "reload-or-restart" => self.unit("ExecReload"),
            verb => panic!("systemctl {verb}"),
        }
    }

    fn filter(&self) {
        let file = self.root.join(&pve_firewall::PATH[1..]);
        for (program, management, member) in
            [("iptables", "10.88.0.0/24", "10.88.0.12"), ("ip6tables", "fd00::/64", "fd00::12")]
        {
            let args = format!("set -- {program} {} '-s {management}' {member}\n", file.display());
            self.shell("node", &(args + PVE_FIREWALL), "");
        }
    }
}

impl Host for Machine {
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

    /// Whoever waits here waits for pve-firewall.
    fn sleep(&self, _: Duration) {
        self.filter();
    }
}
