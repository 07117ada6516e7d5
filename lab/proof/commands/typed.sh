# Sourced before each script in this directory. The scripts run the commands that the collection's messages suggest, as root on a node.
# `cargo xtask tidy` fails if a suggested command appears in none of the scripts.
set -euo pipefail
export SYSTEMD_PAGER= DEBIAN_FRONTEND=noninteractive
trap 'echo "line $LINENO failed: $BASH_COMMAND; output of the last suggested command: ${output:-}" >&2' ERR

# typed COMMAND [PLACEHOLDER=VALUE]…: runs COMMAND as written in the message, and fails if the command does. Each VALUE
# replaces the first remaining occurrence of its PLACEHOLDER. If $answer is set, it is passed on standard input.
# Afterwards, $command holds the command that was run and $output its output.
typed() {
    local substitution status=0
    command=$1
    for substitution in "${@:2}"; do command=${command/"${substitution%%=*}"/"${substitution#*=}"}; done
    output=$(bash -c "$command" 2>&1 <<<"${answer:-}") || status=$?
    [ "$status" = 0 ] || { echo "\"$command\" exited with status $status: $output" >&2; exit 1; }
}

# says PATTERN: asserts that the output of the last command matches PATTERN.
says() {
    grep -Eq -- "$1" <<<"$output" || { echo "line ${BASH_LINENO[0]}: the output does not match \"$1\": $output" >&2; exit 1; }
}

# await CONDITION: waits until CONDITION holds. The timeout guards against hangs, and is below the lab's limit of ten minutes per command.
await() {
    timeout 540 bash -c "until $1; do sleep 0.2; done" >/dev/null 2>&1 || { echo "timed out waiting for: $1" >&2; exit 1; }
}
