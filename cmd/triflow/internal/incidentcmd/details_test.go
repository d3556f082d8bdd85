package incidentcmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestIncidentShowsRelease(t *testing.T) {
	settings := &diagnosisv1.KubernetesObject{Kind: "ConfigMap", Namespace: "shop", Name: "cart"}
	cart := &diagnosisv1.KubernetesObject{Kind: "Deployment", Namespace: "shop", Name: "cart"}

	out := ViewFlags{}.FormatIncident(&diagnosisv1.Incident{
		Causes: []*diagnosisv1.Cause{{Candidates: []*diagnosisv1.KubernetesField{{Object: settings, Path: "data.app.yaml"}, {Object: cart}}}},
		Changes: []*diagnosisv1.Change{{
			Implicated: true, Object: settings, OtherEdits: []*diagnosisv1.Change{{Object: cart}},
			Fields: []*diagnosisv1.FieldChange{{Path: "data.app.yaml", Line: 12, Before: "a: 1\n", After: "a: 2\nb: 3\n"}, {Path: "metadata.labels.chart"}},
		}},
	})

	require.Regexp(t, `Candidates: +data.app.yaml of ConfigMap shop/cart\n +Deployment shop/cart\n`, out)
	require.Regexp(t, `Also changed: Deployment shop/cart\n +data.app.yaml line 12:\n +- a: 1\n +\+ a: 2\n +\+ b: 3\n`, out)
	require.NotContains(t, out, "labels")
}
