# Planted in each ConfigMap.
credential: ""
tag: 1.0.0
# Adds the labels and checksums that most charts have.
markers: false
# Metadata of all objects.
labels: {}
annotations: {}
ownerReferences: []
# The address of another DNS resolver.
resolver: ""

# Each service can have:
#   kind       Deployment, StatefulSet or DaemonSet
#   tag        that of its image
#   settings   keys of its ConfigMap
#   env        variables
#   resources
#   file       the URL to call, near the end of a large file
#   upstream   the URL behind a native sidecar
#   key        whether it reads the Secret api-key
#   hashed     whether the name of its ConfigMap has a hash
services:
  api: {}
  web:
    settings: {CALLS: "http://api:8080/order"}
