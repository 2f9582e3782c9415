apiVersion: k3d.io/v1alpha5
kind: Simple
volumes:
  - volume: $PROJECT/volumes:/var/lib/rancher/k3s/storage
  - volume: $PROJECT/manifests:/var/lib/rancher/k3s/server/manifests/own
  - volume: $PROJECT/greet:/opt/greet
