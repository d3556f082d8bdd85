package rank

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestCalleeIsComparedAcrossItsCallers(t *testing.T) {
	failing := func(callee string, instances ...string) *scenario {
		return shop().with(symptom.Errors, "web").with(symptom.CallErrors, "web>api api>"+callee).
			add(symptom.Errors, "api", symptom.Observation{Strength: 1, Score: 200, During: 0.5, Instances: instances}).
			add(symptom.ErrorOrigin, callee, symptom.Observation{Strength: 1, Score: 1})
	}
	var normal symptom.Observation
	unanswered := shop().failingAPI().with(symptom.Unanswered, "api>pay").with(symptom.ErrorOrigin, "pay").
		add(symptom.CallLatency, "api>pay", symptom.Observation{Before: 0.01, During: 0.001})
	invalid := shop().failingAPI().with(symptom.CallErrors, "api>db").
		add(symptom.ErrorOrigin, "db", symptom.Observation{Strength: 1, Score: 1, ErrorText: `column "discount" does not exist`})
	for name, test := range map[string]struct {
		*scenario
		want      string
		confirmed bool
	}{
		"all callers":                      {failing("db").with(symptom.CallErrors, "pay>db"), "db/unavailable_dependency", true},
		"the only caller":                  {failing("db"), "db/unavailable_dependency", true},
		"one of two callers":               {failing("db").add(symptom.CallErrors, "pay>db", normal), "db/unavailable_dependency", false},
		"an invalid statement":             {invalid, "api/errors", false},
		"the only caller, without answers": {unanswered, "pay/down", true},
		"one instance":                     {failing("db", "api-0"), "api/bad_instance", false},
		"one deployed caller":              {failing("db").add(symptom.CallErrors, "pay>db", normal).change(evidence.Deploy, "api", time.Second, 2), "api/bad_deploy", false},
		"one restarted caller":             {failing("pay").add(symptom.CallErrors, "web>pay", normal).change(evidence.Restart, "api", time.Second, 0), "api/bad_config", false},
	} {
		t.Run(name, func(t *testing.T) {
			d := test.rank()
			require.Equal(t, test.want, label(d))
			require.Equal(t, test.confirmed, d.Verdict == Confirmed)
			require.Empty(t, d.Concurrent)
		})
	}

	fewCalls := symptom.Observation{Strength: 0.1, During: 1}
	d := failing("db").add(symptom.CallErrors, "pay>db", fewCalls).change(evidence.Restart, "api", time.Second, 0).rank()
	require.Contains(t, d.Symptoms, "db", "the few calls of the other caller fail too")
}

func TestDelaysOnTheWayToOneHostAreOneFault(t *testing.T) {
	s := colocated().with(symptom.CallLatency, "web0>api0 web1>api1").with(symptom.Transit, "web0>api0 web1>api1")
	for i := range s.snapshot.Entities[4:] {
		s.snapshot.Entities[4+i].Instances[0].Host = "other-vm"
	}

	d := s.rank()
	require.Equal(t, "vm", d.Causes[0].Node)
	require.NotEqual(t, Confirmed, d.Verdict)
	require.Empty(t, d.Concurrent)
}
