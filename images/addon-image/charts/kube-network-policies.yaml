# The API for policies of administrators needs definitions that the cluster does not have.
adminNetworkPolicy: false
