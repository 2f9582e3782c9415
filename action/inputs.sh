# shellcheck shell=bash
# Reads the inputs of action.yml into the array `input`, rejects wrong ones before anything has changed, and fills in the defaults.

declare -A input=()
label='[a-z0-9]([-a-z0-9]*[a-z0-9])?'
inputs_of_any_cluster=(kubeconfig wait ignore_failed_clean)
inputs_of_empty_cluster=(config ignore_unsupported node_image addons cloud_provider)
inputs_of_instance=("${inputs_of_empty_cluster[@]}" cluster_name kubernetes_version pack snapshot machines verbosity)
inputs_of_claim=(lifetime namespace seed_kubeconfig seed_context)

invalid() { fail "invalid input $1 \"${input[$1]}\": expected $2"; }

# expect NAME REGEX DESCRIPTION
expect() { [[ -z ${input[$1]} || ${input[$1]} =~ ^($2)$ ]] || invalid "$1" "$3"; }

# excludes NAME OTHER...: an input that would have no effect is a mistake.
excludes() {
  local other
  for other in "${@:2}"; do
    [[ -z ${input[$1]} || -z ${input[$other]} ]] || fail "the input $other cannot be used with $1: remove one of them"
  done
}

# requires NAME OTHER...: the other inputs have an effect only with the first one.
requires() {
  local other
  for other in "${@:2}"; do
    [[ -n ${input[$1]} || -z ${input[$other]} ]] || fail "the input $other requires the input $1: set $1, or remove $other"
  done
}

# seconds DURATION: prints 0 for a text that is no duration.
seconds() {
  if [[ $1 =~ ^(([0-9]{1,5})h)?(([0-9]{1,5})m)?(([0-9]{1,5})s)?$ ]]; then
    echo $((10#0${BASH_REMATCH[2]} * 3600 + 10#0${BASH_REMATCH[4]} * 60 + 10#0${BASH_REMATCH[6]}))
  else
    echo 0
  fi
}

read_inputs() {
  local name variable
  for name in version package install_only as_kind pool "${inputs_of_any_cluster[@]}" "${inputs_of_instance[@]}" "${inputs_of_claim[@]}"; do
    variable=INPUT_${name^^}
    input[$name]=${!variable:-}
    if [ "$name" = addons ]; then input[$name]=${input[$name]//[$',\n']/ }; fi
    # The runner reads each line of its files as a variable, and lines of the output as commands.
    [[ ${input[$name]} != *[[:cntrl:]]* ]] || fail "invalid input $name: expected one line of text"
  done

  expect as_kind 'true|false' 'true or false'
  # From here on, false is the same as not set.
  for name in install_only ignore_failed_clean ignore_unsupported cloud_provider; do
    expect "$name" 'true|True|TRUE|false|False|FALSE' 'true or false'
    if [ "${input[$name],,}" = false ]; then input[$name]=''; fi
  done
  expect verbosity '[0-9]+' 'a number'
  if [ "${input[verbosity]}" = 0 ]; then input[verbosity]=''; fi

  excludes version package
  excludes install_only pool
  excludes pool "${inputs_of_instance[@]}"
  excludes snapshot "${inputs_of_empty_cluster[@]}"
  excludes node_image kubernetes_version
  requires pool "${inputs_of_claim[@]}"
  requires config ignore_unsupported

  if [ "${input[as_kind]}" = true ]; then excludes as_kind pool snapshot; fi
  : "${input[lifetime]:=6h}"
  expect version 'v?[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?' 'a Seedbed version such as v0.2.0'
  expect kubernetes_version 'v?[0-9]+\.[0-9]+\.[0-9]+(-[0-9a-z.]+)?' 'a full version such as v1.35.4'
  expect machines 'kvm|container|emulated' 'kvm, container or emulated'
  expect addons " *$label( +$label)* *" 'names of add-ons, or none'
  for name in pool namespace; do expect "$name" "$label" 'lowercase letters, digits and hyphens'; done
  expect kubeconfig '[^:]+' 'a path without a colon, which separates the files in KUBECONFIG'
  [ "$(seconds "${input[lifetime]}")" -ge 60 ] || invalid lifetime 'a duration of at least a minute, such as 30m or 2h'

  # No program takes an absolute path for a flag, or for standard input.
  for name in package config snapshot seed_kubeconfig kubeconfig; do
    [ -n "${input[$name]}" ] || continue
    [[ $name = kubeconfig || -f ${input[$name]} ]] || invalid "$name" 'the path of a file that exists'
    [[ ${input[$name]} = /* ]] || input[$name]=$PWD/${input[$name]}
  done
  [[ -z ${input[pack]} || ${input[pack]} = *://* || -f ${input[pack]} ]] || invalid pack 'a URL, or the path of a file that exists'
}

# With as_kind, the plugin checks these inputs by the rules of kind.
check_inputs_without_kind() {
  excludes install_only "${inputs_of_any_cluster[@]}" "${inputs_of_instance[@]}"
  expect cluster_name "$label" 'lowercase letters, digits and hyphens'
  : "${input[wait]:=15m}"
  [ "$(seconds "${input[wait]}")" -gt 0 ] || invalid wait 'a duration above zero, such as 90s or 5m'
  # A cluster of kind has volumes, and no other add-on. A config file brings the add-ons of its tool.
  [ -n "${input[config]}" ] || : "${input[addons]:=local-path-provisioner}"
}

# Unlike the inputs of helm/kind-action, which that Action ignores in such cases, these would be mistakes.
check_inputs_with_kind() {
  excludes install_only ignore_unsupported addons kubernetes_version pack machines
  [[ " ${input[addons]} " != *' none '* ]] || invalid addons 'names of add-ons, because a cluster of kind always has volumes'
}
