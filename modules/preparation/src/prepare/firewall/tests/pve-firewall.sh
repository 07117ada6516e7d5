# Loads the host rules that pve-firewall 6.0 generates from a cluster.fw, as shown by "pve-firewall compile".
# $1: iptables or ip6tables; $2: path of cluster.fw; $3: match for the `management` IP set; $4: another member's address
host='-A PVEFW-HOST-IN'
$1 -w -S INPUT | grep -q PVEFW && hook= || hook='-A INPUT -j PVEFW-INPUT'
if [ $1 = iptables ]; then
  is_ipv6=0 smurfs="$host -m conntrack --ctstate INVALID,NEW -j PVEFW-smurfs"
else
  is_ipv6=1 smurfs="$host -p icmpv6 --icmpv6-type neighbor-solicitation -j RETURN
$host -p icmpv6 --icmpv6-type neighbor-advertisement -j RETURN"
fi
rules=$(awk -v host="$host" -v is_ipv6=$is_ipv6 '/^IN /{
  source = protocol = port = ""
  for (i = 3; i < NF; i++) {
    if ($i == "-source") source = $(i+1)
    if ($i == "-p") protocol = $(i+1)
    if ($i == "-dport") port = $(i+1)
  }
  if (source != "" && (source ~ /:/) != is_ipv6) next
  print host, (source == "" ? "" : "-s " source), "-p", protocol, (port == "" ? "" : port ~ /,/ ? "--match multiport --dports" : "--dport"), port,
    "-j", ($2 == "ACCEPT" ? "RETURN" : $2)
}' "$2")
management=$(for port in 8006 5900:5999 3128 22 60000:60050; do echo "$host $3 -p tcp --dport $port -j RETURN"; done)
$1-restore --wait --noflush <<END
*filter
:PVEFW-HOST-IN - [0:0]
:PVEFW-INPUT - [0:0]
:PVEFW-smurflog - [0:0]
:PVEFW-smurfs - [0:0]
$hook
$host -i lo -j ACCEPT
$host -m conntrack --ctstate INVALID -j DROP
$host -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
$smurfs
$host -p igmp -j RETURN
$rules
$management
$host -s $4 -p udp --dport 5404:5405 -j RETURN
$host -j DROP
$host -m comment --comment "PVESIG:2jmj7l5rSw0yVb/vlWAYkK/YBwk"
-A PVEFW-INPUT -j PVEFW-HOST-IN
-A PVEFW-smurflog -j DROP
$([ $is_ipv6 = 1 ] || echo "-A PVEFW-smurfs -s 0.0.0.0/32 -j RETURN
-A PVEFW-smurfs -m addrtype --src-type BROADCAST -g PVEFW-smurflog
-A PVEFW-smurfs -s 224.0.0.0/4 -g PVEFW-smurflog")
COMMIT
END
