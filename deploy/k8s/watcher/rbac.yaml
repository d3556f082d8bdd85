apiVersion: v1
kind: ServiceAccount
metadata:
  name: triflow-watcher
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: triflow-watcher
rules:
  - {apiGroups: [""], resources: [configmaps, events, nodes, persistentvolumeclaims, pods, resourcequotas, services], verbs: [list, watch]}
  - {apiGroups: [apps], resources: [daemonsets, deployments, replicasets, statefulsets], verbs: [list, watch]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: triflow-watcher
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: triflow-watcher}
subjects:
  - {kind: ServiceAccount, name: triflow-watcher}
