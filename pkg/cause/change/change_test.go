package change

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/kube"
)

func TestCausesThatOneEditExplainsAreNoRivals(t *testing.T) {
	const (
		onset       = evidence.Time(3_600_000)
		lookupError = "dial tcp: lookup api on 10.96.0.10:53: server misbehaving"
	)

	corefile := evidence.Edit{Entity: "coredns", Resolver: true, Edit: kube.Edit{
		Time: onset.Add(-2 * time.Second).UTC(), Operation: kube.Updated, Object: kube.Object{Kind: "ConfigMap", Namespace: "kube-system", Name: "coredns"},
		Fields: []kube.FieldChange{{Path: "data.Corefile", Before: "kubernetes cluster.local", After: "kubernetes cluster.lokal"}},
	}}

	cause := func(id string, kind knowledge.Kind, errorText string, confidence float64) result.Cause {
		return result.Cause{Entity: id, Kind: kind, Mechanism: kind, ErrorText: errorText, Confidence: confidence, Tied: true, Path: []string{id}}
	}

	explain := func(second result.Cause) result.Diagnosis {
		d := result.Diagnosis{Verdict: result.Inconclusive, Causes: []result.Cause{cause("api", knowledge.DNSFailure, lookupError, 0.43), second}}
		d.Window.Fault = evidence.Range{Start: onset, End: onset.Add(time.Minute)}

		return Explain(WithEdits(&evidence.Snapshot{Edits: []evidence.Edit{corefile}}), d)
	}

	merged := explain(cause("billing", knowledge.DNSFailure, lookupError, 0.34))
	require.Len(t, merged.Causes, 1)
	require.Equal(t, "coredns", merged.Causes[0].Entity)
	require.InDelta(t, 0.43+0.34, merged.Causes[0].Confidence, 1e-9)
	require.False(t, merged.Causes[0].Tied)

	rivals := explain(cause("billing", knowledge.Unknown, "null pointer", 0.34))
	require.Len(t, rivals.Causes, 2)
	require.Equal(t, "coredns", rivals.Causes[0].Entity)
	require.Equal(t, result.Inconclusive, rivals.Verdict)
}

func TestScalingBesideAReleaseIsAnotherChange(t *testing.T) {
	now := time.Unix(3600, 0)
	source := kube.Source{Tool: kube.Helm, Object: kube.Object{Kind: "Release", Namespace: "shop", Name: "cart"}}

	release := &evidence.Edit{Edit: kube.Edit{
		Time: now, Operation: kube.Updated, Object: kube.Object{Kind: "ConfigMap", Namespace: "shop", Name: "cart"},
		Manager: "helm", Released: true, Source: source,
	}}

	withoutManager := func(f kube.FieldChange) *evidence.Edit {
		return &evidence.Edit{Edit: kube.Edit{
			Time: now.Add(-10 * time.Second), Operation: kube.Updated, Object: kube.Object{Kind: "Deployment", Namespace: "shop", Name: "cart"},
			Source: source, Fields: []kube.FieldChange{f},
		}}
	}

	require.False(t, isSameChange(release, withoutManager(kube.FieldChange{Path: "spec.replicas", Before: "2", After: "3"})))
	require.True(t, isSameChange(release, withoutManager(kube.FieldChange{Path: "spec.minReadySeconds", Before: "5"})))
}

func TestDeletionExplainsOnlyTheHarmUntilTheObjectExistsAgain(t *testing.T) {
	const onset = evidence.Time(3_600_000)

	service := kube.Object{Kind: "Service", Namespace: "shop", Name: "api"}
	otherPort := []kube.FieldChange{{Path: "spec.ports[0].port", Before: "8080", After: "80"}}

	tests := map[string]struct {
		gap, harm time.Duration
		fields    []kube.FieldChange
		want      kube.Operation
	}{
		"harm continues after a second":     {gap: time.Second, harm: time.Minute, fields: otherPort, want: kube.Created},
		"harm continues after a long gap":   {gap: 50 * time.Second, harm: 2 * time.Minute, fields: otherPort, want: kube.Created},
		"harm ends with the gap":            {gap: 50 * time.Second, harm: time.Minute, fields: otherPort, want: kube.Deleted},
		"object returns with same settings": {gap: time.Second, harm: time.Minute, want: kube.Deleted},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			deletion := kube.Edit{Time: onset.UTC(), Operation: kube.Deleted, Object: service, Revert: &kube.Revert{Manifest: []byte("{}")}}
			creation := kube.Edit{
				Time: onset.Add(tt.gap).UTC(), Operation: kube.Created, Object: service, Fields: tt.fields, Revert: &kube.Revert{ResourceVersion: "7"},
			}

			s := WithEdits(&evidence.Snapshot{Edits: []evidence.Edit{{Entity: "api", Edit: deletion}, {Entity: "api", Edit: creation}}})

			d := result.Diagnosis{Verdict: result.Likely, Causes: []result.Cause{
				{Entity: "api", Kind: knowledge.Down, Mechanism: knowledge.Down, ErrorText: "connection refused", Confidence: 0.8, Path: []string{"api"}},
			}}
			d.Window.Fault = evidence.Range{Start: onset, End: onset.Add(tt.harm)}

			explained, suspect := explainFirst(s, d)
			require.NotNil(t, suspect)
			require.Equal(t, tt.want, suspect.Operation)

			if step := explained.Causes[0].NextSteps[0]; tt.want == kube.Deleted {
				require.Equal(t, "Find out why Service shop/api was deleted. It was created again "+tt.gap.String()+" later.", step.Text)
				require.Empty(t, step.Command)
			}
		})
	}
}

func TestNewSettingsOfARecreatedWorkloadExplainItsErrors(t *testing.T) {
	const onset = evidence.Time(3_600_000)

	workload := kube.Object{Kind: "Deployment", Namespace: "shop", Name: "api"}

	deletion := kube.Edit{Time: onset.Add(-2 * time.Second).UTC(), Operation: kube.Deleted, Object: workload}
	creation := kube.Edit{
		Time: onset.Add(30 * time.Second).UTC(), Operation: kube.Created, Object: workload, Revert: &kube.Revert{ResourceVersion: "7"},
		Fields: []kube.FieldChange{{Path: kube.TemplatePath + "spec.containers[app].env[MODE].value", After: "strict"}},
	}

	s := WithEdits(&evidence.Snapshot{Edits: []evidence.Edit{{Entity: "api", Edit: deletion}, {Entity: "api", Edit: creation}}})

	d := result.Diagnosis{Verdict: result.Likely, Causes: []result.Cause{
		{Entity: "api", Kind: knowledge.Unknown, Mechanism: knowledge.Unknown, ErrorText: "unsupported currency", Confidence: 0.8, Path: []string{"api"}},
	}}
	d.Window.Fault = evidence.Range{Start: onset, End: onset.Add(3 * time.Minute)}

	require.Equal(t, "Deployment shop/api was created again with other settings", Explain(s, d).Causes[0].Title)
}
