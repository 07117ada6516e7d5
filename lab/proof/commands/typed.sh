# Sourced before each script in this directory. The scripts run the commands that the collection's messages suggest, as root on a node.
# `cargo xtask tidy` fails if a suggested command appears in none of the scripts.
set -euo pipefail
export SYSTEMD_PAGER= DEBIAN_FRONTEND=noninteractive
trap 'echo "line $LINENO fails: $BASH_COMMAND; the last command printed: ${output:-}" >&2' ERR

# typed COMMAND [PLACEHOLDER=VALUE]…: runs COMMAND as written in the message, replacing the next PLACEHOLDER with each VALUE in turn.
# The command must succeed. Afterwards, $command holds the command that was run and $output its output.
typed() {
    local filling ended=0
    command=$1
    for filling in "${@:2}"; do command=${command/"${filling%%=*}"/"${filling#*=}"}; done
    output=$(bash -c "$command" 2>&1 <<<"${answer:-}") || ended=$?
    [ "$ended" = 0 ] || { echo "\"$command\" ends with $ended: $output" >&2; exit 1; }
}

# says PATTERN: asserts that the output of the last command matches PATTERN.
says() {
    grep -Eq -- "$1" <<<"$output" || { echo "line ${BASH_LINENO[0]}: no \"$1\" in: $output" >&2; exit 1; }
}

# await CONDITION: waits until CONDITION holds. The timeout guards against hangs, and is below the lab's limit of ten minutes per command.
await() {
    timeout 540 bash -c "until $1; do sleep 0.2; done" >/dev/null 2>&1 || { echo "never true: $1" >&2; exit 1; }
}
