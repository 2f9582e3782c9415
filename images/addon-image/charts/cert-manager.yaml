crds: {enabled: true}
# On emulated CPUs, a pod can need minutes to start, and more than a second for a probe.
livenessProbe: {failureThreshold: 30}
webhook:
  readinessProbe: {timeoutSeconds: 10}
  livenessProbe: {timeoutSeconds: 10, failureThreshold: 30}
