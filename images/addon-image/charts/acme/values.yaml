# Whether to create the ClusterIssuer. The installer turns it on if the cluster has the add-on cert-manager.
clusterIssuer: false
# The name of the ClusterIssuer.
issuerName: acme
# The class of the Ingresses that respond to challenges. If empty, they get the default class.
ingressClassName: ""
# The lifetime of the issued certificates. Let's Encrypt's have 90 days.
validitySeconds: 7776000
