package kube

import "slices"

// IsPermission reports whether the objects of a kind grant access to the API, or are the identity of pods.
func IsPermission(kind string) bool {
	return slices.Contains([]string{"ServiceAccount", "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"}, kind)
}

// IsAdmission reports whether the API server applies the objects of a kind when a pod is created. They can reject the
// pod or set its defaults, and have no effect on the pods that exist.
func IsAdmission(kind string) bool {
	return SetsDefaults(kind) || slices.Contains([]string{
		"Namespace", "ResourceQuota", "ValidatingWebhookConfiguration", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding",
	}, kind)
}

// SetsDefaults reports whether a pod keeps values from the objects of a kind for all its life.
func SetsDefaults(kind string) bool {
	return slices.Contains([]string{"LimitRange", "MutatingWebhookConfiguration", "ServiceAccount", "PriorityClass", "RuntimeClass"}, kind)
}

// HoldsData reports whether data can be lost with an object of a kind.
func HoldsData(kind string) bool {
	return slices.Contains([]string{"PersistentVolumeClaim", "StatefulSet", "ConfigMap"}, kind)
}

// HasRollouts reports whether an object of a kind replaces its pods when its template changes.
func HasRollouts(kind string) bool {
	return kind == "Deployment" || kind == "StatefulSet" || kind == "DaemonSet"
}

// IsReplaceable reports whether creating and removing an object of a kind undo each other. A namespace takes its objects
// with it, and a kubelet registers its own node.
func IsReplaceable(kind string) bool { return kind != "Namespace" && kind != "Node" }
