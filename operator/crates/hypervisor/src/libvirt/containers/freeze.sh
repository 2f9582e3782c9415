#!/bin/sh
# Freezes the root file system until the file thaw exists, and fails after $1 tenths of a second. Because the guest runs the script, the
# machine does not stay frozen if the operator dies.
set -e
mkdir -p /run/seedbed
rm -f /run/seedbed/thaw /run/seedbed/frozen
fsfreeze --freeze /
: >/run/seedbed/frozen
tries=0
until [ -e /run/seedbed/thaw ] || [ "$tries" -ge "$1" ]; do
  sleep 0.1
  tries=$((tries + 1))
done
fsfreeze --unfreeze /
[ "$tries" -lt "$1" ]
