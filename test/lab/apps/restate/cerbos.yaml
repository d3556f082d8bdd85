server:
  # The HTTP gateway of Cerbos accepts only a loopback address for this port. Otherwise it reconnects without a pause.
  grpcListenAddr: 0.0.0.0:3593
  httpListenAddr: ${ADDRESS}:3592
  requestLimits:
    maxResourcesPerRequest: ${MAX_RESOURCES}
storage:
  driver: disk
  disk: {directory: /srv/app/policies, watchForChanges: true}
# This disables Cerbos's usage reports, not OpenTelemetry.
telemetry: {disabled: true}
