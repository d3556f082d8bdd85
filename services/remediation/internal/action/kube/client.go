package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/retry"

	watched "github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/seal"
)

const (
	pageSize = 250
	// maxListed bounds the objects or entities in one list.
	maxListed = 20_000
)

const (
	kindDeployment  = "Deployment"
	kindStatefulSet = "StatefulSet"
	kindDaemonSet   = "DaemonSet"
	kindReplicaSet  = "ReplicaSet"
	kindRevision    = "ControllerRevision"
	kindAutoscaler  = "HorizontalPodAutoscaler"
	kindPod         = "Pod"
	kindNode        = "Node"
	kindService     = "Service"
	kindConfigMap   = "ConfigMap"

	kindSecret         = "Secret"
	kindClaim          = "PersistentVolumeClaim"
	kindServiceAccount = "ServiceAccount"
	kindEvent          = "Event"
)

// ref identifies an object, or a collection if Name is empty.
type ref struct{ Kind, Namespace, Name string }

func targetOf(call action.Call) ref {
	t := call.Step().GetTarget()
	return ref{t.GetKind(), t.GetNamespace(), t.GetName()}
}

func (r ref) String() string { return r.Kind + " " + path.Join(r.Namespace, r.Name) }

func (r ref) isWorkload() bool {
	return r.Kind == kindDeployment || r.Kind == kindStatefulSet || r.Kind == kindDaemonSet
}

// target returns r as a target that is changed under the lease of owner.
func (r ref) target(owner ref) *remediationv1.Target {
	return &remediationv1.Target{
		Kind: r.Kind, Namespace: r.Namespace, Name: r.Name,
		Lease: path.Join("kubernetes", owner.Kind, owner.Namespace, owner.Name),
	}
}

// address locates an object or a collection in the API.
type address struct {
	ref
	// APIVersion is such as "v1" or "apps/v1".
	APIVersion string
	// inCollection sends the request for an object to its collection.
	inCollection bool
	subresource  string
}

// address returns the address of an object whose kind has a constant in this package.
func (r ref) address() address {
	switch r.Kind {
	case kindPod, kindNode, kindService, kindConfigMap, kindClaim, kindServiceAccount, kindEvent:
		return address{ref: r, APIVersion: "v1"}
	case kindAutoscaler:
		return address{ref: r, APIVersion: "autoscaling/v2"}
	}
	return address{ref: r, APIVersion: "apps/v1"}
}

func (a address) prefix() string {
	if strings.Contains(a.APIVersion, "/") {
		return "/apis/" + a.APIVersion
	}
	return "/api/" + a.APIVersion
}

// builtInResource returns the plural of the kind, which is the name of each built-in resource.
func (a address) builtInResource() string {
	plural, _ := meta.UnsafeGuessKindToResource(schema.GroupVersionKind{Kind: a.Kind})
	return plural.Resource
}

// mayBeCustom reports whether a custom resource definition may serve the kind. The group of a definition must have a dot.
func (a address) mayBeCustom() bool { return strings.Contains(a.APIVersion, ".") }

// cluster accesses the API server on behalf of the tenant in the context.
type cluster struct {
	cfg      Config
	entities Entities
	client   *rest.RESTClient // nil if no namespace is allowed
	now      func() time.Time
	key      seal.Key
}

func newClient(kubeconfig string) (*rest.RESTClient, error) {
	load := rest.InClusterConfig
	if kubeconfig != "" {
		load = func() (*rest.Config, error) { return clientcmd.BuildConfigFromFlags("", kubeconfig) }
	}

	cfg, err := load()
	if err != nil {
		return nil, err
	}

	cfg.UserAgent, cfg.WarningHandler = watched.RemediationManager, rest.NoWarnings{}
	cfg.QPS = 50
	cfg.Burst = 100
	cfg.Timeout = 15 * time.Second
	return rest.UnversionedRESTClientFor(dynamic.ConfigFor(cfg))
}

// authorize checks that the tenant may access an object. Objects outside of namespaces belong to the operator of Triflow.
func (c *cluster) authorize(ctx context.Context, at address) error {
	id := tenant.FromContext(ctx)

	// A custom resource may also have the kind Node or Namespace.
	resource := at.builtInResource()
	if at.mayBeCustom() && resource != "secrets" {
		resource = ""
	}

	switch {
	case resource == "secrets":
		return refused("Triflow does not read or change Secrets")
	case resource == "nodes" && !slices.Contains(c.cfg.NodeTenants, id):
		return refused("tenant %s is not in remediation.kube-node-tenants", id)
	case resource == "nodes":
	case at.Namespace == "" && resource != "namespaces" && (id != tenant.Default || len(c.cfg.namespacesOf(id)) == 0):
		return refused("%s is in no namespace, so only plans of the tenant %s may change it", at.ref, tenant.Default)
	case at.Namespace == "" && resource != "namespaces":
	case !c.cfg.AllowsNamespace(id, cmp.Or(at.Namespace, at.Name)):
		return refused("namespace %q is not in remediation.kube-namespaces for tenant %s", cmp.Or(at.Namespace, at.Name), id)
	}
	return nil
}

