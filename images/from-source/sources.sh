# shellcheck shell=bash
# Functions for the scripts that build from source with Go.
# shellcheck source=images/lib.sh
. "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/../lib.sh"

# use_own_go_settings: makes the results of Go independent of the user's environment.
use_own_go_settings() {
  export GOOS=linux GOARCH=amd64 GOAMD64=v1 CGO_ENABLED=0 GOWORK=off GOFLAGS=-mod=mod GOEXPERIMENT=
  [ "$(go env GOSUMDB)" != off ] || fail "Go's checksum database is disabled (GOSUMDB=off), but it has to verify modules: unset GOSUMDB"
}

# new_module FOLDER [NAME]: creates a Go module in the folder, and enters it.
new_module() {
  mkdir -p "$1"
  cd "$1" || exit
  go mod init "${2:-build.invalid/wrapper}" 2>log || { cat log >&2; fail "go mod init failed"; }
}

# compile BIN COMMAND@VERSION... [./FOLDER...]: compiles commands with the Go module in the current folder, which build_state observes.
compile() {
  local bin=$1
  shift
  go get "$@" 2>log || { cat log >&2; fail "cannot download the Go modules: see the output above"; }
  go list -deps "${@%@*}" 2>log >packages || { cat log >&2; fail "cannot load the packages: see the output above"; }
  : >log
  wc -l <packages >total
  GOGC=400 go build -v -buildvcs=false -trimpath -gcflags=all=-dwarf=false -ldflags '-s -w' -o "$bin/" "${@%@*}" 2>log ||
    { grep ' ' log >&2; fail "go build failed: see the output above"; }
}

# source_of MODULE VERSION PATH: prints a path in a module.
source_of() { printf '%s/%s\n' "$(go mod download -json "$1@$2" | jq -r .Dir)" "$3"; }
