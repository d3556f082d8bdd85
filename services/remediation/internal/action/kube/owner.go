package kube

import (
	"cmp"
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	watched "github.com/triflow/triflow/pkg/kube"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// causeOwner recognizes the workloads that run the service of a cause, in the namespace that its edit affects. It does
// not depend on pods or their telemetry, because the edit may prevent both.
type causeOwner struct {
	// name is that of the service.
	name string
	// namespace is that of its workloads.
	namespace string
	// reported is the workload that the telemetry of the service selects, if any.
	reported ref
	// service is the spec of the Kubernetes Service with that name, if any.
	service map[string]any
	// inKnownCluster is false if remediation.kube-cluster is set but the cause has no cluster name.
	inKnownCluster bool
}

func (o causeOwner) includes(w *workload) bool {
	return w.ref() == o.reported || w.Name == o.name || selects(o.service, w)
}

// locate returns the owner of a cause that has an edit. It fails if the cause is in another cluster or namespace.
func (c *cluster) locate(ctx context.Context, r action.Request) (causeOwner, error) {
	target, clusterName := refOf(r.Edit().GetObject()), r.Incident.GetCluster()
	reports, err := c.serviceReports(ctx, r, lookback)
	if err != nil {
		return causeOwner{}, err
	}
	if clusterName != "" && clusterName != c.cfg.Cluster {
		return causeOwner{}, notApplicable("the incident is in cluster %q, but remediation.kube-cluster is %q", clusterName, c.cfg.Cluster)
	}

	// Some objects affect the pods of other namespaces.
	namespace := target.Namespace
	if namespace == "" || watched.IsPermission(target.Kind) {
		namespace = cmp.Or(r.Edit().GetRevert().GetWorkload().GetNamespace(), namespace)
	}

	owner := causeOwner{name: serviceName(r.Cause), namespace: namespace, inKnownCluster: clusterName == c.cfg.Cluster}
	if reports = filter(reports, func(rep report) bool { return rep.namespace != "" }); len(reports) > 0 && namespace != "" {
		if reports, err = c.inCluster(reports); err != nil {
			return owner, err
		}

		reports = filter(reports, func(rep report) bool { return rep.namespace == namespace })
		if len(reports) == 0 {
			return owner, refused("service %q is not reported from the namespace of %s", r.Cause.GetService(), target)
		}

		owner.inKnownCluster = true
		w, err := c.resolveWorkload(ctx, reports, r.Cause)
		if err == nil {
			owner.reported = w.ref()
		} else if !action.IsPermanent(err) {
			return owner, err
		}
	}

	if namespace == "" {
		return owner, nil
	}

	service, err := c.findService(ctx, namespace, owner.name)
	if service != nil {
		owner.service = service.Spec
	}
	return owner, err
}

// serviceName returns the name of the service of a cause. A service without telemetry is known by the address
// that its callers use, such as "cart.shop.svc:8080". That of a database follows its product, as in "redis@cache.shop".
func serviceName(cause *diagnosisv1.Cause) string {
	address := cause.GetService()[strings.LastIndex(cause.GetService(), "@")+1:]
	host, _, _ := strings.Cut(address, ":")
	name, _, _ := strings.Cut(host, ".")
	return name
}

// findService returns a Service, or nil if it does not exist.
func (c *cluster) findService(ctx context.Context, namespace, name string) (*valueObject, error) {
	if len(validation.IsDNS1123Label(name)) > 0 {
		return nil, nil
	}

	service := new(valueObject)
	err := c.get(ctx, ref{kindService, namespace, name}, service)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return service, err
}

// selects reports whether the spec of a Service selects the pods of w.
func selects(spec map[string]any, w *workload) bool {
	selector, _, _ := unstructured.NestedStringMap(spec, "selector")
	return len(selector) > 0 && labels.SelectorFromSet(selector).Matches(labels.Set(w.Spec.Template.metadata("labels")))
}

// workloads returns the workloads in a namespace. There are none if it is empty, as for the edit of a node.
func (c *cluster) workloads(ctx context.Context, namespace string) (all []*workload, err error) {
	if namespace == "" {
		return nil, nil
	}

	for _, kind := range []string{kindDeployment, kindStatefulSet, kindDaemonSet} {
		found, err := list[*workload](ctx, c, kind, namespace, nil)
		if err != nil {
			return nil, err
		}

		for _, w := range found {
			w.Kind = kind // list items have none
			all = append(all, w)
		}
	}
	return all, nil
}

// getEdited reads the object of an edit.
func (c *cluster) getEdited(ctx context.Context, r ref, out metav1.Object) error {
	err := c.get(ctx, r, out)
	if apierrors.IsNotFound(err) || out.GetDeletionTimestamp() != nil {
		return refused("%s does not exist or is being deleted", r)
	}
	return err
}
