#!/bin/sh
# record.sh ADDRESS CASE STATE <COMMANDS: runs shell commands on a real Proxmox VE node and writes golden/CASE.txt.
# Set SSH to use a different ssh command, such as "ssh -i KEY".
set -eu
[ $# = 3 ] || { sed -n '2s/^# /usage: /p' "$0" >&2; exit 2; }
ssh="${SSH:-ssh} root@$1"
file=$(dirname "$0")/golden/$2.txt
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
command=$(cat)
node=$($ssh hostname </dev/null)
version=$($ssh pveversion </dev/null)

start_time=$(date +%s) status=0
$ssh "$command" </dev/null >"$work/stdout" 2>"$work/stderr" || status=$?
mkdir -p "$(dirname "$file")"
{
    printf '# case: %s\n# node: %s\n# via: ssh, no pty, stdin /dev/null\n# command: %s\n' "$2" "$node" "$command"
    printf '# exit: %s\n# wall_s: %s\n# state: %s\n# note: %s\n' "$status" $(($(date +%s) - start_time)) "$3" "${version%% *}"
    for stream in stdout stderr; do
        echo "===== $stream ====="
        cat "$work/$stream"
        [ -z "$(tail -c 1 "$work/$stream")" ] || printf '\n\\ no newline at end\n'
    done
} >"$file"
echo "$file"
