# Renews the expired certificates of a running node, and restarts what uses them.
export CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true
mkdir -p "$work"
exec 9>"$work/lock"
flock --nonblock 9 || exit 0
renew_on_running_node
