package kube

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/triflow/triflow/pkg/kube/objectdiff"
)

const restartedAt = "kubectl.kubernetes.io/restartedAt"

// podTemplate is a decoded PodTemplateSpec.
type podTemplate map[string]any

// metadata returns a non-nil copy of the labels or annotations.
func (t podTemplate) metadata(field string) map[string]string {
	if m, ok, _ := unstructured.NestedStringMap(t, "metadata", field); ok {
		return m
	}
	return map[string]string{}
}

// digest identifies the template. It omits the given annotations.
func (t podTemplate) digest(omit ...string) string {
	annotations := t.metadata("annotations")
	for _, key := range omit {
		delete(annotations, key)
	}
	return digest(map[string]any{"labels": t.metadata("labels"), "annotations": annotations, "spec": t["spec"]})
}

// equivalent reports whether two templates differ by at most a restart.
func (t podTemplate) equivalent(other podTemplate) bool {
	return t.digest(restartedAt) == other.digest(restartedAt)
}

// images returns the container images, sorted.
func (t podTemplate) images() []string {
	var images []string
	for field, value := range objectdiff.Flatten("spec", t["spec"]) {
		if strings.HasSuffix(field, "].image") {
			images = append(images, value)
		}
	}
	slices.Sort(images)
	return images
}

// containers returns the init containers and the containers.
func (t podTemplate) containers() []map[string]any {
	return slices.Concat(items(t, "spec", "initContainers"), items(t, "spec", "containers"))
}

// imageVersions returns the tags and digests of the container images.
func (t podTemplate) imageVersions() []string {
	var versions []string
	for _, image := range t.images() {
		name, imageDigest, _ := strings.Cut(path.Base(image), "@")
		_, tag, _ := strings.Cut(name, ":")
		versions = append(versions, tag, imageDigest, tag+"@"+imageDigest)
	}
	return versions
}

// versionMarkers returns the other usual sources of service.version, by label, annotation or path.
func (t podTemplate) versionMarkers() map[string]string {
	const label, annotation = "app.kubernetes.io/version", "resource.opentelemetry.io/service.version"
	labels := t.metadata("labels")
	markers := map[string]string{label: labels[label], "version": labels["version"], annotation: t.metadata("annotations")[annotation]}

	for field, value := range objectdiff.Flatten("spec", t["spec"]) {
		if !strings.HasSuffix(field, ".env[OTEL_RESOURCE_ATTRIBUTES].value") {
			continue
		}

		for attribute := range strings.SplitSeq(value, ",") {
			if v, ok := strings.CutPrefix(strings.TrimSpace(attribute), "service.version="); ok {
				markers[field] = v
			}
		}
	}
	return markers
}

// revision is a ReplicaSet of a Deployment, or a ControllerRevision of another workload.
type revision struct {
	name     string
	number   int64
	created  time.Time
	template podTemplate
	// written is the last time at which the revision was restored or scaled.
	written    time.Time
	conditions []condition
}

// owns reports whether p was created from the revision.
func (r revision) owns(p pod) bool {
	owner, hash := p.Metadata.controller(), p.Metadata.Labels["controller-revision-hash"]
	switch owner.Kind {
	case kindStatefulSet:
		return r.name == hash
	case kindDaemonSet:
		return r.name == owner.Name+"-"+hash
	}
	return r.name == owner.Name
}

// revisions returns the history of w, latest first.
func (c *cluster) revisions(ctx context.Context, w *workload) ([]revision, error) {
	type spec struct{ Template podTemplate }
	type object struct {
		Metadata metav1.ObjectMeta
		Spec     spec
		Data     struct{ Spec spec }
		Revision int64
		Status   struct{ Conditions []condition }
	}
	kind := kindRevision
	if w.Kind == kindDeployment {
		kind = kindReplicaSet
	}

	objects, err := list[object](ctx, c, kind, w.Namespace, w.Spec.Selector)
	var history []revision
	for _, o := range objects {
		if !metav1.IsControlledBy(&o.Metadata, w) {
			continue
		}

		r := revision{
			name: o.Metadata.Name, number: o.Revision, template: o.Data.Spec.Template,
			created: o.Metadata.CreationTimestamp.Time, written: lastWrite(o.Metadata.ManagedFields), conditions: o.Status.Conditions,
		}
		if kind == kindReplicaSet {
			r.number, _ = strconv.ParseInt(o.Metadata.Annotations["deployment.kubernetes.io/revision"], 10, 64) // 0 if adopted
			r.template = o.Spec.Template
			unstructured.RemoveNestedField(r.template, "metadata", "labels", "pod-template-hash")
		}
		delete(r.template, "$patch")
		history = append(history, r)
	}
	slices.SortFunc(history, func(a, b revision) int { return cmp.Compare(b.number, a.number) })
	return history, err
}

func findRevision(history []revision, templateDigest string) (revision, bool) {
	return first(history, func(r revision) bool { return r.template.digest() == templateDigest })
}
