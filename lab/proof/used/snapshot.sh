# Prints the state of a node, one fact on each line. The first word is the kind of fact. ADDRESSES holds the addresses of the members.
set -eu
export LC_ALL=C

python3 - <<'END'
import hashlib, json, os, re, stat

hand_written: set[str] = set()

def describe(path: str) -> None:
    status = os.lstat(path)
    content = open(path, "rb").read() if stat.S_ISREG(status.st_mode) else b""
    value = "-> " + os.readlink(path) if os.path.islink(path) else hashlib.sha256(content).hexdigest()[:16]
    print("file", path, stat.filemode(status.st_mode), f"{status.st_uid}:{status.st_gid}", value)
    if content.isascii() and not re.search(rb"\0|-----BEGIN", content) and len(content) < 50_000:
        for line in filter(None, map(str.strip, content.decode().splitlines())):
            print("line", path, line)
            if "by hand" in line:
                hand_written.add(line)

# pmxcfs generates the dot files in /etc/pve, and HA rewrites its status files in every round. The state of HA follows below.
VOLATILE = re.compile(r"/etc/pve/(\.|ha/(manager_status|crm_commands)|nodes/[^/]+/lrm_status|priv/lock/)")
for root in "/etc", "/root/.ssh", "/usr/local", "/var/spool/cron":
    for directory, directories, files in os.walk(root):
        for path in (os.path.join(directory, name) for name in directories + files):
            if not VOLATILE.match(path):
                describe(path)
for line in hand_written:
    print("hand-written", line)

if os.path.exists("/etc/pve/ha/manager_status"):
    manager = json.loads(open("/etc/pve/ha/manager_status").read() or "{}")
    print("ha", "disarmed" if manager.get("disarm") else "armed")
    for node, state in manager.get("node_status", {}).items():
        print("ha node", node, state)
    for resource, service in manager.get("service_status", {}).items():
        print("ha resource", resource, service["state"], "on", service["node"])
END

# Login sessions have units of their own. The invocation ID changes when a service is restarted. An inactive unit is listed only
# while a timer is about to start it.
systemctl list-units --plain --no-legend --type=service,socket,timer | awk '$1 !~ /^user(-runtime-dir)?@/ { print $1 }' |
    xargs -d '\n' systemctl show --property=Id,ActiveState,InvocationID |
    awk -v RS= -F '[\n=]' '{ for (i = 1; i < NF; i += 2) unit[$i] = $(i + 1)
        if (unit["ActiveState"] == "inactive") next
        print "unit", unit["Id"], unit["ActiveState"]; print "start", unit["Id"], unit["InvocationID"] }'
dpkg-query --show --showformat='package ${Package} ${Version}\n'

ip -oneline address show scope global | awk '{ print "address", $2, $4 }'
ip -oneline link show | sed -En 's/^[0-9]+: ([^:@]+).* mtu ([0-9]+) qdisc [^ ]+ (master [^ ]+)?.*/link \1 \2 \3/p'
# A lab node gets its first default route from Docker, and the same route with other flags from ifupdown2.
ip route | sed 's/ linkdown//; s/ proto kernel onlink//; s/^/route /'
bridge fdb show | awk '$1 == "00:00:00:00:00:00" { print "tunnel", $3, $5 }'
# The firewall generates its own chains from the files above, and SDN adds another copy of its rules at every reload.
for table in filter nat raw; do iptables --wait -t $table -S | grep -v '^-[AN] \(PVEFW\|veth\|tap\)' | sort -u | sed "s/^/iptables $table /"; done

# A reply to the address in the SNAT subnet can only arrive if that address was translated.
reach() { if ping -q -c 1 -i 0.3 -w 5 "${@:2}" >/dev/null 2>&1; then echo "reach $1 yes"; else echo "reach $1 no"; fi; }
for address in $ADDRESSES; do ip -oneline address | grep -qF " $address/" || peer=$address; done
reach snat -I 192.0.2.1 "$peer"
for number in 1 2 3; do reach "vxlan $number" "198.51.100.$number"; done

# A guest is identified by its process, or in the lab by the time at which the emulator started it.
pgrep --list-full --exact 'lxc-start|kvm' | sed -En 's/^([0-9]+) .* -(n|id) ([0-9]+).*/guest \3 \1/p'
find "/var/lib/pve-lab/shared/running/$(hostname)" -type f -printf 'guest %f %T@\n' 2>/dev/null || true

echo "hostname $(hostname)"
echo "server-id $(md5sum </etc/ssh/ssh_host_rsa_key.pub)"
echo "certificate $(openssl s_client -connect 127.0.0.1:8006 </dev/null 2>/dev/null | openssl x509 -noout -subject 2>/dev/null)"
corosync-quorumtool -s 2>/dev/null | awk '/^(Quorate|Expected votes|Total votes):/ { $1 = $1; print "quorum", $0 }'
