storageClass: {defaultClass: true}
# It starts within a second, and the chart's probes would notice that only after 5 to 10 seconds.
health:
  startupProbe: {initialDelaySeconds: 1, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 300}
  readinessProbe: {initialDelaySeconds: 0, timeoutSeconds: 10}
  # A busy emulated CPU does not respond within the chart's one second.
  livenessProbe: {timeoutSeconds: 10, failureThreshold: 30}
