# docs/guides/ci.md describes the inputs. Their defaults are in action/inputs.sh, which has to know whether an input was set.
name: Seedbed
description: Gives a job a Kubernetes cluster of its own, and deletes the cluster when the job ends.
inputs:
  version:
    description: The Seedbed version to download from the GitHub releases of this Action's repository. Without version and package, the Action uses the kubectl-seedbed on the PATH, or else downloads its own version. A version of kind is ignored.
  package:
    description: The path of the Seedbed tarball, seedbed-VERSION-linux-amd64.tar.gz, to install instead.
  install_only:
    description: With true, the Action only puts the plugin on the PATH. The default is false.
  as_kind:
    description: With true, the Action behaves like helm/kind-action. The cluster has kind's names, its context is added to the job's kubeconfig, and later steps find kind on the PATH. The default is true if the Action chooses its version itself or gets a version of kind.
  kubeconfig:
    description: The path at which the cluster's kubeconfig is written. Without as_kind, the file must not exist, and the default is a temporary file.
  wait:
    description: How long the Action waits for the cluster before it fails. The default is 15m. With as_kind, a short value does not fail the step.
  ignore_failed_clean:
    description: With true, the job does not fail if the cluster cannot be deleted. The default is false.
  cluster_name:
    description: The name of the new cluster. The default is chart-testing.
  config:
    description: The path of a kind or k3d config file.
  ignore_unsupported:
    description: With true, the cluster is created even if Seedbed does not support all settings in the config file. The default is false.
  node_image:
    description: A node image of kind, whose tag selects the Kubernetes version. The image is not pulled.
  kubernetes_version:
    description: The Kubernetes version, such as v1.35.4. With snapshot, this must be the version of the snapshot.
  addons:
    description: The built-in add-ons to install, separated by commas or spaces, or none. The default is local-path-provisioner, or what the config file implies.
  cloud_provider:
    description: With true, the add-on metallb gives addresses to LoadBalancer Services. The default is false.
  pack:
    description: The path or URL of a packed release, which saves the build of the guest image.
  snapshot:
    description: The path of an exported snapshot from which the cluster starts.
  machines:
    description: The machine type, which is kvm, container or emulated. The default is kvm if it works, and container otherwise.
  verbosity:
    description: With a number above 0, the Action prints each step of starting Seedbed. The default is 0.
  pool:
    description: The ClusterPool from which to claim a cluster, instead of creating one on the runner.
  lifetime:
    description: The time after which the operator deletes the claimed cluster, in case the runner cannot. The default is 6h.
  namespace:
    description: The namespace of the ClusterPool. The default is that of the context.
  seed_kubeconfig:
    description: The path of a kubeconfig for the seed cluster that has the ClusterPool. The default is the runner's kubeconfig.
  seed_context:
    description: The context of that seed cluster. The default is the current context.
outputs:
  kubeconfig:
    description: The path of the cluster's kubeconfig, which later steps also find in KUBECONFIG.
  cluster_name:
    description: The name of the DevCluster.
  LOCAL_REGISTRY:
    description: The address of the registry from which the nodes pull first. It is empty for a claimed cluster.
runs:
  using: node24
  main: action/main.js
  post: action/post.js
  post-if: always()
