apiVersion: v1
kind: ServiceAccount
metadata:
  name: triflow-remediation
---
# Bind this role with a RoleBinding in each namespace that plans may change.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: triflow-remediation
rules:
  - {apiGroups: [apps], resources: [deployments, statefulsets, daemonsets], verbs: [get, list, patch]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get, list]}
  - {apiGroups: [apps], resources: [controllerrevisions], verbs: [list]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list]}
  - {apiGroups: [""], resources: [services, configmaps], verbs: [get, patch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims, serviceaccounts], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
---
# Bind this role with a ClusterRoleBinding only if plans may cordon nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: triflow-remediation-nodes
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