// resourceOf returns the name of the resource in the path of an object. It is refused, and is not
// mistaken for a missing object, if the API server does not serve the kind.
func (c *cluster) resourceOf(ctx context.Context, at address) (string, error) {
	if !at.mayBeCustom() {
		return at.builtInResource(), nil
	}

	response, err := c.client.Get().MaxRetries(0).AbsPath(at.prefix()).DoRaw(ctx)
	if apierrors.IsNotFound(err) {
		return "", refused("the API server does not serve %s", at.APIVersion)
	}
	if err != nil {
		return "", fmt.Errorf("list the resources of %s: %w", at.APIVersion, err)
	}

	resource, err := watched.FindResource(response, at.APIVersion, at.Kind)
	if err != nil {
		return "", refused("%v", err)
	}

	return resource.Name, nil
}

// do is like send for an object whose kind has a constant in this package.
func (c *cluster) do(ctx context.Context, method string, r ref, out any, configure func(*rest.Request)) error {
	// Without a namespace, the request would concern all of them.
	if r.Namespace == "" && r.Kind != kindNode {
		return refused("the namespace of %s is unknown", r)
	}
	return c.send(ctx, method, r.address(), out, configure)
}

// send sends one request and decodes the response into out, unless it is nil. All requests go through
// send, which enforces the tenant's allowlist. Permanent rejections wrap action.ErrRefused.
func (c *cluster) send(ctx context.Context, method string, at address, out any, configure func(*rest.Request)) error {
	if err := c.authorize(ctx, at); err != nil {
		return err
	}

	resource, err := c.resourceOf(ctx, at)
	if err != nil {
		return err
	}

	// Automatic retries would skip the read that must precede each write.
	r := at.ref
	req := c.client.Verb(method).MaxRetries(0).AbsPath(at.prefix()).NamespaceIfScoped(r.Namespace, r.Namespace != "").Resource(resource)

	if r.Name != "" && !at.inCollection {
		req.Name(r.Name)
	}
	if at.subresource != "" {
		req.SubResource(at.subresource)
	}

	configure(req)
	if err := req.Error(); err != nil {
		return refused("%s: %v", r, err)
	}

	result := req.Do(ctx)
	switch err := result.Error(); {
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return fmt.Errorf("%w: %w", action.ErrRefused, err)
	case err != nil:
		return fmt.Errorf("%s %s: %w", method, r, err)
	case out == nil:
		return nil
	}

	body, _ := result.Raw()
	return json.Unmarshal(body, out)
}

func (c *cluster) get(ctx context.Context, r ref, out any) error {
	return c.do(ctx, http.MethodGet, r, out, func(*rest.Request) {})
}

// getSame is like get, but returns action.ErrTargetChanged unless the object exists with the given UID.
func (c *cluster) getSame(ctx context.Context, r ref, uid types.UID, out metav1.Object) error {
	err := c.get(ctx, r, out)
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}

	isDeleted := err != nil || out.GetDeletionTimestamp() != nil
	if isDeleted || out.GetUID() != uid {
		return changed("%s was deleted or replaced", r)
	}
	return nil
}

// list returns the objects in a namespace that match selector, or all if it is nil.
func list[T any](ctx context.Context, c *cluster, kind, namespace string, selector *metav1.LabelSelector) ([]T, error) {
	var items []T
	for next := ""; len(items) < maxListed; {
		var page struct {
			Metadata metav1.ListMeta
			Items    []T
		}
		err := c.do(ctx, http.MethodGet, ref{Kind: kind, Namespace: namespace}, &page, func(req *rest.Request) {
			req.Param("limit", strconv.Itoa(pageSize)).Param("continue", next)
			if selector != nil {
				req.Param("labelSelector", metav1.FormatLabelSelector(selector))
			}
		})
		if err != nil {
			return nil, err
		}

		items = append(items, page.Items...)
		next = page.Metadata.Continue
		if next == "" {
			return items, nil
		}
	}
	return nil, refused("there are more than %d objects of kind %s", maxListed, kind)
}

// writeMode determines whether the API server stores a change or only validates it.
type writeMode int

const (
	persist writeMode = iota
	dryRun
)

func (mode writeMode) apply(req *rest.Request) {
	if mode == dryRun {
		req.Param("dryRun", metav1.DryRunAll)
	}
}

// patch replaces fields, which are keyed by JSON pointer. It returns a conflict unless the object is
// at resourceVersion. Unlike a merge, a replacement also removes list items and map keys.
func (c *cluster) patch(ctx context.Context, mode writeMode, r ref, resourceVersion string, fields map[string]any, out any) error {
	var operations []objectdiff.Operation
	for pointer, value := range fields {
		operations = append(operations, objectdiff.Operation{Op: "add", Path: pointer, Value: value})
	}
	return c.sendPatch(ctx, mode, r.address(), resourceVersion, operations, out)
}

// sendPatch is like patch for any operations.
func (c *cluster) sendPatch(ctx context.Context, mode writeMode, at address, resourceVersion string, operations []objectdiff.Operation, out any) error {
	// A failed "test" operation would be indistinguishable from a validation error.
	condition := objectdiff.Operation{Op: "replace", Path: "/metadata/resourceVersion", Value: resourceVersion}

	body, err := json.Marshal(append([]objectdiff.Operation{condition}, operations...))
	if err != nil {
		return err
	}

	return c.send(ctx, http.MethodPatch, at, out, func(req *rest.Request) {
		mode.apply(req.SetHeader("Content-Type", string(types.JSONPatchType)).Param("fieldManager", watched.RemediationManager).Body(body))
	})
}

// retryOnConflict repeats a read followed by a patch. Conflicts are common, because each status
// update changes the resource version.
func retryOnConflict(update func() error) error {
	return retry.RetryOnConflict(wait.Backoff{Steps: 20, Duration: 10 * time.Millisecond, Factor: 1.2, Jitter: 1}, update)
}
