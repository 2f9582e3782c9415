# Functions that renew the certificates of a node without an API server. $kubelet_certificate is a file from the operator.

# kubeadm gives them a year. The cluster's own renewal follows, with the lifetime of the spec.
renew_control_plane() {
  local copy=$work/renewed path
  rm -rf -- "$copy"
  printf '%s\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: ClusterConfiguration' "kubernetesVersion: $(kubeadm version --output short)" \
    'encryptionAlgorithm: ECDSA-P256' >"$work/renewal.yaml"
  kubeadm_on_copy "$copy" "$work/renewal.yaml" certs renew all || fail 'kubeadm did not renew the certificates'
  # The last is one that control_plane_expires reads, so that a power cut leads to another attempt.
  for path in "$copy"/{*.conf,pki/*.key,pki/etcd/*,pki/*.crt}; do
    path=${path#"$copy"}
    if cmp -s "$copy$path" "/etc/kubernetes$path"; then continue; fi
    cp --preserve=mode -- "$copy$path" /etc/kubernetes/.renewed
    sync /etc/kubernetes/.renewed
    mv -- /etc/kubernetes/.renewed "/etc/kubernetes$path"
  done
  rm -rf -- "$copy"
}

renew_kubelet() {
  local folder=/var/lib/kubelet/pki name=kubelet-client-seedbed-$EPOCHSECONDS.pem
  install -D -m 600 "$kubelet_certificate" "$folder/$name"
  sync "$folder/$name"
  sed -i -E "s#^( *client-(certificate|key))-data: .*#\1: $folder/kubelet-client-current.pem#" /etc/kubernetes/kubelet.conf
  ln -sfn "$folder/$name" "$folder/kubelet-client-current.pem"
}

# renew_certificates: renews those that have expired, or would before the cluster can renew them itself. Sets $has_new_control_plane.
renew_certificates() {
  local margin=300 serving=/var/lib/kubelet/pki/kubelet
  has_new_control_plane=false
  if control_plane_expires "$margin"; then
    renew_control_plane
    has_new_control_plane=true
  fi
  if kubelet_expires "$margin"; then renew_kubelet; fi
  # The kubelet signs this one itself, but only if it is missing.
  if [ -s "$serving.crt" ] && expires "$margin" <"$serving.crt"; then rm -f -- "$serving".{crt,key}; fi
}

# renew_on_running_node: renews those that have expired, and restarts what uses them.
renew_on_running_node() {
  control_plane_expires 0 || kubelet_expires 0 || return 0
  renew_certificates
  if $has_new_control_plane; then kill_control_plane; fi
  # A new kubelet also forgets the back-off of containers that were in a crash loop.
  systemctl restart kubelet.service
}

kill_control_plane() {
  local name task
  for name in $components; do
    for task in $(running_containers "$name"); do ctr --namespace k8s.io tasks kill --signal SIGKILL "$task" || true; done
  done
}
