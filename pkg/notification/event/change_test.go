package event

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestCauseHasImplicatedChange(t *testing.T) {
	deploy := &diagnosisv1.Change{Kind: diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY, Service: "api", PreviousVersion: "1", Version: "2", Implicated: true}
	flag := &diagnosisv1.Change{Kind: diagnosisv1.ChangeKind_CHANGE_KIND_FLAG, Service: "api", Description: "cache=off", Implicated: true}
	unrelated := &diagnosisv1.Change{Kind: diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY, Service: "mail"}
	restart := &diagnosisv1.Change{Kind: diagnosisv1.ChangeKind_CHANGE_KIND_RESTART, Service: "api", Implicated: true}
	edit := &diagnosisv1.Change{
		Object: &diagnosisv1.KubernetesObject{Kind: "Deployment", Namespace: "shop", Name: "api"}, Operation: "updated", Implicated: true,
		Fields: []*diagnosisv1.FieldChange{{Path: "limits.memory", Before: "128Mi", After: "40Mi"}, {Path: "spec.replicas", After: "2"}},
	}
	release := &diagnosisv1.Change{Object: edit.Object, Fields: edit.Fields, Implicated: true, Released: true, Description: "Helm release shop/api: URL"}
	file := &diagnosisv1.Change{
		Object: &diagnosisv1.KubernetesObject{Kind: "ConfigMap", Namespace: "shop", Name: "api"}, Operation: "updated", Implicated: true,
		Fields: []*diagnosisv1.FieldChange{{Path: "data.app.yaml", Line: 12, Before: "a: 1\n", After: "a: 2\n"}},
	}

	for want, changes := range map[string][]*diagnosisv1.Change{
		"":                                      {unrelated, restart},
		"Deploy of api from 1 to 2":             {unrelated, restart, deploy},
		"Feature flag change of api: cache=off": {flag},
		"Deployment shop/api: limits.memory from 128Mi to 40Mi":       {deploy, edit},
		"Helm release shop/api: URL":                                  {release},
		"ConfigMap shop/api: data.app.yaml line 12 from a: 1 to a: 2": {file},
	} {
		in := &diagnosisv1.Incident{Causes: []*diagnosisv1.Cause{{Service: "api", ServiceId: "api"}}, Changes: changes}
		require.Equal(t, want, Summarize(in).Cause.Change)

		in.Feedback = &diagnosisv1.Feedback{Service: "db", ServiceId: "db"}
		require.Empty(t, Summarize(in).Cause.Change, "a user corrected the cause")
	}
}

func TestShortenedTextEndsWithAnEllipsis(t *testing.T) {
	fits := strings.Repeat("a", maxTextBytes)

	require.Equal(t, fits, Clip(fits))
	require.Equal(t, fits[3:]+"...", Clip(fits+"b"))
}
