# Comes before each script of this folder, which types the commands of the product's messages on a node as root.
# `cargo xtask tidy` fails for a command that no script has.
set -euo pipefail
export SYSTEMD_PAGER= DEBIAN_FRONTEND=noninteractive
trap 'echo "line $LINENO fails: $BASH_COMMAND; the last command printed: ${output:-}" >&2' ERR

# typed COMMAND [PLACEHOLDER=VALUE]…: runs COMMAND as the message has it, with each VALUE in place of the next PLACEHOLDER.
# It must succeed. What was run is in $command, its output in $output.
typed() {
    local filling ended=0
    command=$1
    for filling in "${@:2}"; do command=${command/"${filling%%=*}"/"${filling#*=}"}; done
    output=$(bash -c "$command" 2>&1 <<<"${answer:-}") || ended=$?
    [ "$ended" = 0 ] || { echo "\"$command\" ends with $ended: $output" >&2; exit 1; }
}

# says PATTERN: the last command printed this.
says() {
    grep -Eq -- "$1" <<<"$output" || { echo "line ${BASH_LINENO[0]}: no \"$1\" in: $output" >&2; exit 1; }
}

# await CONDITION: waits until it holds. The limit is against hangs, and below the ten minutes that the lab gives a command.
await() {
    timeout 540 bash -c "until $1; do sleep 0.2; done" >/dev/null 2>&1 || { echo "never true: $1" >&2; exit 1; }
}
