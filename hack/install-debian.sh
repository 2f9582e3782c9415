# shellcheck shell=bash
# Installs packages on Debian, for hack/install. On Debian 12, QEMU and libvirt come from backports, because its own libvirt is too old.

backports_file=/etc/apt/sources.list.d/seedbed-backports.sources
policy=/usr/sbin/policy-rc.d policy_is_ours=

as_root=()
if [ "$(id -u)" -ne 0 ]; then
  command -v sudo >/dev/null || fail "root is required, and sudo is not installed: run this script as root"
  # apt needs these variables behind a proxy.
  as_root=(sudo "--preserve-env=HTTP_PROXY,HTTPS_PROXY,NO_PROXY,http_proxy,https_proxy,no_proxy")
fi
apt() {
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l \
    apt-get -qq -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=0 "$@"
}

scratch=$(mktemp -d)
finish() {
  if [ -n "$policy_is_ours" ]; then "${as_root[@]}" rm -f "$policy"; fi
  rm -rf "$scratch"
}
trap finish EXIT

# quietly NAME COMMAND...: runs the command and shows its output only if it fails.
quietly() {
  local what=$1
  shift
  if ! "$@" >"$scratch/log" 2>&1 </dev/null; then
    cat "$scratch/log" >&2
    fail "$what failed; its output is above"
  fi
}

is_installed() { [ "$(dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }

add_backports() {
  local targets mirror keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  # shellcheck disable=SC2016 # apt-get expands these
  targets=$(apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE) $(COMPONENT)' 'Created-By: Packages')
  if grep -q ' bookworm-backports main$' <<<"$targets"; then return; fi
  mirror=$(awk '$2 == "bookworm" && $3 == "main" { print $1; exit }' <<<"$targets")
  if [ -z "$mirror" ]; then fail "cannot add bookworm-backports: apt has no package source for bookworm main to take the mirror from; add one of the two"; fi
  say "adding the package source bookworm-backports ($mirror) in $backports_file"
  {
    printf 'Types: deb\nURIs: %s\nSuites: bookworm-backports\nComponents: main\n' "$mirror"
    if [ -e "$keyring" ]; then printf 'Signed-By: %s\n' "$keyring"; fi
  } >"$scratch/sources"
  "${as_root[@]}" install -m 644 "$scratch/sources" "$backports_file"
}

# install_packages ARGUMENT...: installs packages. apt would otherwise resolve a conflict by removing the user's package, such as Docker.
install_packages() {
  local removed
  removed=$(LC_ALL=C apt-get --simulate install --no-install-recommends "$@" 2>/dev/null | awk '$1 == "Remv" { print $2 }' | xargs) || true
  if [ -n "$removed" ]; then fail "apt would remove $removed to install $*: resolve this conflict yourself, then run the same command again"; fi
  quietly "apt-get install" apt install --no-remove --no-install-recommends "$@"
}

# install_on_debian PACKAGE...
install_on_debian() {
  local package tools=() virtualization=() release=() new_services=() units
  for package; do
    case $package in
      qemu-* | libvirt-*) virtualization+=("$package") ;;
      *) tools+=("$package") ;;
    esac
  done
  if [ -n "$(dpkg --audit)" ]; then
    say "completing an interrupted dpkg run"
    quietly "dpkg --configure -a" "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive dpkg --configure -a
  fi
  if [ "$VERSION_ID" = 12 ] && [ ${#virtualization[@]} -gt 0 ]; then
    release=(-t bookworm-backports)
    add_backports
  fi
  # Package scripts start services unless this file forbids it.
  if [ ! -e "$policy" ]; then
    printf '#!/bin/sh\nexit 101\n' >"$scratch/policy"
    policy_is_ours=yes
    "${as_root[@]}" install -m 755 "$scratch/policy" "$policy"
  fi
  is_installed libvirt-daemon-system || new_services+=('libvirt*' 'virt*')
  is_installed docker-registry || new_services+=('docker-registry*')
  is_installed redis-server || new_services+=('redis-server*')
  is_installed prometheus || new_services+=('prometheus.service')

  quietly "apt-get update" apt update
  # The tools come first, so that libraries from backports do not conflict with the distribution's own.
  if [ ${#tools[@]} -gt 0 ]; then
    say "${tools[*]}"
    install_packages "${tools[@]}"
  fi
  if [ ${#virtualization[@]} -gt 0 ]; then
    say "${virtualization[*]}${release[1]:+ (from ${release[1]})}"
    install_packages "${release[@]}" "${virtualization[@]}"
  fi

  # Whether this machine runs these services after its next boot is the user's choice.
  if [ ${#new_services[@]} -gt 0 ] && command -v systemctl >/dev/null; then
    mapfile -t units < <(systemctl list-unit-files --no-legend --plain "${new_services[@]}" | awk '$2 == "enabled" { print $1 }')
    if [ ${#units[@]} -gt 0 ]; then
      quietly "systemctl disable" "${as_root[@]}" systemctl disable "${units[@]}"
      say "disabled the new services (${#units[@]} units)"
    fi
  fi
}
