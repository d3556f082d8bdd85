package alerts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/diff"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestAlertGetsOneOfTwoSimultaneousFaults(t *testing.T) {
	fault := func(cause, harm, route string) *diagnosisv1.Incident {
		return &diagnosisv1.Incident{
			Title: cause + " is faulty", Causes: []*diagnosisv1.Cause{{ServiceId: cause}}, ServiceIds: []string{"web", cause},
			Impact: &diagnosisv1.Impact{Harm: harm}, HarmedOperations: []*diagnosisv1.HarmedOperation{{ServiceId: "web", Operation: route}},
		}
	}

	errors, slowdown := fault("redis", "failed", "GET /order"), fault("search", "slow", "GET /search")
	found := &diagnosisv1.DiagnoseResponse{Diagnosis: errors, Concurrent: []*diagnosisv1.Incident{slowdown}}
	web := diff.Scope{Services: []string{"web"}}

	for _, c := range []struct {
		subject subject
		want    *diagnosisv1.Incident
	}{
		{subject{id: "web", scope: web, symptom: diff.ToneSlow}, slowdown},
		{subject{id: "web", scope: web, symptom: diff.ToneFailed}, errors},
		{subject{symptom: diff.ToneSlow}, slowdown},
		{subject{id: "web", scope: diff.Scope{Services: web.Services, Routes: []string{"/search"}}, symptom: diff.ToneFailed}, slowdown},
		{subject{id: "search", scope: diff.Scope{Services: []string{"search"}}, symptom: diff.ToneFailed}, slowdown},
	} {
		got, others := selectFault(found, c.subject, 0)
		require.Same(t, c.want, got, c.subject)
		require.Len(t, others, 1)
	}

	require.Equal(t, []string{"GET /search"}, routesOf(slowdown, subject{scope: web}))

	facts := &diagnosisv1.Difference{Facts: []*diagnosisv1.Fact{{EntityIds: []string{"redis", "web"}}, {EntityIds: []string{"search"}}, {EntityIds: []string{"web"}}}}
	separate(facts, slowdown, []*diagnosisv1.Incident{errors})

	require.Len(t, facts.GetFacts(), 2)
	require.Equal(t, []string{"search"}, facts.GetFacts()[0].GetEntityIds())
	require.Equal(t, []string{"The facts omit another fault at the same time: redis is faulty"}, facts.GetWarnings())
}
