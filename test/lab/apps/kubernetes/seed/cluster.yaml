apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: shop}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: shop, namespace: shop}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: pipeline, namespace: shop}}
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: shop}}
  - apiVersion: v1
    kind: Node
    metadata: {name: node-1}
    status: {capacity: {cpu: "32", memory: 128Gi, pods: "500"}}
  - apiVersion: v1
    kind: Node
    metadata: {name: node-2}
    status: {capacity: {cpu: "32", memory: 128Gi, pods: "500"}}
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata: {name: shop, namespace: shop}
    rules: [{apiGroups: [""], resources: [configmaps, pods, secrets], verbs: [get, list, watch]}]
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata: {name: pipeline, namespace: shop}
    rules: [{apiGroups: ["", apps], resources: [configmaps, deployments, pods], verbs: [create, delete, list, patch]}]
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata: {name: pipeline, namespace: shop}
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: pipeline}
    subjects: [{kind: ServiceAccount, name: pipeline}]
