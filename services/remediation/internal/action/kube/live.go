package kube

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	watched "github.com/triflow/triflow/pkg/kube"
)

// liveObject is an object of any kind, as the API server has returned it.
type liveObject struct {
	Kind              string
	metav1.ObjectMeta `json:"metadata"`

	raw map[string]any // all fields
}

func (o *liveObject) UnmarshalJSON(data []byte) error {
	type plain liveObject
	return errors.Join(json.Unmarshal(data, (*plain)(o)), json.Unmarshal(data, &o.raw))
}

func (o *liveObject) ref() ref { return ref{o.Kind, o.Namespace, o.Name} }

// manifest returns nil if o is nil.
func (o *liveObject) manifest() map[string]any {
	if o == nil {
		return nil
	}
	return watched.Manifest(o.Kind, o.raw)
}

// state identifies the desired state of o. It is empty if o is nil or is being deleted.
func (o *liveObject) state() string {
	return objectSnapshot{HasRoutingAnnotations: true}.stateOf(o)
}

// stateOf is like liveObject.state, for a comparison with the states in s.
func (s objectSnapshot) stateOf(o *liveObject) string {
	if o == nil || o.DeletionTimestamp != nil {
		return ""
	}

	desired := runtime.DeepCopyJSON(watched.Desired(o.Kind, o.manifest()))

	// An object without annotations and an object with only a deployment tool's annotations have the same state.
	if watched.HasRoutingAnnotations(o.Kind) {
		annotations, _, _ := unstructured.NestedMap(desired, "metadata", "annotations")
		if len(annotations) == 0 || !s.HasRoutingAnnotations {
			delete(desired, "metadata")
		}
	}

	// An autoscaler may set the replica count at any time.
	if o.ref().isWorkload() {
		unstructured.RemoveNestedField(desired, "spec", "replicas")
	}
	return digest(desired)
}

// writers identifies o with the latest writes to it, other than to its status. Unlike the state, it reveals an edit of the
// metadata, and an edit that was changed back. It is empty if o is nil.
func (o *liveObject) writers() string {
	if o == nil {
		return ""
	}

	entries := filter(o.ManagedFields, func(e metav1.ManagedFieldsEntry) bool { return e.Subresource != "status" })
	return digest(map[string]any{"uid": o.UID, "entries": entries, "metadata": o.manifest()["metadata"]})
}

// findObject returns an object, or nil if it does not exist.
func (c *cluster) findObject(ctx context.Context, at address) (*liveObject, error) {
	o := new(liveObject)

	switch err := c.send(ctx, http.MethodGet, at, o, func(*rest.Request) {}); {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	case o.Kind != at.Kind:
		return nil, refused("%s has the kind %s", at.ref, o.Kind)
	}
	return o, nil
}

// findWrite returns an object just before and after the write with a resource version. Either is nil if the object did not
// exist. ok is false if the API server does not serve these states. By default, it does for 5 to 10 minutes.
func (c *cluster) findWrite(ctx context.Context, at address, resourceVersion string) (before, after *liveObject, ok bool) {
	// The resource versions of one resource are increasing integers.
	version, err := strconv.ParseUint(resourceVersion, 10, 64)
	if err != nil || version < 2 {
		return nil, nil, false
	}

	if after, err = c.findAt(ctx, at, version); err == nil {
		before, err = c.findAt(ctx, at, version-1)
	}
	return before, after, err == nil
}

// findAt is like findObject for an earlier resource version. Only a list can request an exact one.
func (c *cluster) findAt(ctx context.Context, at address, version uint64) (*liveObject, error) {
	collection := at
	collection.inCollection = true

	var found struct{ Items []*liveObject }

	err := c.send(ctx, http.MethodGet, collection, &found, func(req *rest.Request) {
		req.Param("fieldSelector", fields.OneTermEqualSelector("metadata.name", at.Name).String())
		req.Param("resourceVersion", strconv.FormatUint(version, 10))
		req.Param("resourceVersionMatch", string(metav1.ResourceVersionMatchExact))
	})
	if err != nil || len(found.Items) == 0 || found.Items[0].Namespace != at.Namespace {
		return nil, err
	}

	// The items of a list lack their type.
	o := found.Items[0]
	o.Kind = at.Kind
	o.raw["kind"] = at.Kind
	o.raw["apiVersion"] = at.APIVersion

	return o, nil
}

// create creates an object from its manifest.
func (c *cluster) create(ctx context.Context, mode writeMode, at address, manifest map[string]any) (*liveObject, error) {
	body, err := json.Marshal(manifest)
	if err != nil {
		return nil, err
	}

	at.inCollection = true
	result := new(liveObject)

	return result, c.send(ctx, http.MethodPost, at, result, func(req *rest.Request) {
		mode.apply(req.SetHeader("Content-Type", runtime.ContentTypeJSON).Param("fieldManager", watched.RemediationManager).Body(body))
	})
}

// remove deletes o with its dependents, such as the pods of a Job. It returns a conflict if o was modified since it was read.
func (c *cluster) remove(ctx context.Context, mode writeMode, at address, o *liveObject) error {
	options := metav1.DeleteOptions{
		Preconditions:     &metav1.Preconditions{UID: &o.UID, ResourceVersion: &o.ResourceVersion},
		PropagationPolicy: new(metav1.DeletePropagationBackground),
	}

	// The API server ignores the parameters of a deletion that has a body.
	if mode == dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}

	body, err := json.Marshal(options)
	if err != nil {
		return err
	}
	return c.send(ctx, http.MethodDelete, at, nil, func(req *rest.Request) { req.SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body) })
}
