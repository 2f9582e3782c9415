# shellcheck shell=bash
# Runs the steps of hack/test: each with a log and a time limit, and all with a summary at the end. Set $logs first.
#
# A step consists of two subshells. The inner one runs the command and writes only to the log, so that no daemon can keep a pipe open. The
# outer one waits for it, and stops it when its time is over. Steps in the foreground stay in the process group of the terminal, where
# Ctrl-C reaches them and sudo can ask for a password. `timeout` would take them out of it.
# shellcheck disable=SC2154 # $logs is the caller's

# The seconds of one minute of a limit. Slow machines can raise it.
minute=${SEEDBED_TEST_MINUTE:-60}
[[ $minute =~ ^[1-9][0-9]*$ ]] || fail "SEEDBED_TEST_MINUTE: found '$minute', expected a number of seconds such as 120"
# CI shows the last 25 lines. The others are the heading, the count, and the error of make.
summary_lines=21
failed=()
declare -A supervisors=()
# Set by ask_for_root.
has_sudo=''

elapsed() { printf '%d:%02d' $(((EPOCHSECONDS - SEEDBED_STARTED) / 60)) $(((EPOCHSECONDS - SEEDBED_STARTED) % 60)); }
log_of() { printf '%s/%s.out' "$logs" "${1//[^A-Za-z0-9.]/-}"; }

# Lets sudo ask for its password now, because it cannot in the background. Running steps keep the permission from expiring.
ask_for_root() {
  if [ "$EUID" -ne 0 ]; then sudo true && has_sudo=yes; fi
}

# privileged COMMAND...: runs the command as root if that is possible without a question.
privileged() { if [ -n "$has_sudo" ] && sudo --non-interactive true 2>/dev/null; then sudo --non-interactive -- "$@"; else "$@"; fi; }

