apiVersion: v2
name: acme
description: Pebble, an ACME server that validates challenges inside the cluster
version: 1.0.0
# images/addon-installer sets the version of Pebble.
appVersion: ""
