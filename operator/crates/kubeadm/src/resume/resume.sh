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

# A kubelet that has not reached the API server waits up to 30 s before it asks for its pods again. So that of the first control plane rests
# from the start of the API server until the objects are right, but not for long: the API server may need another pod. The time so far shows
# how slow the machine is. On an emulated one, the API server needs minutes, and fails its probes if all pods start beside it.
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
  for task in $(ctr --namespace k8s.io tasks ls --quiet); do ctr --namespace k8s.io tasks kill --all --signal SIGKILL "$task" || true; done
  wait_for 'the control plane did not stop' control_plane_is_stopped
}

has_identity() { [ "$(</proc/sys/kernel/hostname)" = "$node" ] && ip -oneline address show to "$address" | grep -q .; }

# Testing the port is cheap, so kubectl runs only when something listens there.
listens() { timeout 1 bash -c ": <\"/dev/tcp/$1/$2\""; }

api_server_is_ready() { listens "$api_server" 6443 && "${admin[@]}" get --raw /readyz; }

# The first control plane changes this ConfigMap after that of kube-proxy. On the others, kubelet.conf names their own API server.
has_new_configuration() {
  listens "$api_server" 6443 && kubectl --kubeconfig /etc/kubernetes/kubelet.conf --server "https://$endpoint:6443" --request-timeout 20s \
    get --raw /api/v1/namespaces/kube-system/configmaps/kubeadm-config | grep -F "controlPlaneEndpoint: $endpoint:"
}

# readdress_config_map NAMESPACE NAME [TEXT]: changes the ConfigMap if it exists and contains the text.
readdress_config_map() {
  "${admin[@]}" --namespace "$1" get configmap "$2" --ignore-not-found --output json | readdress >"$work/object.json" || return
  ! grep -qF -- "${3:-}" "$work/object.json" || "${admin[@]}" replace --validate=false --filename "$work/object.json"
}

# A kubelet gives its pods the host address that it finds in its Node, even before it has updated that. Pods with the host's network keep
# it, and Cilium ignores pods whose host address is not that of its node.
readdress_nodes() {
  "${admin[@]}" get nodes --output json | readdress | "${admin[@]}" replace --subresource status --validate=false --filename -
}

# kubeadm takes the names for the certificate from this ConfigMap when a control plane node joins, and when the settings change.
record_certificate_names() {
  local stored=$work/stored.yaml names
  "${admin[@]}" --namespace kube-system get configmap kubeadm-config --output 'jsonpath={.data.ClusterConfiguration}' >"$stored" || return
  edit() { kubectl patch --local --filename "$stored" --type merge --patch "$1" --output "$2"; }
  names=$(edit '{}' 'jsonpath={range .apiServer.certSANs[*]}{@}{"\n"}{end}') || return
  names=$(printf '%s\n' "$names" "${certificate_names[@]}" | sort -u | sed -n 's/..*/"&"/p' | paste --serial --delimiters=,)
  edit "{\"apiServer\": {\"certSANs\": [$names]}}" yaml | sed 's/^/  /; 1i data:\n ClusterConfiguration: |' >"$work/patch.yaml" || return
  "${admin[@]}" --namespace kube-system patch configmap kubeadm-config --type merge --patch-file "$work/patch.yaml"
}

rename_hosts() {
  local kinds=ingresses.networking.k8s.io namespace name kind
  if "${admin[@]}" get crd httproutes.gateway.networking.k8s.io >/dev/null 2>&1; then kinds+=,httproutes.gateway.networking.k8s.io; fi
  "${admin[@]}" get "$kinds" --all-namespaces --output \
    'jsonpath={range .items[*]}{.metadata.namespace} {.metadata.name} {.kind} {.spec}{"\n"}{end}' >"$work/routes" || return
  while read -r namespace name kind _; do
    "${admin[@]}" --namespace "$namespace" get "$kind" "$name" --output json |
      sed "s/\([\".]\)${old_ingress_domain//./\\.}\"/\1$ingress_domain\"/g" | "${admin[@]}" replace --validate=false --filename - || return
  done < <(grep -F "$old_ingress_domain\"" "$work/routes")
}

# Moves the fixed addresses of Services, which MetalLB's annotations or the spec name, into the new node CIDR.
readdress_services() {
  local namespace name fields='{.metadata.annotations} {.spec.loadBalancerIP} {.spec.externalIPs}'
  "${admin[@]}" get services --all-namespaces --output \
    "jsonpath={range .items[*]}{.metadata.namespace} {.metadata.name} $fields{\"\\n\"}{end}" >"$work/services" || return
  while read -r namespace name _; do
    "${admin[@]}" --namespace "$namespace" get service "$name" --output json | readdress |
      "${admin[@]}" replace --validate=false --filename - || return
  done < <(grep -vxFf <(readdress <"$work/services") "$work/services")
}

# Changes the user's objects that name the source. A refusal of one kind does not keep the other from moving.
move_objects() {
  local status=0
  [ "$old_ingress_domain" = "$ingress_domain" ] || rename_hosts || status=1
  [ "$old_cidr" = "$node_cidr" ] || readdress_services || status=1
  return "$status"
}

mkdir -p "$work"
unmount() { for folder in "$work"/etcd-image*; do ctr --namespace k8s.io images unmount --rm "$folder" >/dev/null 2>&1 || true; done; }
trap unmount EXIT
moves=false
[ "$old_cidr $old_endpoint" = "$node_cidr $endpoint" ] || moves=true
# A member of a pool needs a certificate with its own name, even at the addresses of its source.
[ -z "$server_name" ] || moves=true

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
  phase objects
  # Requests are many times faster before all pods start. What a webhook refuses now is repeated then.
  if move_objects; then moved=true; else moved=false; fi
  if ! $moves || readdress_config_map kube-public cluster-info; then published=true; else published=false; fi
  if $moves; then
    wait_for 'the Nodes did not get their new addresses' readdress_nodes
    wait_for 'kube-proxy did not get the new address' readdress_config_map kube-system kube-proxy
    wait_for 'Cilium did not get the new address' readdress_config_map kube-system cilium-config '"seedbed-api-server"'
    wait_for 'kubeadm-config did not get the new address' readdress_config_map kube-system kubeadm-config
    wait_for 'kubeadm-config did not get the former addresses' record_certificate_names
    # It may have started with the old address. A new kubelet updates its files at once.
    rest_kubelet
    for task in $(running_containers kube-proxy); do ctr --namespace k8s.io tasks kill --signal SIGKILL "$task" || true; done
  fi
  start_kubelet
  $published || wait_for 'cluster-info did not get the new address' readdress_config_map kube-public cluster-info
  # The webhook of an ingress controller refuses changes until its pod runs. One that never does must not cost the cluster.
  deadline=$((SECONDS + 180))
  until $moved || move_objects; do
    ((SECONDS < deadline)) || { echo "seedbed: some Ingresses, HTTPRoutes or Services keep the domain or an address of the source" && break; }
    sleep 2
  done
fi
phase 'done'
