# Where Argo CD finds this repository. `kubectl seedbed up --gitops` replaces the URL by its own argument.
apiVersion: v1
kind: ConfigMap
metadata:
  name: seedbed-repository
data:
  url: https://git.example.com/team/clusters.git
