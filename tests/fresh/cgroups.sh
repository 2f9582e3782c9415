# shellcheck shell=bash
# Gives the fresh machine cgroups of its own.
#
# libvirt names the group of a container machine after a process ID, and `down` removes the groups whose process it does not find. With
# shared groups and separate process IDs, the fresh machine and this computer would each take the other's container machines for ended.

has_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# Prints the mount point and the controllers of each hierarchy of cgroup v1.
v1_hierarchies() {
  local controllers
  while IFS=: read -r _ controllers _; do
    if [ -n "$controllers" ] && [ -d "/sys/fs/cgroup/${controllers#name=}" ]; then echo "/sys/fs/cgroup/${controllers#name=} $controllers"; fi
  done </proc/self/cgroup
}

# cgroup_folders NAME: prints the group's folder in each hierarchy. With cgroup v1, it is below the caller's group and keeps its limits. In
# cgroup v2, a group with processes cannot give controllers to its children.
cgroup_folders() {
  local folder controllers own
  if has_cgroup_v2; then
    echo "/sys/fs/cgroup/$1"
    return
  fi
  while read -r folder controllers; do
    own=$(sed -n "s/^[0-9]*:$controllers://p" /proc/self/cgroup)
    echo "$folder${own%/}/$1"
  done < <(v1_hierarchies)
}

# join_cgroups NAME: creates the groups, and moves this process into them.
join_cgroups() {
  local folder file folders
  mapfile -t folders < <(cgroup_folders "$1")
  for folder in "${folders[@]}"; do
    mkdir "$folder"
    # New cpuset groups of cgroup v1 have neither processors nor memory nodes.
    for file in cpuset.cpus cpuset.mems; do
      has_cgroup_v2 || [ ! -e "$folder/$file" ] || cat "$folder/../$file" >"$folder/$file"
    done
    echo "$$" >"$folder/cgroup.procs"
  done
}

# mount_cgroups ROOT: mounts the hierarchies below ROOT. In a cgroup namespace, they start at the group of this process.
mount_cgroups() {
  local top=$1/sys/fs/cgroup folder controllers controller
  if has_cgroup_v2; then
    mount -t cgroup2 cgroup2 "$top"
    mkdir "$top/init"
    echo "$$" >"$top/init/cgroup.procs"
    for controller in $(<"$top/cgroup.controllers"); do echo "+$controller" >"$top/cgroup.subtree_control"; done
    return
  fi
  mount -t tmpfs -o mode=755 tmpfs "$top"
  while read -r folder controllers; do
    mkdir "$1$folder"
    mount -t cgroup -o "${controllers/#name=/none,name=}" cgroup "$1$folder"
    [[ $controllers != *,* ]] || for controller in ${controllers//,/ }; do ln -s "$controllers" "$top/$controller"; done
  done < <(v1_hierarchies)
}

# remove_cgroups NAME: waits until the groups have no processes, and removes them.
remove_cgroups() {
  local folder deadline=$((EPOCHSECONDS + 60))
  while read -r folder; do
    while [ -d "$folder" ] && ! find "$folder" -depth -type d -delete 2>/dev/null; do
      [ "$EPOCHSECONDS" -lt "$deadline" ] || { echo "after a minute, processes of the fresh machine still run in $folder" >&2 && return 1; }
      sleep 0.2
    done
  done < <(cgroup_folders "$1")
}
