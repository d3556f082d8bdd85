package kubetest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"
)

const triflowUser = "system:serviceaccount:triflow:triflow-remediation"

// Resource returns an administrator's client for a kind. It ignores namespace for the kinds
// that have none.
func (c *Cluster) Resource(apiVersion, kind, namespace string) dynamic.ResourceInterface {
	if kind == "Node" || kind == "Namespace" || strings.HasPrefix(kind, "Cluster") || strings.HasSuffix(kind, "Class") || strings.HasSuffix(kind, "Configuration") {
		namespace = ""
	}

	resource, _ := meta.UnsafeGuessKindToResource(schema.FromAPIVersionAndKind(apiVersion, kind))
	return c.client.Resource(resource).Namespace(namespace)
}

// Apply applies YAML documents like "kubectl apply --server-side", without forcing conflicts.
func (c *Cluster) Apply(ctx context.Context, namespace, manifests string) error {
	for document := range strings.SplitSeq(manifests, "\n---\n") {
		o := new(unstructured.Unstructured)
		if err := yaml.Unmarshal([]byte(document), o); err != nil {
			return err
		}
		if _, err := c.Resource(o.GetAPIVersion(), o.GetKind(), namespace).Apply(ctx, o.GetName(), o, metav1.ApplyOptions{FieldManager: "deployer"}); err != nil {
			return err
		}
	}
	return nil
}

// AddNamespace creates a namespace in which Triflow has the remediation role, and waits until it
// accepts pods and the role is in effect.
func (c *Cluster) AddNamespace(ctx context.Context, name string) error {
	if err := c.Apply(ctx, name, namespace(name)+binding("RoleBinding", "triflow-remediation")); err != nil {
		return err
	}
	return poll(ctx, func(ctx context.Context) (bool, error) {
		_, err := c.Resource("v1", "ServiceAccount", name).Get(ctx, "default", metav1.GetOptions{})
		return err == nil && c.hasRole(ctx, name), nil
	})
}

// hasRole reports whether the remediation role applies in a namespace. The authorizer reads bindings from a cache, so a
// new one does not apply at once.
func (c *Cluster) hasRole(ctx context.Context, namespace string) bool {
	access := map[string]any{"namespace": namespace, "verb": "patch", "group": "apps", "resource": "deployments"}
	review := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "authorization.k8s.io/v1",
		"kind":       "SubjectAccessReview",
		"spec":       map[string]any{"user": triflowUser, "resourceAttributes": access},
	}}

	result, err := c.Resource(review.GetAPIVersion(), review.GetKind(), "").Create(ctx, review, metav1.CreateOptions{})
	if err != nil {
		return false
	}

	isAllowed, _, _ := unstructured.NestedBool(result.Object, "status", "allowed")

	return isAllowed
}

func (c *Cluster) installRoles(ctx context.Context, root string) error {
	roles, err := os.ReadFile(filepath.Join(root, "deploy/k8s/remediation/rbac.yaml"))
	if err != nil {
		return err
	}
	return c.Apply(ctx, "triflow", namespace("triflow")+string(roles)+"---\n"+binding("ClusterRoleBinding", "triflow-remediation-nodes"))
}

func namespace(name string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %s}}\n---\n", name)
}

func binding(kind, role string) string {
	return fmt.Sprintf(`
apiVersion: rbac.authorization.k8s.io/v1
kind: %s
metadata: {name: %s}
roleRef: {kind: ClusterRole, name: %[2]s}
subjects: [{kind: ServiceAccount, namespace: triflow, name: triflow-remediation}]`, kind, role)
}
