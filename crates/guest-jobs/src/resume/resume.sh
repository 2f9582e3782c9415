# Makes the disks of a snapshot a node of this cluster. $role is first, control-plane or worker. It can run again after a failure or a power
# cut.
admin=(kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 20s --cache-dir "$work/cache")
export CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true
phase() { printf 'seedbed: phase %s\nafter %s s\n' "$1" "$SECONDS"; }

# Lets containerd finish what the kubelet has asked for. A container whose start is canceled leaves a cgroup, for which each later start of
# the kubelet waits for seconds.
stop_kubelet() {
  local idle=0 deadline=$((SECONDS + 30))
  if systemctl kill --kill-whom main --signal SIGSTOP kubelet.service 2>/dev/null; then
    while ((idle < 4 && SECONDS < deadline)); do
      if grep -qsx runc /proc/[0-9]*/comm; then idle=0; else idle=$((idle + 1)); fi
      sleep 0.1
    done
    systemctl kill --kill-whom main --signal SIGKILL kubelet.service || true
  fi
  systemctl stop kubelet.service
}

# A kubelet that has not reached the API server waits up to 30 s before it asks for its pods again. So the first node's kubelet is stopped
# until the API objects are updated, but not for long: the API server may need another pod. The time so far shows how slow the machine is.
# On an emulated one, the API server needs minutes, and fails its probes if all pods start beside it.
never=$((1 << 30))
kubelet_rests_until=$never
start_kubelet() { unreachable_services delete && systemctl start kubelet.service && kubelet_rests_until=$never; }
rest_kubelet() { unreachable_services add && stop_kubelet && kubelet_rests_until=$((SECONDS + 30 + (SECONDS < 300 ? SECONDS : 300))); }

# unreachable_services add|delete: without kube-proxy, the API server would wait for a timeout of each webhook and aggregated API.
unreachable_services() {
  [ "$role" = first ] || return 0
  ip route "$1" unreachable "$(sed -n 's/^ *- --service-cluster-ip-range=//p' /etc/kubernetes/manifests/kube-apiserver.yaml)" 2>/dev/null || true
}

# wait_for PROBLEM COMMAND...: runs the command until it succeeds.
wait_for() {
  local deadline=$((SECONDS + 900))
  until "${@:2}" >"$work/output" 2>&1; do
    ((SECONDS < deadline)) || fail "$1 within 900 s: $(tail -n 3 "$work/output")"
    ((SECONDS < kubelet_rests_until)) || start_kubelet
    sleep 0.3
  done
}

# The kubelet starts at boot, with the old addresses and the old revisions of etcd.
stop_node() {
  local task
  # keepalived takes a second to end.
  systemctl --no-block stop keepalived.service
  stop_kubelet
  systemctl start containerd.service
  if [ "$restart" = all ]; then
    for task in $(ctr --namespace k8s.io tasks ls --quiet); do ctr --namespace k8s.io tasks kill --all --signal SIGKILL "$task" || true; done
  else
    kill_control_plane
  fi
  wait_for 'the control plane did not stop' control_plane_is_stopped
}

has_identity() { [ "$(</proc/sys/kernel/hostname)" = "$node" ] && ip -oneline address show to "$address" | grep -q .; }

# Testing the port is cheap, so kubectl runs only when something listens there.
listens() { timeout 1 bash -c ": <\"/dev/tcp/$1/$2\""; }

api_server_is_ready() { listens "$api_server" 6443 && "${admin[@]}" get --raw /readyz; }

# The operator changes this ConfigMap after that of kube-proxy. On control plane nodes, kubelet.conf names their own API server.
has_new_configuration() {
  listens "$api_server" 6443 && kubectl --kubeconfig /etc/kubernetes/kubelet.conf --server "https://$endpoint:6443" --request-timeout 20s \
    get --raw /api/v1/namespaces/kube-system/configmaps/kubeadm-config | grep -F "controlPlaneEndpoint: $endpoint:"
}

# has_changed OBJECTS: succeeds once the operator has given these API objects the addresses and names of this cluster. It does that while
# the phase is readdress.
has_changed() { [ -e "$notices/$1" ]; }

mkdir -p "$work"
# A machine with its memory is a node already. These steps also fit one that had to boot, for which the snapshot was a power cut.
if [ "$restart" = none ] || [ "$restart $role" = 'control-plane worker' ]; then
  renew_on_running_node
  if [ "$role" != worker ]; then
    phase revision
    wait_for 'etcd did not reach the revision from before the restore' raise_revision
    phase watches
    wait_for 'the watches from before the restore did not end' expire_watches
    wait_for 'the API server did not become ready' api_server_is_ready
  fi
  phase 'done'
  exit 0
fi
unmount() { for folder in "$work"/etcd-image*; do ctr --namespace k8s.io images unmount --rm "$folder" >/dev/null 2>&1 || true; done; }
trap unmount EXIT
moves=false
[ "$old_cidr $old_endpoint" = "$node_cidr $endpoint" ] || moves=true
# A member of a pool needs a certificate with its own name, even at the addresses of its source.
[ -z "$server_name" ] || [ "$restart" != all ] || moves=true

phase stop
# Objects name the source's nodes until their controllers have noticed.
[ "$old_cidr" = "$node_cidr" ] || ip route replace unreachable "$old_cidr"
stop_node
update_mounts
if $moves; then
  phase addresses
  readdress_files
fi
renew_certificates
[ "$role" = worker ] || mount_etcd_image
if [ "$role" = first ]; then
  phase etcd
  rebuild_etcd
fi
phase network
systemctl stop keepalived.service
wait_for "the machine did not get the name $node and the address $address" has_identity
keep_former_addresses
[ ! -e /etc/seedbed/pod-routes ] || systemctl restart seedbed-pod-network.service
phase api-server
[ "$role" = first ] || wait_for 'the first control plane node did not start' has_new_configuration
[ "$role" != control-plane ] || join_etcd
start_kubelet
[ "$role" != control-plane ] || wait_for 'this etcd member was not promoted to a voting member' has_vote
[ "$role" = worker ] || systemctl start keepalived.service
if [ "$role" = first ]; then
  wait_for 'etcd did not start' listens "$address" 2379
  wait_for 'the API server did not start' listens "$address" 6443
  rest_kubelet
  phase ready
  wait_for 'the API server did not become ready' api_server_is_ready
  if $awaits_operator; then
    phase readdress
    wait_for 'the operator did not give the Nodes and ConfigMaps their new addresses' has_changed system
    phase kubelet
  fi
  if $moves; then
    # It may have started with the old address. A new kubelet updates its files at once.
    rest_kubelet
    for task in $(running_containers kube-proxy); do ctr --namespace k8s.io tasks kill --signal SIGKILL "$task" || true; done
  fi
  start_kubelet
fi
if $awaits_operator; then
  phase readdress
  wait_for 'cluster-info did not get the new address' has_changed cluster-info
  # The webhook of an ingress controller refuses changes until its pod runs. One that never does must not cost the cluster.
  deadline=$((SECONDS + 180))
  until has_changed applications; do
    ((SECONDS < deadline)) || { echo "seedbed: some Ingresses, HTTPRoutes or Services keep the domain or an address of the source" && break; }
    sleep 0.3
  done
fi
phase 'done'
