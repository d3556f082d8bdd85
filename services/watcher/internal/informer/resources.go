package informer

import (
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// Resource is a resource of the Kubernetes API.
type Resource struct {
	// Prefix is the path of the group and version, such as "/apis/apps/v1".
	Kind, Prefix, Name string
	// Global is true if the objects have no namespace, or concern those of other namespaces.
	Global bool
}

// decode is like object.Decode. The items of a list do not have their API version.
func (r Resource) decode(data []byte) (*object.Object, error) {
	o, err := object.Decode(r.Kind, data)
	if o != nil {
		_, o.APIVersion, _ = strings.Cut(strings.TrimPrefix(r.Prefix, "/"), "/")
	}
	return o, err
}

// Resources returns the resources that the watcher always reads. They must match its role in deploy/. A cluster may
// lack some of them.
func Resources() []Resource {
	const (
		core, apps, batch, networking = "/api/v1", "/apis/apps/v1", "/apis/batch/v1", "/apis/networking.k8s.io/v1"
		admission, rbac               = "/apis/admissionregistration.k8s.io/v1", "/apis/rbac.authorization.k8s.io/v1"
		fluxSources                   = "/apis/source.toolkit.fluxcd.io/v1"
	)

	return []Resource{
		{Kind: object.KindDeployment, Prefix: apps, Name: "deployments"},
		{Kind: object.KindStatefulSet, Prefix: apps, Name: "statefulsets"},
		{Kind: object.KindDaemonSet, Prefix: apps, Name: "daemonsets"},
		{Kind: object.KindReplicaSet, Prefix: apps, Name: "replicasets"},
		{Kind: object.KindJob, Prefix: batch, Name: "jobs"},
		{Kind: object.KindCronJob, Prefix: batch, Name: "cronjobs"},
		{Kind: object.KindPod, Prefix: core, Name: "pods"},
		{Kind: object.KindService, Prefix: core, Name: "services"},
		{Kind: object.KindConfigMap, Prefix: core, Name: "configmaps"},
		{Kind: object.KindClaim, Prefix: core, Name: "persistentvolumeclaims"},
		{Kind: object.KindQuota, Prefix: core, Name: "resourcequotas"},
		{Kind: object.KindNode, Prefix: core, Name: "nodes", Global: true},
		{Kind: object.KindEvent, Prefix: core, Name: "events"},
		{Kind: object.KindIngress, Prefix: networking, Name: "ingresses"},
		{Kind: object.KindNetworkPolicy, Prefix: networking, Name: "networkpolicies"},
		{Kind: object.KindEndpointSlice, Prefix: "/apis/discovery.k8s.io/v1", Name: "endpointslices"},
		{Kind: object.KindAutoscaler, Prefix: "/apis/autoscaling/v2", Name: "horizontalpodautoscalers"},

		{Kind: object.KindNamespace, Prefix: core, Name: "namespaces", Global: true},
		{Kind: object.KindLimitRange, Prefix: core, Name: "limitranges"},
		{Kind: object.KindServiceAccount, Prefix: core, Name: "serviceaccounts"},
		{Kind: object.KindDisruptionBudget, Prefix: "/apis/policy/v1", Name: "poddisruptionbudgets"},
		{Kind: object.KindPriorityClass, Prefix: "/apis/scheduling.k8s.io/v1", Name: "priorityclasses", Global: true},
		{Kind: object.KindRuntimeClass, Prefix: "/apis/node.k8s.io/v1", Name: "runtimeclasses", Global: true},
		{Kind: object.KindStorageClass, Prefix: "/apis/storage.k8s.io/v1", Name: "storageclasses", Global: true},
		{Kind: object.KindMutatingWebhooks, Prefix: admission, Name: "mutatingwebhookconfigurations", Global: true},
		{Kind: object.KindValidatingWebhooks, Prefix: admission, Name: "validatingwebhookconfigurations", Global: true},
		{Kind: object.KindAdmissionPolicy, Prefix: admission, Name: "validatingadmissionpolicies", Global: true},
		{Kind: object.KindAdmissionBinding, Prefix: admission, Name: "validatingadmissionpolicybindings", Global: true},
		{Kind: object.KindRole, Prefix: rbac, Name: "roles"},
		{Kind: object.KindRoleBinding, Prefix: rbac, Name: "rolebindings"},
		{Kind: object.KindClusterRole, Prefix: rbac, Name: "clusterroles", Global: true},
		{Kind: object.KindClusterRoleBinding, Prefix: rbac, Name: "clusterrolebindings", Global: true},

		{Kind: kube.KindApplication, Prefix: "/apis/argoproj.io/v1alpha1", Name: "applications", Global: true},
		{Kind: kube.KindKustomization, Prefix: "/apis/kustomize.toolkit.fluxcd.io/v1", Name: "kustomizations", Global: true},
		{Kind: kube.KindHelmRelease, Prefix: "/apis/helm.toolkit.fluxcd.io/v2", Name: "helmreleases", Global: true},
		{Kind: object.KindGitRepository, Prefix: fluxSources, Name: "gitrepositories", Global: true},
		{Kind: object.KindOCIRepository, Prefix: fluxSources, Name: "ocirepositories", Global: true},
	}
}

// Discover returns the resource of a kind outside the core group. It fails if the API server does not serve that kind.
func Discover(ctx context.Context, client rest.Interface, kind schema.GroupVersionKind) (Resource, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	prefix := "/apis/" + kind.GroupVersion().String()

	data, err := client.Get().AbsPath(prefix).DoRaw(ctx)
	if err != nil {
		return Resource{}, fmt.Errorf("list the resources of %s: %w", kind.GroupVersion(), err)
	}

	r, err := kube.FindResource(data, kind.GroupVersion().String(), kind.Kind)
	if err != nil {
		return Resource{}, err
	}

	return Resource{Kind: r.Kind, Prefix: prefix, Name: r.Name, Global: !r.Namespaced}, nil
}
