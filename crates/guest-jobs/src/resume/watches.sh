# Functions that end all watches from before a restore, while etcd and the API server keep running. $revision is higher than any that
# a client has seen.

# call_etcd METHOD BODY [CURL_OPTION...]: uses the JSON interface, because etcdctl needs a new process for each write.
call_etcd() {
  curl --no-progress-meter --fail-with-body --noproxy '*' --max-time 120 --cacert "$pki/etcd/ca.crt" \
    --cert "$pki/etcd/healthcheck-client.crt" --key "$pki/etcd/healthcheck-client.key" "${@:3}" --data "$2" "https://$address:2379/v3/$1"
}

# write_to_etcd COUNT: makes so many revisions, and prints the last one. The key is /seedbed/revision.
write_to_etcd() {
  call_etcd "kv/put?write=[1-$1]" '{"key": "L3NlZWRiZWQvcmV2aXNpb24="}' --parallel --parallel-max 64 |
    grep -o '"revision": *"[0-9]*' | grep -o '[0-9]*$' | sort -n | tail -n 1
}

raise_revision() {
  local current count=1
  while true; do
    current=$(write_to_etcd "$count") || return
    ((current < revision)) || return 0
    count=$((revision - current < 2000 ? revision - current : 2000))
  done
}

# The API server serves watches from its cache, which it drops only if its own watches of etcd have missed a compacted revision.
expire_watches() (
  local current
  trap 'pkill --signal CONT --exact kube-apiserver || true' EXIT
  # The machine has booted if its memory was damaged, and may have no API server yet.
  pkill --signal STOP --exact kube-apiserver || true
  ss --tcp --kill dport = 2379 >/dev/null || exit
  current=$(write_to_etcd 2) || exit
  call_etcd kv/compaction "{\"revision\": \"$current\"}"
)
