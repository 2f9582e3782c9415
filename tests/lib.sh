# shellcheck shell=bash
# Functions for tests that type the commands of a user, with the programs of this checkout. Run them as root.
# shellcheck source=images/lib.sh
. "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/../images/lib.sh"
root=$(realpath "$images_dir/..")
programs=$(cd "$root" && realpath "${CARGO_TARGET_DIR:-target}")/debug
work=$(mktemp -d)
passed=0 instances=()
# Tests of slow machines multiply their time limits by this.
patience=1

export SEEDBED_PLUGIN=$programs/kubectl-seedbed
PATH=$programs:$("$images_dir/release" "$(pinned KUBERNETES)")/bin:$PATH
export SEEDBED_STATE=/var/tmp/seedbed SEEDBED_MACHINES=container SEEDBED_HOSTS_FILE='' NO_PROXY='*' no_proxy='*'
export KUBECACHEDIR=$work/kubectl-cache

# use_instance NAME: removes what a killed run has left, and removes the instance at the end.
use_instance() {
  instances+=("$1")
  kubectl-seedbed --instance "$1" down --force >/dev/null
}

# A test can name a function that cleans up once its instances are removed.
after_instances=''

# After a failure, tests print what helps to find its cause.
describe() { :; }

# The harness names the directory.
save_support_bundles() {
  local instance
  [ -n "${SEEDBED_TEST_EVIDENCE:-}" ] && mkdir -p "$SEEDBED_TEST_EVIDENCE" || return
  for instance in "${instances[@]}"; do
    kubectl-seedbed --instance "$instance" support-bundle --file "$SEEDBED_TEST_EVIDENCE/$instance.tar"
  done
}

finish() {
  local status=$? instance job
  set +e
  if [ "$status" -ne 0 ]; then
    describe
    save_support_bundles
  fi
  for job in $(jobs -p); do kill "$job" 2>/dev/null; done
  if [ "$status" -ne 0 ] && [ -n "${KEEP:-}" ]; then
    echo "kept $work and the instances ${instances[*]}"
  else
    for instance in "${instances[@]}"; do kubectl-seedbed --instance "$instance" down --force >/dev/null || status=1; done
    "${after_instances:-true}" || status=1
    remove_tree "$work"
  fi
  if [ "$status" -eq 0 ]; then echo "all $passed checks have passed"; else echo "FAILED after $passed checks"; fi
  exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

# check WHAT COMMAND...: fails the test unless the command succeeds.
check() { wait_for 0 "$@"; }

# wait_for SECONDS WHAT COMMAND...: repeats the command until it succeeds. After so many seconds, it fails the test.
wait_for() {
  local deadline=$((EPOCHSECONDS + $1 * patience)) what=$2 output
  shift 2
  until output=$("$@" 2>&1); do
    [ "$EPOCHSECONDS" -lt "$deadline" ] || fail "not true: $what: $output"
    sleep 2
  done
  passed=$((passed + 1))
  progress "$what"
}

# prints PATTERN COMMAND...: succeeds if the command does, and its whole output matches the pattern of the shell.
prints() {
  local found
  found=$("${@:2}") || return
  # shellcheck disable=SC2053 # it is a pattern
  [[ $found == $1 ]] || { echo "found '$found', expected '$1'" && return 1; }
}

# refusal COMMAND...: succeeds if the command fails, and prints its error.
refusal() { ! "$@" 2>&1; }

# survives REFUSAL UNDO COMMAND...: interrupts the command at several moments and repeats it, and then runs two at a time. The command
# line UNDO takes its effect back in between, and has to succeed. If another run has done the work, the command may fail with the regular
# expression REFUSAL, unless that is empty.
survives() {
  local refused=$1 undo=$2 delay first
  shift 2
  is_done() {
    local output
    output=$("$@" 2>&1) || [[ -n $refused && $output =~ $refused ]] || { echo "$output" && return 1; }
  }
  for delay in 0.05 0.3 1; do
    timeout --signal INT "$delay" "$@" || true
    is_done "$@" && bash -c "$undo" || return
  done
  is_done "$@" &
  first=$!
  is_done "$@" && wait "$first"
}

seed() { kubectl --context seed "$@"; }
child() { kubectl --context "default-$1" --request-timeout 20s "${@:2}"; }

# field PATH COMMAND...: prints a JSONPath of the object that a command of kubectl gets.
field() { "${@:2}" --output "jsonpath=$1"; }

# condition TYPE COMMAND...: prints status, reason and message of a condition of that object.
condition() { field "{range .status.conditions[?(@.type=='$1')]}{.status} {.reason} {.message}{end}" "${@:2}"; }

# in_machine INSTANCE DOMAIN COMMAND...: runs a command in a container machine, whose process 1 is the child of the domain's process.
in_machine() {
  local domain
  domain=$(kubectl-seedbed --instance "$1" run virsh --connect lxc:///system domid "$2")
  nsenter --target "$(pgrep --parent "$domain")" --all --wdns=/ -- "${@:3}"
}
