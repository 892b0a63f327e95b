# shellcheck shell=bash
# Timed steps for .ci/run. When the script ends, for any reason, it lists them, and it fails if one of them did.

records=$(mktemp -d)
: >"$records/steps"
job=

# required_step NAME COMMAND...: runs a program, and returns its status.
# It is a subshell, because `time` counts all children that end meanwhile, and so would count the background job.
required_step() (
    name=$1
    shift
    printf '\n== [%d s] %s: %s\n' "$SECONDS" "$name" "$*"
    status=0
    TIMEFORMAT='%0R %0U %0S'
    { time "$@" 2>&3 3>&- || status=$?; } 3>&2 2>"$records/$name"
    # If a signal ended the program, the shell's message comes first.
    read -r wall user system < <(tail -n 1 "$records/$name")
    echo "$status $wall $((user + system)) $name" >>"$records/steps"
    exit "$status"
)

# step NAME COMMAND...: the same, but the script goes on after a failure.
step() { required_step "$@" || true; }

# start COMMAND...: runs one job in the background, in a process group of its own so that all of it can be stopped.
start() {
    set -m
    "$@" </dev/null >"$records/background" 2>&1 &
    job=$!
    set +m
}

# Waits for that job, if there is one, and prints its output.
finish() {
    [[ $job ]] || return 0
    local status=0
    wait "$job" || status=$?
    job=
    cat "$records/background"
    return "$status"
}

summarize() {
    local exit_code=$? total_cpu=0 status wall cpu name
    [[ -z $job ]] || kill -- "-$job" 2>/dev/null || true
    finish || true
    printf '\n%-26s %7s %7s  %s\n' step "wall s" "CPU s" result
    while read -r status wall cpu name; do
        row "$name" "$wall" "$cpu" "$status"
        total_cpu=$((total_cpu + cpu))
        if ((exit_code == 0 && status != 0)); then exit_code=1; fi
    done <"$records/steps"
    row "total (steps overlap)" "$SECONDS" "$total_cpu" "$exit_code"
    rm -rf "$records"
    exit "$exit_code"
}

# row NAME WALL CPU STATUS
row() {
    local result=ok
    (($4 == 0)) || result="FAILED (exit code $4)"
    printf '%-26s %7d %7d  %s\n' "$1" "$2" "$3" "$result"
}

trap summarize EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
