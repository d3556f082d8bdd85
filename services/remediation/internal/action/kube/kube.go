package kube

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/rest"

	"github.com/triflow/triflow/pkg/tenant"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/seal"
)

// Config selects the cluster and the parts of it that each tenant may change.
type Config struct {
	Namespaces  []string `name:"kube-namespaces" help:"Kubernetes namespaces that plans may change, each as TENANT/NAMESPACE, or NAMESPACE for the default tenant. Kubernetes actions are disabled if empty."`
	NodeTenants []string `name:"kube-node-tenants" help:"Tenants whose plans may cordon nodes."`
	Kubeconfig  string   `name:"kube-config" help:"Kubeconfig file. Defaults to the service account of the pod."`
	Cluster     string   `name:"kube-cluster" help:"The k8s.cluster.name, or else k8s.cluster.uid, in telemetry from this cluster. If empty, only telemetry with neither attribute selects targets."`
}

// Validate returns an error that lists every invalid field.
func (c Config) Validate() error {
	var errs []error
	for i, entry := range c.Namespaces {
		if id, namespace := splitNamespace(entry); tenant.Validate(id) != nil || len(validation.IsDNS1123Label(namespace)) > 0 {
			errs = append(errs, fmt.Errorf("remediation.kube-namespaces[%d] must be NAMESPACE or TENANT/NAMESPACE, got %q", i, entry))
		}
	}

	for i, id := range c.NodeTenants {
		if len(c.namespacesOf(id)) == 0 {
			errs = append(errs, fmt.Errorf("remediation.kube-node-tenants[%d] must be a tenant in remediation.kube-namespaces, got %q", i, id))
		}
	}
	return errors.Join(errs...)
}

// AllowsNamespace reports whether the plans of a tenant may change a namespace.
func (c Config) AllowsNamespace(tenantID, namespace string) bool {
	return slices.Contains(c.namespacesOf(tenantID), namespace)
}

func (c Config) namespacesOf(tenantID string) []string {
	var namespaces []string
	for _, entry := range c.Namespaces {
		if id, namespace := splitNamespace(entry); id == tenantID {
			namespaces = append(namespaces, namespace)
		}
	}
	return namespaces
}

func splitNamespace(entry string) (tenantID, namespace string) {
	if id, namespace, ok := strings.Cut(entry, "/"); ok {
		return id, namespace
	}
	return tenant.Default, entry
}

// New returns the Kubernetes actions. It loads the credentials but does not contact the cluster. For
// a tenant without allowed namespaces, dry runs return action.ErrNotApplicable.
func New(cfg Config, entities Entities) (action.Set, error) {
	var client *rest.RESTClient
	if len(cfg.Namespaces) > 0 {
		var err error
		if client, err = newClient(cfg.Kubeconfig); err != nil {
			return nil, fmt.Errorf("load Kubernetes credentials (remediation.kube-config): %w", err)
		}
	}
	return NewWithClient(cfg, entities, client), nil
}

// NewWithClient is like New, but uses client instead of cfg.Kubeconfig.
func NewWithClient(cfg Config, entities Entities, client *rest.RESTClient) action.Set {
	c := &cluster{cfg: cfg, entities: entities, client: client, now: time.Now, key: seal.NewKey()}
	return action.Set{
		remediationv1.ActionKind_ACTION_KIND_REVERT:      revertAction{c},
		remediationv1.ActionKind_ACTION_KIND_ROLLBACK:    workloadAction{c, rollback{rollout{c}}},
		remediationv1.ActionKind_ACTION_KIND_RESTART:     workloadAction{c, restart{rollingRestart{rollout{c}}}},
		remediationv1.ActionKind_ACTION_KIND_SCALE:       workloadAction{c, scale{c}},
		remediationv1.ActionKind_ACTION_KIND_EVICT_POD:   evictAction{c},
		remediationv1.ActionKind_ACTION_KIND_CORDON_NODE: cordonAction{c},
	}
}

func notApplicable(format string, args ...any) error {
	return fmt.Errorf("%w: %s", action.ErrNotApplicable, fmt.Sprintf(format, args...))
}

func refused(format string, args ...any) error {
	return fmt.Errorf("%w: %s", action.ErrRefused, fmt.Sprintf(format, args...))
}

func changed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", action.ErrTargetChanged, fmt.Sprintf(format, args...))
}

// nothingToRestore is the result of an undo that did not have to change its target.
func nothingToRestore(r ref) string {
	return fmt.Sprintf("Nothing to restore: %s is already in its previous state", r)
}

func decodeSnapshot[T any](call action.Call) (T, error) {
	var s T
	if err := json.Unmarshal(call.Step().GetSnapshot(), &s); err != nil {
		return s, refused("invalid snapshot in step %s: %v", call.Key(), err)
	}
	return s, nil
}
