# Stops the containers of a node that shuts down. Each gets its stop signal, and is killed after the grace period of its pod.
set -u
export CONTAINERD_NAMESPACE=k8s.io CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true

# stop_container ID PID LIMIT
stop_container() {
  local metadata grace=30 signal=SIGTERM
  # The kubelet leaves the grace period in an annotation, which containerd stores together with the stop signal of the image.
  metadata=$(ctr containers info "$1" | sed -n '/"io.cri-containerd.container.metadata"/,/}/s/.*"value": "\(.*\)".*/\1/p' | base64 --decode)
  if [[ $metadata =~ \"io.kubernetes.pod.terminationGracePeriod\":\"([0-9]{1,18})\" ]]; then grace=${BASH_REMATCH[1]}; fi
  if [[ $metadata =~ \"StopSignal\":\"([A-Za-z0-9+-]+)\" ]]; then signal=${BASH_REMATCH[1]}; fi
  ctr tasks kill --signal "$signal" "$1"
  # The kubelet, too, gives every container two seconds.
  timeout "$((grace < 2 ? 2 : grace < $3 ? grace : $3))" tail --pid "$2" --sleep-interval 0.2 --follow /dev/null ||
    ctr tasks kill --all --signal SIGKILL "$1"
}

# stop_containers LIMIT FILTER: stops the running containers that match, all at once.
stop_containers() {
  local selected id pid state
  selected=$(ctr containers ls --quiet "labels.\"io.cri-containerd.kind\"==container,$2")
  while read -r id pid state; do
    if [[ $state = RUNNING && $selected = *"$id"* ]]; then stop_container "$id" "$pid" "$1" & fi
  done <<<"$(ctr tasks ls)"
  wait
}

# kube-controller-manager does not release its Lease when it ends, so after the next boot it would wait 15 s for that to expire. With
# several control plane nodes the Lease stays, because their failover has to take as long as in production.
release_lease() {
  local address nodes
  address=$(sed -n 's/^ *- --advertise-address=//p' /etc/kubernetes/manifests/kube-apiserver.yaml 2>/dev/null) || return 0
  request() { timeout 10 kubectl --kubeconfig /etc/kubernetes/admin.conf --server "https://$address:6443" "$1" --raw "$2"; }
  nodes=$(request get '/api/v1/nodes?labelSelector=node-role.kubernetes.io/control-plane' | grep -o '"kubeletVersion":' | wc -l)
  ((nodes != 1)) || request delete /apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager >/dev/null
}

namespace='labels."io.kubernetes.pod.namespace"' name='labels."io.kubernetes.container.name"'
# The limits leave the guest time to unmount its disks before it loses its power, after two minutes.
stop_containers 90 "$namespace!=kube-system"
# The other pods need DNS and the pod network until they have ended.
stop_containers 15 "$namespace==kube-system,$name!=etcd,$name!=kube-apiserver"
((SECONDS > 85)) || release_lease || true
# systemd would stop the API server together with etcd, and wait 90 s for it, because it does not end without etcd. It stores nothing, so it
# only gets the time to withdraw its address, and not the minute for which it would serve the watches of other nodes.
stop_containers 5 "$namespace==kube-system,$name==kube-apiserver"
