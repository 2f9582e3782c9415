# shellcheck shell=bash
# Functions for the scripts that get a program, an image or a chart from one of its sources: `official`, `conda-forge` or `source`.
# shellcheck source=images/lib.sh
. "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/lib.sh"

# Nothing here needs root, and Go and micromamba write to the user's home directory.
if [ -n "${SEEDBED_OWNER:-}" ]; then
  as_owner "$0" "$@"
  exit
fi

# provide NAME VERSION: prints the cache entry from the first source that has it. For each of its sources, the script defines two functions.
# `lacks_SOURCE` prints why the source cannot be used, or nothing. `take_SOURCE` prints the entry.
#
# The cache remembers the source that succeeded, so that later runs need no network, and a release does not change with the network.
provide() {
  local record=$cache/sources/$1-$2 allowed=${SEEDBED_SOURCES:-official conda-forge source} source reason reasons=''
  for source in $allowed; do
    [[ $source =~ ^(official|conda-forge|source)$ ]] || fail "SEEDBED_SOURCES: found '$source', expected official, conda-forge or source"
  done
  if [ -s "$record" ] && [[ " $allowed " = *" $(<"$record") "* ]]; then
    "take_$(<"$record")"
    return
  fi
  open_cache
  for source in official conda-forge source; do
    declare -F "take_$source" >/dev/null || continue
    if [[ " $allowed " = *" $source "* ]]; then reason=$("lacks_$source"); else reason="SEEDBED_SOURCES lacks '$source'"; fi
    if [ -n "$reason" ]; then
      reasons+="${reasons:+; }$reason"
      continue
    fi
    case $source in
      official) progress "$1 $2: downloading the official release" ;;
      conda-forge) progress "$1 $2: from conda-forge ($reasons)" ;;
      source) progress "$1 $2: building from source ($reasons)" ;;
    esac
    "take_$source"
    # Nobody sees the output of a build that runs ahead, so the later run has to choose again and print the line.
    if [ -z "${SEEDBED_AHEAD:-}" ]; then echo "$source" >"$record"; fi
    return
  done
  fail "found no source of $1 $2: $reasons"
}

lacks_source() { command -v go >/dev/null || echo "Go is not installed (https://go.dev/dl/)"; }

lacks_conda-forge() {
  if ! command -v micromamba >/dev/null; then
    echo "micromamba is not installed"
  elif [ -z "$(take_conda-forge)" ]; then
    echo "micromamba cannot get this version"
  fi
}

# mirrored URL: prints the URL below SEEDBED_FILE_MIRROR, if that is set.
mirrored() { if [ -n "${SEEDBED_FILE_MIRROR:-}" ]; then echo "${SEEDBED_FILE_MIRROR%/}/${1#https://}"; else echo "$1"; fi; }

# without_password URL: prints the URL for messages.
without_password() { sed -E 's|://[^/]*@|://|' <<<"$1"; }

# fetch URL OPTION...: runs curl. The URL can contain a password, so it is not an argument.
fetch() {
  local url=${1//\\/\\\\}
  curl --silent --show-error --fail --location --globoff --connect-timeout 10 --speed-limit 1000 --speed-time 60 "${@:2}" \
    --config - <<<"url = \"${url//\"/\\\"}\""
}

# unreachable URL: prints why the file cannot be downloaded, or nothing.
unreachable() {
  local url error host
  url=$(mirrored "$1")
  if error=$(fetch "$url" --head --max-time 30 --output /dev/null 2>&1); then return; fi
  host=$(without_password "$url" | cut -d/ -f3)
  case $error in
    *'error: 404'*) echo "$host does not have ${1##*/}" ;;
    *) echo "$host is not reachable: ${error#curl: (*) }" | head -n 1 ;;
  esac
}

# published_digest URL NAME: prints the SHA-256 of NAME from the file of checksums at this URL.
published_digest() {
  local sums digest
  sums=$(fetch "$1" --retry 3) || fail "cannot download the checksum of $2 from $(without_password "$1")"
  digest=$(tr -d '\r' <<<"$sums" | awk -v name="$2" '{ file = $2; sub(/^.*[*\/]/, "", file) } NF == 1 || file == name { print $1; exit }')
  [[ $digest =~ ^[0-9a-f]{64}$ ]] || fail "found no SHA-256 of $2 in $(without_password "$1")"
  echo "$digest"
}

# download URL DIGEST OUT: downloads a file, and fails unless it has this SHA-256. A download that breaks off continues where it ended, also
# in a later run.
download() {
  local url=$1 expected=$2 part=$cache/downloads/$2 attempt status found shown
  shown=$(without_password "$url")
  ln -sfn "$part" "${3%/*}/downloading"
  touch "$part"
  for attempt in 1 2 3 4 5; do
    status=0
    [ "$(digest_of "$part")" = "$expected" ] || fetch "$url" --continue-at - --output "$part" 2>"$3.log" || status=$?
    case $status in
      0) break ;;
      # The server cannot continue a download.
      22 | 33) : >"$part" ;;
    esac
    [ "$attempt" -lt 5 ] || fail "the download of $shown broke off five times: $(<"$3.log")"
  done
  found=$(digest_of "$part")
  if [ "$found" != "$expected" ]; then
    rm "$part"
    fail "$shown: found the SHA-256 $found, expected $expected, and deleted the download; check your proxy or mirror"
  fi
  mv "$part" "$3"
}

# download_state SCRATCH: prints the progress of a download to that folder.
download_state() { du --dereference --apparent-size --block-size=M "$1/downloading" | sed 's/\t.*/ downloaded/'; }

# with_image REFERENCE COMMAND OPTION ARGUMENT...: runs a command of skopeo on an official image. It selects the image by its digest if the
# list of digests has one, and otherwise by its tag. skopeo checks all layers against the image's manifest.
with_image() {
  local image=$1 command=$2 digest verify=true mirror=${SEEDBED_IMAGE_MIRROR:-} flag=--tls-verify timeout=30s
  digest=$(awk -v image="$image" '$1 == image { print $2 }' "${SEEDBED_IMAGE_DIGESTS:-$images_dir/official-images.txt}")
  if [ -n "$digest" ]; then image=${image%:*}@$digest; fi
  if [[ $mirror = http://* ]]; then verify=false; fi
  mirror=${mirror#*://}
  if [ "$command" = copy ]; then flag=--src-tls-verify timeout=30m; fi
  skopeo --insecure-policy --command-timeout "$timeout" --override-arch amd64 "$command" "$flag=$verify" "$3" \
    "docker://${mirror:+${mirror%/}/}$image" "${@:4}"
}

# unreachable_image REFERENCE: prints why the image cannot be downloaded, or nothing.
unreachable_image() {
  local error
  if error=$(with_image "$1" inspect --raw 2>&1 >/dev/null); then return; fi
  error=${error##*: }
  echo "cannot download $1: ${error%\"*}"
}

# use_own_go_settings: makes the results of Go independent of the user's environment.
use_own_go_settings() {
  export GOOS=linux GOARCH=amd64 GOAMD64=v1 CGO_ENABLED=0 GOWORK=off GOFLAGS=-mod=mod GOEXPERIMENT=
  [ "$(go env GOSUMDB)" != off ] || fail "Go's checksum database is disabled (GOSUMDB=off), but it has to verify modules: unset GOSUMDB"
}

# new_module FOLDER: creates a Go module in the folder, and enters it.
new_module() {
  mkdir -p "$1"
  cd "$1" || exit
  go mod init build.invalid/wrapper 2>log || { cat log >&2; fail "go mod init failed"; }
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
