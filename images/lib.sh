# shellcheck shell=bash
# Functions for the scripts in this folder: the build cache and progress messages.
#
# A cache entry is a folder named <label>-<key>. The key is a digest of everything that determines the content. An entry is built in another
# folder and renamed at the end, so an existing entry is always complete. Each entry has a lock, so that two checkouts do not build it
# twice. The next build deletes what an interrupted one left behind.
set -euo pipefail
shopt -s inherit_errexit
# The result must not depend on the user's umask.
umask 022

# On Debian, the PATH of ordinary users lacks the administration commands.
export PATH=$PATH:/usr/sbin:/sbin

images_dir=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
cache=${SEEDBED_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/seedbed}
# This file marks a folder as a Seedbed cache. hack/clean-cache deletes no folder without it.
cache_marker=.seedbed-cache
# When the outermost script started, in seconds since the epoch. Progress lines show the time since then.
export SEEDBED_STARTED=${SEEDBED_STARTED:-$EPOCHSECONDS}

# progress TEXT: prints a line with the elapsed time on stderr.
progress() { printf '%5d s  %s\n' $((EPOCHSECONDS - SEEDBED_STARTED)) "$*" >&2; }

# fail TEXT: prints the message with the name of the script and exits.
fail() {
  printf '%s: %s\n' "${0##*/}" "$*" >&2
  exit 1
}

# build_state SCRATCH: prints the progress of the build in that folder. Scripts that know it override this function.
build_state() { :; }

# Typical build times with two cores, by cache label.
usual_time() {
  case $1 in
    go-kubernetes-*) printf '5 to 15 min' ;;
    go-coredns-* | go-containerd-* | guest-base-*) printf '1 to 4 min' ;;
    addons | flannel) printf '5 to 15 min' ;;
    *) printf 'less than 2 min' ;;
  esac
}

# start_reporting WHAT USUAL_TIME COMMAND...: prints a progress line every ten seconds until stop_reporting. COMMAND prints the state of the
# build.
start_reporting() {
  local what=$1 usual=$2 began=$EPOCHSECONDS parent=$BASHPID silence state
  shift 2
  (
    # Reading from a pipe that nobody writes to needs no `sleep` process, which would outlive this shell.
    exec {silence}<> <(:)
    until read -r -t 10 -u "$silence" || ! kill -0 "$parent" 2>/dev/null; do
      state=$("$@" 2>/dev/null) || state=''
      progress "building $what: $((EPOCHSECONDS - began)) s${state:+, $state}; usually $usual"
    done
  ) &
  reporter=$!
}

stop_reporting() {
  kill "$reporter" 2>/dev/null || true
  wait "$reporter" 2>/dev/null || true
}

# disk_hint FOLDER: prints a hint if the disk of FOLDER is almost full.
disk_hint() {
  local free
  free=$(df --output=avail --block-size=M "$1" | tail -n 1 | tr -dc 0-9)
  if [ "$free" -lt 500 ]; then printf 'only %s MiB are free on the disk of %s; free some space, then ' "$free" "$1"; fi
}

# pinned KEY: prints its value in versions.env.
pinned() {
  local value
  value=$(sed -n "s/^$1=//p" "$images_dir/versions.env")
  if [ -z "$value" ]; then fail "versions.env has no $1"; fi
  printf '%s\n' "$value"
}

# require_commands COMMAND...: fails if a command is missing, and says how to install it.
require_commands() {
  local command
  for command in "$@"; do
    if command -v "$command" >/dev/null; then continue; fi
    case $command in
      go) fail "the command go is not on the PATH: install Go from https://go.dev/dl/" ;;
      cargo) fail "the command cargo is not on the PATH: install Rust from https://rustup.rs" ;;
      *) fail "the command $command is not on the PATH: run hack/install" ;;
    esac
  done
}

# require_version VERSION: fails unless the version has a format like v1.35.4.
require_version() {
  [[ $1 =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]] || fail "invalid version '$1': expected for example v1.35.4"
}

# Environment variables that downloads need behind a proxy. By default, sudo drops them.
proxy_variables=HTTP_PROXY,HTTPS_PROXY,NO_PROXY,http_proxy,https_proxy,no_proxy

# as_root COMMAND...: runs the command as root, with sudo if necessary.
as_root() {
  if [ "$(id -u)" -eq 0 ]; then
    "$@"
  else
    command -v sudo >/dev/null || fail "this step needs root, and sudo is not installed: run it as root"
    sudo --preserve-env="$proxy_variables" -- "$@"
  fi
}

# digest_of FILE: prints its SHA-256 in hex.
digest_of() {
  local sum
  sum=$(sha256sum "$1")
  printf '%s\n' "${sum%% *}"
}

# image_tag LIST NAME: prints the tag of a container image. LIST is an images.txt.
image_tag() {
  local tag
  tag=$(sed -n "s|^[^ ]*/$2:\([^ ]*\) .*|\1|p" "$1")
  if [ -z "$tag" ]; then fail "$1 names no $2 image"; fi
  printf '%s\n' "$tag"
}

# needs_loader PROGRAM: succeeds if it starts only with the system's dynamic loader, as most programs of conda-forge do.
needs_loader() { [[ $(LC_ALL=C readelf --program-headers "$1") = *INTERP* ]]; }

# deterministic_tar OUT FOLDER: creates a tar file that depends only on the names and contents of the files.
deterministic_tar() {
  tar --create --file "$1" --directory "$2" --format=gnu --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner \
    --mode=u=rwX,go=rX .
}

