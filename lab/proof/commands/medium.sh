# Commands for the installation medium. Runs on the provisioning host, where /root/printed holds the output of provision.yml.
cd "$(mktemp -d)"
touch proxmox-ve.iso
server=$(hostname --ip-address | cut -d" " -f1):8443
fingerprint_line=$(openssl s_client -connect "$server" </dev/null 2>/dev/null | openssl x509 -noout -fingerprint -sha256)

# The real program is available only from Proxmox. This stub accepts the prepare-iso options for fetching an answer over
# HTTP (pve-installer, proxmox-auto-install-assistant/src/main.rs), and stores each one in a file instead of writing it
# to the ISO.
proxmox-auto-install-assistant() {
    [ "$1" = prepare-iso ] && [ -f "$2" ] && shift 2 || return
    while [ $# -gt 0 ]; do
        case $1 in
        --fetch-from | --url | --cert-fingerprint | --answer-auth-token) echo "$2" >"${1#--}" && shift 2 || return ;;
        *) echo "unknown option $1"; return 1 ;;
        esac
    done
}
export -f proxmox-auto-install-assistant

typed 'proxmox-auto-install-assistant prepare-iso proxmox-ve.iso --fetch-from http --url https://{}/answer --cert-fingerprint {}{}{}{}' \
    {}="$server" {}="${fingerprint_line#*=}" {}=' --answer-auth-token "$(cat /var/lib/sddc-pve/provision/token)"' {}= {}=
grep -qF -- "${command//\"/\\\"}" /root/printed

# The ISO must point to the service, and carry the token with which the scenario's hosts fetched their answer files.
[ "$(cat answer-auth-token)" = "$(cat /var/lib/sddc-pve/provision/token)" ]
output=$(curl -sSk --json '{"network_interfaces": [{"link": "eno1", "mac": "52:54:00:00:00:99"}]}' "$(cat url)")
says '^no node is configured for a machine with 52:54:00:00:00:99'
