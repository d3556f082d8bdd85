package object

import (
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/triflow/triflow/pkg/kube"
)

// Webhook is an admission webhook. A nil selector selects everything.
type Webhook struct {
	Name                              string
	NamespaceSelector, ObjectSelector *metav1.LabelSelector
	Rules                             []struct{ Resources []string }
}

// AdmitsPods reports whether w may be called for pods.
func (w Webhook) AdmitsPods() bool {
	for _, rule := range w.Rules {
		if slices.Contains(rule.Resources, "pods") || slices.Contains(rule.Resources, "*") {
			return true
		}
	}
	return false
}

// Binding grants a role to some subjects. The role has no namespace.
type Binding struct {
	RoleRef  kube.Object
	Subjects []kube.Object
}

// decodeUntyped reduces an object whose desired state is everything but its status, such as a custom resource.
func decodeUntyped(kind string, data []byte) (*Object, error) {
	var header struct{ Metadata metadata }
	if err := json.Unmarshal(data, &header); err != nil {
		return nil, fmt.Errorf("decode %s: %w", kind, err)
	}

	o := newObject(kind, header.Metadata)

	var err error
	switch kind {
	case KindNamespace:
		o.Labels = header.Metadata.Labels
	case KindMutatingWebhooks, KindValidatingWebhooks:
		err = json.Unmarshal(data, &struct{ Webhooks *[]Webhook }{Webhooks: &o.Webhooks})
	case KindRoleBinding, KindClusterRoleBinding:
		o.Binding = &Binding{}
		err = json.Unmarshal(data, o.Binding)
	case KindDisruptionBudget:
		var budget struct {
			Spec struct{ Selector *metav1.LabelSelector }
		}
		err = json.Unmarshal(data, &budget)
		o.PodSelector = budget.Spec.Selector
	case kube.KindApplication, kube.KindKustomization, kube.KindHelmRelease, KindGitRepository, KindOCIRepository:
		o.Definition = decodeDefinition(o, data)
		return o, nil
	}

	if err == nil {
		err = o.decodeDesired(data)
	}
	if err != nil {
		return nil, fmt.Errorf("decode %s: %w", o.Object, err)
	}
	return o, nil
}
