package kube

import (
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

// Manifest returns the manifest that creates an object again. object is decoded JSON from the API, and is not modified.
// The result lacks the fields that the API server and controllers assign.
func Manifest(kind string, object map[string]any) map[string]any {
	manifest := maps.Clone(object)
	delete(manifest, "status")

	all, _ := object["metadata"].(map[string]any)
	metadata := map[string]any{}

	for _, field := range []string{"name", "namespace", "labels", "annotations", "ownerReferences"} {
		if value := all[field]; value != nil {
			metadata[field] = value
		}
	}

	manifest["metadata"] = metadata
	manifest = runtime.DeepCopyJSON(manifest)

	annotations, _ := nestedMap(manifest, "metadata", "annotations")
	maps.DeleteFunc(annotations, func(key string, _ any) bool { return isAssignedAnnotation(key) })

	switch kind {
	case "ServiceAccount":
		delete(manifest, "secrets")
	case "PersistentVolumeClaim":
		unstructured.RemoveNestedField(manifest, "spec", "volumeName")
	case "Job":
		removeJobIdentity(manifest)
	}
	return manifest
}

// isAssignedAnnotation reports whether an annotation describes one instance of an object, and not its desired state.
func isAssignedAnnotation(key string) bool {
	prefix, _, _ := strings.Cut(key, "/")

	switch prefix {
	case "deployment.kubernetes.io", "deprecated.daemonset.template.generation", "pv.kubernetes.io", "volume.kubernetes.io", "volume.beta.kubernetes.io":
		return key != "volume.beta.kubernetes.io/storage-class"
	}
	return key == "kubectl.kubernetes.io/last-applied-configuration"
}

// removeJobIdentity removes the selector and the labels that contain the UID of a Job.
func removeJobIdentity(job map[string]any) {
	if isManual, _, _ := unstructured.NestedBool(job, "spec", "manualSelector"); isManual {
		return
	}

	unstructured.RemoveNestedField(job, "spec", "selector")

	for _, label := range []string{"controller-uid", "batch.kubernetes.io/controller-uid"} {
		unstructured.RemoveNestedField(job, "metadata", "labels", label)
		unstructured.RemoveNestedField(job, "spec", "template", "metadata", "labels", label)
	}
}

// Desired returns the fields of a manifest whose changes are edits. The result shares its values with the manifest.
func Desired(kind string, manifest map[string]any) map[string]any {
	desired := maps.Clone(manifest)
	for _, field := range []string{"apiVersion", "kind", "metadata"} {
		delete(desired, field)
	}

	if HasRoutingAnnotations(kind) {
		desired["metadata"] = routingMetadata(manifest)
	}

	// The scheduler and admission read the metadata of these kinds.
	switch kind {
	case "Node":
		desired["spec"] = nodeSpec(manifest)
		desired["metadata"] = metadataFields(manifest, "labels")
	case "Namespace":
		delete(desired, "spec")
		fallthrough
	case "ServiceAccount", "StorageClass":
		desired["metadata"] = metadataFields(manifest, "labels", "annotations")
	}
	return desired
}

func metadataFields(manifest map[string]any, fields ...string) map[string]any {
	metadata := map[string]any{}

	for _, field := range fields {
		if values, exists := nestedMap(manifest, "metadata", field); exists {
			metadata[field] = values
		}
	}
	return metadata
}

// nodeSpec returns the part of the spec of a node that operators set.
func nodeSpec(node map[string]any) map[string]any {
	all, _ := nestedMap(node, "spec")
	spec := map[string]any{}

	if all["unschedulable"] != nil {
		spec["unschedulable"] = all["unschedulable"]
	}

	var lasting []any

	taints, _ := all["taints"].([]any)
	for _, item := range taints {
		taint, _ := item.(map[string]any)

		if key, _ := taint["key"].(string); !IsTransientTaint(key) {
			lasting = append(lasting, taint)
		}
	}

	if lasting != nil {
		spec["taints"] = lasting
	}
	return spec
}

// IsTransientTaint reports whether a controller sets the taint with a key to reflect the state of a node.
func IsTransientTaint(key string) bool {
	for _, prefix := range []string{"node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "karpenter.sh/", "node.cilium.io/"} {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return strings.HasSuffix(key, "ClusterAutoscaler")
}

// nestedMap returns an object within another one, without copying it.
func nestedMap(object map[string]any, field ...string) (nested map[string]any, exists bool) {
	value, _, _ := unstructured.NestedFieldNoCopy(object, field...)
	nested, exists = value.(map[string]any)

	return nested, exists
}
