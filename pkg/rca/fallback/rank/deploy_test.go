package rank

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// fleet returns a failing web service whose callees were all deployed at the start of the fault. Each
// has one instance on each of two nodes and uses db. add adds the symptoms of a callee.
func fleet(size int, add func(s *scenario, id string)) *scenario {
	s := new(scenario).with(symptom.Errors, "web")
	s.snapshot.Entities = []evidence.Entity{{ID: "db", Kind: evidence.Database}}
	for i := range size {
		id := fmt.Sprint("api", i)
		s.snapshot.Entities = append(s.snapshot.Entities, evidence.Entity{ID: id, Instances: []evidence.Instance{
			{ID: id + "-0", Host: "node-0", Seen: testWindow.Fault}, {ID: id + "-1", Host: "node-1", Seen: testWindow.Fault},
		}})
		s.snapshot.Edges = append(s.snapshot.Edges, evidence.Edge{Caller: id, Callee: "db"})
		add(s.with(symptom.CallErrors, "web>"+id).with(symptom.Errors, id).change(evidence.Deploy, id, time.Second, 2), id)
	}
	return s
}

func TestEachFaultyDeployIsAFault(t *testing.T) {
	// The share of each service in the errors is too small to count as an error origin.
	const size = 16
	s := fleet(size, func(s *scenario, id string) {
		s.add(symptom.OwnErrors, id, symptom.Observation{Strength: 1, Score: 50}).
			add(symptom.ErrorOrigin, id, symptom.Observation{Strength: 0.4, Score: 1.0 / size})
	})
	d := s.rank()
	causes := map[string]bool{}

	for _, fault := range append(d.Concurrent, d) {
		require.Equal(t, knowledge.BadDeploy, fault.Causes[0].Kind)
		require.Equal(t, result.Likely, fault.Verdict, "no old instance ran at the same time")
		causes[fault.Causes[0].Entity] = true
	}
	require.Len(t, causes, size)
}

func TestCommonCauseDuringDeploysIsOneFault(t *testing.T) {
	s := fleet(6, func(s *scenario, id string) {
		s.with(symptom.CallErrors, id+">db")
		s.snapshot.Traces = append(s.snapshot.Traces, evidence.Trace{Start: faultStart - 1, Spans: []evidence.Span{{Parent: -1, Entity: id, Peer: "db"}}})
	})
	s.snapshot.Traces = append(s.snapshot.Traces, evidence.Trace{Start: faultStart.Add(30 * time.Second)})
	d := s.with(symptom.ErrorOrigin, "db").rank()
	require.Equal(t, "db/unavailable_dependency", label(d))
	require.Empty(t, d.Concurrent)
}

func TestFaultsWithoutChangesAreLimited(t *testing.T) {
	s := fleet(6, func(s *scenario, id string) { s.with(symptom.OwnErrors, id) })
	s.snapshot.Changes = nil
	require.Len(t, s.rank().Concurrent, maxFaults-1)
}

func TestCauseOfDeployIsTheSameDuringAndAfterTheRollout(t *testing.T) {
	during := shop().slowPay("pay-0").change(evidence.Deploy, "pay", time.Second, 1).rank().Causes[0]
	require.Equal(t, "2", during.Version)
	require.Empty(t, during.Instances)

	// Only the instances locate a version that telemetry does not show.
	s := shop().slowPay("pay-0").change(evidence.Deploy, "pay", time.Second, 0)
	s.snapshot.Entities[1].Instances[0].Version = ""
	require.Equal(t, "pay/bad_deploy", label(s.rank()))
	require.Equal(t, []string{"pay-0"}, s.rank().Causes[0].Instances)
}

func TestContentionOnAHostIsNotAttributedToADeploy(t *testing.T) {
	for name, test := range map[string]struct{ busy, slow, want string }{
		"contention":               {busy: "node-0", slow: "web api pay search", want: "pay/bad_node"},
		"only callers are slow":    {busy: "node-0", slow: "web api pay", want: "pay/bad_deploy"},
		"the version uses the CPU": {busy: "node-0 pay", slow: "web api pay search", want: "pay/bad_deploy"},
	} {
		s := shop().with(symptom.Latency, "pay", "pay-0").change(evidence.Deploy, "pay", time.Second, 1)
		s.with(symptom.Latency, test.slow).with(symptom.CPU, test.busy)
		s.snapshot.Entities = append(s.snapshot.Entities,
			evidence.Entity{ID: "node-0", Kind: evidence.Host},
			evidence.Entity{ID: "search", Instances: []evidence.Instance{{ID: "search-0", Host: "node-0", Seen: testWindow.Fault}}},
		)

		require.Equal(t, test.want, label(s.rank()), name)
	}
}
