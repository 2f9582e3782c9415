#!/bin/sh
# Process 1 of a container machine with extra disks. Each argument is a disk, as DEVICE=NAME.
#
# A container has no udev, so the script creates the links that udev creates in a virtual machine. Then it executes container-init.
set -u

mkdir -p /dev/disk/by-id
for disk; do ln -sfn "../../${disk%%=*}" "/dev/disk/by-id/virtio-${disk#*=}"; done

exec /usr/lib/seedbed/container-init
