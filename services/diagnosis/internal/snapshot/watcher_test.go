package snapshot

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

func deployment(namespace, name string, services ...string) kube.Target {
	return kube.Target{Object: kube.Object{Kind: "Deployment", Namespace: namespace, Name: name}, Services: services}
}

func reportOf(t *testing.T, v any) *evidencev1.KubernetesReport {
	data, err := json.Marshal(v)
	require.NoError(t, err)
	return &evidencev1.KubernetesReport{Data: data}
}

func TestEditsBelongToTheServicesOfTheirTargets(t *testing.T) {
	for name, test := range map[string]struct {
		target kube.Target
		want   []string
	}{
		"workload of the pods": {deployment("shop", "cart-api"), []string{cartID}},
		"other namespace":      {deployment("staging", "cart-api"), nil},
		"no telemetry":         {deployment("shop", "backup"), nil},
	} {
		edit := reportOf(t, kube.Edit{Time: time.Unix(3, 0), Object: test.target.Object, Operation: kube.Deleted, Targets: []kube.Target{test.target}})

		var entities []string
		for _, e := range build(t, Input{Series: shop(), Watched: scene.Watched{Edits: []*evidencev1.KubernetesReport{edit, edit}}}).Edits {
			if !e.Workload.Unobserved {
				entities = append(entities, e.Entity)
			}
		}
		assert.Equal(t, test.want, entities, name)
	}
}

func TestReportsOfAProblemFormPeriods(t *testing.T) {
	target := deployment("shop", "cart-api")
	report := func(since, at int64, isResolved bool) *evidencev1.KubernetesReport {
		return reportOf(t, kube.Problem{
			Time: time.Unix(at, 0), Since: time.Unix(since, 0), Reason: kube.CrashLoop, Object: target.Object, Message: "It exits.",
			Targets: []kube.Target{target}, Established: true, Resolved: isResolved,
		})
	}

	for name, test := range map[string]struct {
		reports []*evidencev1.KubernetesReport
		want    []evidence.Range
	}{
		"out of order":          {[]*evidencev1.KubernetesReport{report(10, 50, true), report(10, 20, false)}, []evidence.Range{{Start: 10e3, End: 50e3}}},
		"outage of the watcher": {[]*evidencev1.KubernetesReport{report(10, 20, false), report(10, 900, false)}, []evidence.Range{{Start: 10e3, End: 900e3}}},
		"only the end":          {[]*evidencev1.KubernetesReport{report(10, 50, true)}, nil},
		"twice": {
			[]*evidencev1.KubernetesReport{report(10, 20, false), report(10, 50, true), report(60, 70, false)},
			[]evidence.Range{{Start: 10e3, End: 50e3}, {Start: 60e3, End: 70e3}},
		},
	} {
		var periods []evidence.Range
		for _, p := range build(t, Input{Series: shop(), Watched: scene.Watched{Problems: test.reports}}).Problems {
			periods = append(periods, p.Range)
			assert.Equal(t, cartID, p.Entity, name)
			assert.False(t, p.Ongoing, name)
		}
		assert.Equal(t, test.want, periods, name)
	}
}

func TestEstablishedProblemOutlastsItsReports(t *testing.T) {
	target := deployment("shop", "cart-api")

	for age, want := range map[time.Duration]bool{5 * time.Minute: true, 11 * time.Minute: false} {
		last := evidence.Time(1e8).Add(-age).UTC()
		report := reportOf(t, kube.Problem{
			Time: last, Since: last, Reason: kube.CrashLoop, Object: target.Object, Message: "It exits.", Targets: []kube.Target{target}, Established: true,
		})

		problems := build(t, Input{Series: shop(), Watched: scene.Watched{Problems: []*evidencev1.KubernetesReport{report}}}).Problems
		assert.Equal(t, want, problems[0].Ongoing, age)
	}
}
