image:
  # The image that "make image" built. A released chart sets this to the released image.
  repository: ""
  # Defaults to the appVersion of the chart.
  tag: ""
  pullSecrets: [] # such as [{name: registry}]

# Authentication is always enabled.
auth:
  # A Secret with the key access.yaml and the files that it refers to, mounted at /secrets/access.
  # If empty, the chart generates one token for each role and keeps them across upgrades.
  # "helm template" and Argo CD cannot keep generated tokens, so they require this value.
  existingSecret: ""

tls:
  # A Secret with tls.crt and tls.key. If set, all ports of the Service use TLS.
  existingSecret: ""

# Kubernetes does not allow changing these values after the installation.
persistence:
  # On a smaller volume, the oldest telemetry is deleted sooner. See docs/how-to/storage.md#disk.
  size: 40Gi
  storageClass: "" # defaults to that of the cluster

# The requests suit about 200 services. See docs/how-to/deployment.md#sizing for more.
resources:
  requests: {cpu: 500m, memory: 768Mi}
  limits: {memory: 3Gi}

service:
  # ClusterIP, NodePort or LoadBalancer. Set tls.existingSecret before you expose the tokens to another network.
  type: ClusterIP
  annotations: {}

# Limits the incoming connections of both pods. Outgoing connections are not limited.
networkPolicy:
  enabled: false
  # The peers that may reach OTLP and the sampling endpoints, the web UI and the API, and the metrics of Triflow, such as
  # [{namespaceSelector: {matchLabels: {team: shop}}}]. An empty list allows all. The watcher may always send.
  telemetryFrom: []
  apiFrom: []
  metricsFrom: []

# Exposes the web UI and the API, but not OTLP. Enabled if host is set.
ingress:
  host: ""
  className: ""
  annotations: {}
  # The Secret with the certificate of the host.
  tlsSecret: ""

# URL of the web UI for links in notifications. Defaults to that of the Ingress.
externalURL: ""

alertmanager:
  # One URL for each replica. Put URLs with credentials in a Secret, and use envFrom.
  urls: []

# Reports the edits, problems and events of the cluster. It has a read-only ClusterRole without Secrets.
watcher:
  enabled: true
  namespaces: [] # defaults to all
  # The k8s.cluster.name in telemetry from this cluster. Defaults to remediation.cluster.
  cluster: ""
  # The key of a token with the role send in the Secret of auth.
  tokenKey: send.token
  # With tls.existingSecret, a name in the certificate. Defaults to SERVICE.NAMESPACE.svc.
  tlsServerName: ""
  serviceAccount:
    annotations: {}
  resources:
    requests: {cpu: 20m, memory: 100Mi}
    limits: {memory: 512Mi}

remediation:
  # Existing namespaces that plans may change, each as NAMESPACE or TENANT/NAMESPACE. The chart
  # creates a Role in each. If empty, the pod has no access to the Kubernetes API.
  namespaces: []
  # The k8s.cluster.name in telemetry from this cluster, if it has that attribute.
  cluster: ""
  # Tenants whose plans may cordon nodes, such as [default]. The chart creates a ClusterRole.
  nodeTenants: []
  # Further kinds that plans may revert, always with approval. Without a right, an incident gives the command instead.
  rights:
    # Change, create and remove ResourceQuotas and LimitRanges, and change the labels of the namespace.
    admission: false
    # Change, create and remove ServiceAccounts, Roles and RoleBindings. This lets Triflow grant any right in the namespaces.
    permissions: false
    # Create and remove PersistentVolumeClaims and StatefulSets, and remove ConfigMaps.
    data: false
    # Extends admission to webhooks, admission policies and classes, and permissions to ClusterRoles and their bindings.
    # With either, Triflow can control the whole cluster.
    cluster: false

# A PodMonitor and a PrometheusRule for the health of Triflow. Requires the Prometheus Operator.
monitoring:
  enabled: false
  # kube-prometheus-stack selects only objects whose release label is the name of its Helm release.
  labels:
    release: kube-prometheus-stack

# Settings from docs/reference/commands.md as strings, such as {TRIFLOW_ASSEMBLY_RETENTION: 7d}.
env: {}
# Secrets and ConfigMaps with more settings, such as [{secretRef: {name: triflow-slack}}].
envFrom: []
# Files such as playbooks and CA bundles.
extraVolumes: []
extraVolumeMounts: []

serviceAccount:
  annotations: {}

# The remaining values apply to both pods.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# These defaults satisfy the Pod Security level "restricted". On OpenShift, set the three IDs to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
