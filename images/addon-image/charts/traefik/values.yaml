# The image's tag. It is the version of Traefik.
version: ""
# The address of the Service. All names in the cluster's ingress domain resolve to it.
address: ""
replicas: 1
# Further arguments of Traefik, such as --log.level=DEBUG.
arguments: []
resources: {}
