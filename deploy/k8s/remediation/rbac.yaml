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
  - {apiGroups: [apps], resources: [deployments, daemonsets, replicasets], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, patch]}
  - {apiGroups: [apps], resources: [controllerrevisions], verbs: [list]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [batch], resources: [cronjobs, jobs], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [""], resources: [services], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, patch, create]}
  - {apiGroups: [""], resources: [persistentvolumeclaims, serviceaccounts], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
  - {apiGroups: [""], resources: [pods/resize], verbs: [patch]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
---
# Bind this role with a ClusterRoleBinding only if plans may cordon nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: triflow-remediation-nodes
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
---
# Bind this role only if plans may change admission policies. A ClusterRoleBinding includes those outside of namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: triflow-remediation-admission
rules:
  - {apiGroups: [""], resources: [limitranges, resourcequotas], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [""], resources: [namespaces], verbs: [get, patch]}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingadmissionpolicies, validatingadmissionpolicybindings, validatingwebhookconfigurations]
    verbs: [get, list, patch, create, delete]
  - {apiGroups: [node.k8s.io], resources: [runtimeclasses], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [scheduling.k8s.io], resources: [priorityclasses], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get, list, patch, create, delete]}
---
# Bind this role only if plans may change permissions. It lets Triflow grant any right where it is bound.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: triflow-remediation-permissions
rules:
  - {apiGroups: [""], resources: [serviceaccounts], verbs: [get, list, patch, create, delete]}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [rolebindings, roles], verbs: [get, list, patch, create, delete]}
  # Kubernetes lets a client grant rights that it lacks only with these verbs.
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles, roles], verbs: [bind, escalate]}
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings, clusterroles], verbs: [get, list, patch, create, delete]}
---
# Bind this role with a RoleBinding only if plans may create and remove objects that hold data.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: triflow-remediation-data
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [create, delete]}
  - {apiGroups: [""], resources: [configmaps], verbs: [delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, patch, create, delete]}