# idle PROGRAM...: runs a program that gets only the time that nothing else needs. Linux can share the processors among sessions first,
# whatever the priority of their processes (sched(7), "The autogroup feature"), and each instance is a session.
idle() { setsid --wait nice -n 19 sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec "$@"' - "$@"; }

# family PID...: prints those of the processes that run, and their descendants.
family() {
  ps -e -o pid=,ppid=,stat= | awk -v roots=" $* " '$3 !~ /^Z/ { parent[$1] = $2 }
    END { for (pid in parent) for (up = pid; up in parent; up = parent[up]) if (index(roots, " " up " ")) { print pid; break } }' | sort -n
}

# processes_of PID: prints the processes of a step, with the daemons that have left its family. They still have its variable.
processes_of() {
  local marked
  marked=$(privileged grep --files-with-matches --no-messages --null-data --line-regexp "SEEDBED_TEST_STEP=$$.$1" /proc/[0-9]*/environ | cut -d/ -f3) || true
  # shellcheck disable=SC2086 # one word for each process
  family "$1" $marked
}

# ends_within SECONDS PID
ends_within() { timeout --foreground "$1" tail --pid "$2" --sleep-interval 0.1 --follow /dev/null; }

signal() { [ $# -lt 2 ] || privileged kill -s "$1" "${@:2}" 2>/dev/null || true; }

# clean_up PID...: removes what the stopped processes have left behind. The caller can override this function.
clean_up() { :; }

# stop_step PID: stops the processes of a step. Its scripts get some time to print their state and to remove their instances.
# shellcheck disable=SC2046,SC2086 # one word for each process
stop_step() {
  local members
  members=$(family "$1")
  signal TERM $members
  signal CONT $members
  local deadline=$((EPOCHSECONDS + 2 * minute))
  while [ -n "$(family $members)" ] && [ "$EPOCHSECONDS" -lt "$deadline" ]; do sleep 0.2; done
  clean_up $members || true
  signal KILL $(family $members) $(processes_of "$1")
}

# describe_wait NAME MINUTES PID: prints what a step is waiting for.
describe_wait() {
  echo "TIMEOUT: $1 did not end within $2 min. Its last output:"
  tail -n 10 "$(log_of "$1")" | cut -c1-300 | sed 's/^/  | /'
  echo "Its processes that still run:"
  ps --forest -ww -o pid,etime,time,stat,wchan:14,args -p "$(processes_of "$3" | paste --serial --delimiters=,)" | cut -c1-200 | sed 's/^/  /'
}

# supervise NAME MINUTES COMMAND...: runs the command, and returns its status, or 124 if its time is over.
supervise() {
  local name=$1 minutes=$2 log pid left
  log=$(log_of "$1")
  shift 2
  (
    # A background process ignores Ctrl-C by default.
    trap - INT QUIT
    export SEEDBED_TEST_STEP=$$.$BASHPID
    "$@"
  ) <&0 >>"$log" 2>&1 &
  pid=$!
  # This shell outlives Ctrl-C, so that the step can clean up, and the limit still applies.
  set +e
  trap '' INT HUP
  trap 'stop_step "$pid" >>"$log" 2>&1; exit 143' TERM
  local began=$EPOCHSECONDS renewed=$EPOCHSECONDS
  while left=$((began + minutes * minute - EPOCHSECONDS)) && [ "$left" -ge 0 ]; do
    if ends_within 1 "$pid"; then
      echo $((EPOCHSECONDS - began)) >"$log.seconds"
      wait "$pid"
      return
    fi
    if [ $((EPOCHSECONDS - renewed)) -ge 60 ]; then renewed=$EPOCHSECONDS && privileged true; fi
  done
  describe_wait "$name" "$minutes" "$pid" >"$log.timeout" 2>&1
  { cat "$log.timeout" && stop_step "$pid"; } >>"$log" 2>&1
  echo $((EPOCHSECONDS - began)) >"$log.seconds"
  return 124
}

launch() {
  rm -f "$(log_of "$1")".*
  : >"$(log_of "$1")"
  supervise "$@" <&0 2>>"$(log_of "$1")" &
  supervisors[$1]=$!
}

# follow NAME: prints the output of a step until it ends. A failure is recorded for the summary.
follow() {
  local status=0 log
  log=$(log_of "$1")
  # bash would not react to a signal while a program runs in the foreground.
  tail --lines +1 --pid "${supervisors[$1]}" --sleep-interval 0.1 --follow "$log" &
  wait $!
  wait "${supervisors[$1]}" || status=$?
  unset 'supervisors[$1]'
  # sudo can take the terminal, and then only its command gets Ctrl-C.
  [ "$status" -ne 130 ] || exit 130
  if [ "$status" -ne 0 ]; then failed+=("$1"); fi
  printf '<== %s%s (%s s)\n' "$1" "$([ "$status" -eq 0 ] || echo ' FAILED')" "$(cat "$log.seconds" 2>/dev/null)"
}

# step NAME MINUTES COMMAND...: runs the command for at most so many minutes.
step() {
  printf '\n==> [%s] %s\n' "$(elapsed)" "$1"
  launch "$@"
  foreground=$1
  follow "$1"
}

# needed NAME MINUTES COMMAND...: runs a step that all later steps need, and ends the script if it fails.
needed() {
  local before=${#failed[@]}
  step "$@"
  if [ ${#failed[@]} -gt "$before" ]; then finish; fi
}

# start NAME MINUTES COMMAND...: starts a step in the background, in a process group of its own.
start() {
  printf '\n==> [%s] in the background: %s\n' "$(elapsed)" "$1"
  set -m
  launch "$@" </dev/null
  set +m
}

# join NAME: waits for a step in the background, and prints its output.
join() {
  printf '\n==> [%s] waiting for: %s\n' "$(elapsed)" "$1"
  follow "$1"
}

# Stops the steps that still run. After Ctrl-C, the one in the foreground is already cleaning up.
stop_steps() {
  local name
  for name in "${!supervisors[@]}"; do
    if [ "$name" != "${interrupted:-}" ]; then kill "${supervisors[$name]}" 2>/dev/null || true; fi
  done
  # shellcheck disable=SC2068 # without steps, there is nothing to wait for
  [ ${#supervisors[@]} -eq 0 ] || wait ${supervisors[@]} || true
}
trap stop_steps EXIT
trap 'interrupted=${foreground:-}; echo "interrupted: waiting until the steps have cleaned up" >&2; exit 130' INT
trap 'exit 143' TERM HUP

# failing_checks LOG: prints a line for each test, check or lint that has failed.
failing_checks() {
  awk '
    function flush() { if (test != "") print test ": " why; test = "" }
    # The report of a Rust test. The message of a panic follows its place.
    /^---- .* ----$/ { flush(); test = $0; gsub(/^---- | (stdout )?----$/, "", test); why = ""; next }
    /^failures:$|^test result:/ { flush(); next }
    test != "" { if (after_panic || why == "") why = $0; after_panic = /panicked at/; next }
    /^test .* FAILED$/ { next }
    /^error(\[.*\])?: / { error = $0; print; next }
    error != "" && /^ *--> / { print; error = "" }
    /^[a-z0-9-]+: (not true|failed at): |FAILED|^PROBLEM |^Diff in |^In .* line [0-9]+:$/ { print }
    END { flush() }' "$1"
}

# reasons NAME: prints why a step has failed, the most important line first.
reasons() {
  local log checks
  log=$(log_of "$1")
  checks=$(failing_checks "$log")
  if [ -e "$log.timeout" ]; then
    sed -n '1s/\. Its last output:$//p' "$log.timeout"
    grep '^  | .' "$log.timeout" | tail -n 2
    # The youngest processes are those that the others wait for.
    sed '1,/^Its processes/d' "$log.timeout" | sed -E '1d; s/^ *([^ ]+ +){5}([|\\_ ]*)/still ran: /' | tail -n 3
    [ -z "$checks" ] || echo "$checks"
  else
    echo "${checks:-$(grep . "$log" | tail -n 5)}"
  fi
}

# Repeats what has failed, prints the total of all test programs in the last line, and exits.
finish() {
  local passed wrong name share
  stop_steps
  supervisors=()
  read -r passed wrong < <(cat "$logs"/*.out |
    awk '/^test result: [A-Za-z]+\. [0-9]+ passed; [0-9]+ failed;/ { passed += $4; wrong += $6 } END { print passed + 0, wrong + 0 }')
  printf '\n==> [%s] done\n' "$(elapsed)"
  for name in "${failed[@]}"; do
    share=$((summary_lines / ${#failed[@]} - 1))
    printf 'FAILED: %s (%s)\n' "$name" "$(realpath --relative-base . "$(log_of "$name")")"
    { reasons "$name" || true; } | cut -c1-300 | awk -v share="$share" 'NR <= share { line[NR] = $0 }
      END { for (i = 1; i in line; i++) print "  " line[i] (i == share && NR > share ? " (and " NR - share " more)" : "") }'
  done
  printf '%d passed, %d failed\n' "$passed" "$wrong"
  if [ ${#failed[@]} -gt 0 ] || [ "$wrong" -gt 0 ]; then exit 1; fi
  exit 0
}