# open_cache: creates the cache folder. Fails if the folder contains something else.
open_cache() {
  require_commands flock
  if [ ! -e "$cache/$cache_marker" ]; then
    mkdir -p "$cache"
    if [ -n "$(ls -A "$cache")" ] && [ ! -e "$cache/$cache_marker" ]; then
      fail "$cache contains other files and is not a Seedbed cache (no $cache_marker in it): set SEEDBED_CACHE to another folder"
    fi
    : >"$cache/$cache_marker"
  fi
  mkdir -p "$cache/locks" "$cache/unfinished"
}

# remove_tree FOLDER: deletes the folder, as root if it contains files of root.
remove_tree() { rm -rf --one-file-system "$1" 2>/dev/null || as_root rm -rf --one-file-system "$1"; }

# sweep_unfinished: deletes the folders of interrupted builds, which no process has locked.
sweep_unfinished() {
  local left name
  for left in "$cache"/unfinished/*; do
    [ -e "$left" ] || continue
    name=${left##*/}
    (
      exec {lock}>"$cache/locks/${name%.*}"
      if flock --nonblock "$lock"; then remove_tree "$left"; fi
    )
  done
}

# cached LABEL INPUTS BUILDER [ARG...]: prints the path of a cache entry and builds it if it does not exist. INPUTS is a text with everything
# that determines the content. `BUILDER ENTRY SCRATCH ARG...` has to fill the folder ENTRY and may use SCRATCH for temporary files. The
# variable `final` contains the path that ENTRY gets at the end.
cached() {
  local label=$1 inputs=$2 key entry
  shift 2
  key=$(printf '%s\n' "$inputs" | sha256sum | cut -c1-16)
  entry=$cache/$label-$key
  if [ ! -d "$entry" ]; then
    open_cache
    build_entry "$label-$key" "$@" >&2
  fi
  printf '%s\n' "$entry"
}

# build_ahead COMMAND...: starts a build in the background that a later step needs. That step finds the result in the cache or waits for it.
# If the build fails, that step repeats it and shows the error. COMMAND must not need root, because sudo cannot ask for a password in the
# background.
build_ahead() {
  # With a process group of its own, the compilers end together with this script.
  set -m
  "$@" </dev/null >/dev/null 2>&1 &
  set +m
  trap stop_ahead EXIT
}
stop_ahead() {
  local group
  for group in $(jobs -p); do kill -- "-$group" 2>/dev/null || true; done
}

# end_build: cleans up after a build. If the build failed, prints what to do.
end_build() {
  local hint
  stop_reporting
  hint=$(disk_hint "$cache")
  remove_tree "$entry_work"
  if [ ! -d "$final" ]; then
    printf 'building %s failed: %srun the same command again, it reuses all complete parts\n' "${label#go-}" "$hint" >&2
  fi
}

# build_entry NAME BUILDER [ARG...]: builds a cache entry. Runs in a subshell, so that its locks end with it.
build_entry() (
  entry_name=$1
  label=${entry_name%-*}
  builder=$2
  final=$cache/$entry_name
  shift 2
  # All builds share this lock. hack/clean-cache needs it exclusively.
  exec {users}<"$cache/$cache_marker"
  flock --shared "$users"
  sweep_unfinished
  exec {lock}>"$cache/locks/$entry_name"
  if ! flock --nonblock "$lock"; then
    start_reporting "${label#go-}" "$(usual_time "$label")" printf 'waiting for the process that builds it'
    flock "$lock"
    stop_reporting
  fi
  if [ -d "$final" ]; then exit 0; fi
  entry_work=$(mktemp -d "$cache/unfinished/$entry_name.XXXXXX")
  trap end_build EXIT
  chmod 755 "$entry_work"
  mkdir "$entry_work/entry" "$entry_work/scratch"
  start_reporting "${label#go-}" "$(usual_time "$label")" build_state "$entry_work/scratch"
  "$builder" "$entry_work/entry" "$entry_work/scratch" "$@"
  stop_reporting
  # Write the content to the disk before the rename, so that a power loss leaves no incomplete entry.
  sync --file-system "$entry_work/entry"
  mv -T "$entry_work/entry" "$final"
)

# use_own_go_settings: makes the results of Go independent of the user's environment.
use_own_go_settings() {
  export GOOS=linux GOARCH=amd64 GOAMD64=v1 CGO_ENABLED=0 GOWORK=off GOFLAGS=-mod=mod GOEXPERIMENT=
  [ "$(go env GOSUMDB)" != off ] || fail "Go's checksum database is disabled (GOSUMDB=off), but it has to verify modules: unset GOSUMDB"
}

# compile BIN COMMAND@VERSION... [./FOLDER...]: compiles commands with the Go module in the current folder, which build_state observes.
compile() {
  local bin=$1
  shift
  go get "$@" 2>log || { cat log >&2; fail "cannot download the Go modules: see the output above"; }
  go list -deps "${@%@*}" 2>log >packages || { cat log >&2; fail "cannot load the packages: see the output above"; }
  : >log
  wc -l <packages >total
  go build -v -buildvcs=false -trimpath -gcflags=all=-dwarf=false -ldflags '-s -w' -o "$bin/" "${@%@*}" 2>log ||
    { grep ' ' log >&2; fail "go build failed: see the output above"; }
}

# source_of MODULE VERSION PATH: prints a path in a module.
source_of() { printf '%s/%s\n' "$(go mod download -json "$1@$2" | jq -r .Dir)" "$3"; }

# archive REFERENCE ARGUMENT...: builds an image in the cache entry $entry; see oci-archive.
archive() {
  local reference=$1 name=${1##*/} digest
  shift
  digest=$("$images_dir/oci-archive" "$entry/images/${name%%:*}.tar" "$reference" "$@")
  printf '%s %s\n' "$reference" "$digest" >>"$entry/images.txt"
}
