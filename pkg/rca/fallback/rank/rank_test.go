package rank

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestFirstCause(t *testing.T) {
	tripled := symptom.Observation{Strength: 1, Score: 20, Before: 10, During: 30}
	tiny := symptom.Observation{Strength: 1, Score: 500, Before: 0.001, During: 0.004}
	for _, test := range []struct {
		name, want string
		*scenario
	}{
		{"slow code", "pay/slow_code", shop().slowPay()},
		{"errors", "pay/errors", shop().failingPay("declined")},
		{"timeouts without retries", "pay/slow_code", shop().slowPay().failingPay("canceled").with(symptom.TrafficDown, "db")},
		{"retries of a failing callee", "pay/errors", shop().failingPay("declined").with(symptom.Retries, "api>pay").with(symptom.TrafficUp, "pay")},
		{"queueing at a callee", "pay/queueing", shop().slowAPI().with(symptom.CallLatency, "api>pay").with(symptom.Transit, "api>pay")},
		{"unanswered calls", "pay/down", shop().failingAPI().with(symptom.CallErrors, "api>pay").with(symptom.Unanswered, "api>pay")},
		{"silence", "pay/down", shop().with(symptom.Silence, "pay")},
		{"CPU makes callees appear slow", "api/cpu", shop().slowDatabase().with(symptom.SelfTime, "api").with(symptom.CPU, "api")},
		{"memory with garbage collection", "pay/memory", shop().slowPay().with(symptom.CPU, "pay").with(symptom.Memory, "pay")},
		{"connection leak", "api/pool_exhaustion", shop().slowAPI().with(symptom.PoolWait, "api>db")},
		{"slow database fills the pool", "db/slow_dependency", shop().slowDatabase().with(symptom.PoolWait, "api>db")},
		{"full disk of a callee", "pay/disk", shop().failingPay("disk full").
			add(symptom.ErrorLogs, "api web", symptom.Observation{Strength: 1, Score: 100, ErrorText: "disk full"})},
		{"full disk", "pay/disk", shop().failingPay("write: no space left on device")},
		{"timeout that mentions a pool", "pay/errors", shop().failingPay("HTTPConnectionPool(host='a', port=80): Read timed out.")},
		{"errors during warm-up", "pay/errors", shop().failingPay("declined").with(symptom.CriticalPath, "pay").
			add(symptom.SelfTime, "pay", symptom.Observation{Strength: 1, Score: 8, Before: 0.003, During: 0.009})},
		{"database down", "db/unavailable_dependency", shop().failingAPI().with(symptom.CallErrors, "api>db")},
		{"lock timeouts", "db/slow_dependency", shop().failingAPI().
			with(symptom.CallErrors, "api>db").add(symptom.ErrorOrigin, "db", symptom.Observation{Strength: 1, Score: 1, ErrorText: "canceling statement due to lock timeout"})},
		{"negligible self time", "db/slow_dependency", shop().slowDatabase().add(symptom.SelfTime, "api web", tiny)},
		{"overload", "pay/overload", shop().slowPay().with(symptom.TrafficUp, "web api pay")},
		{"lag", "pay/consumer_lag", shop().with(symptom.Lag, "pay")},
		{"early return", "api/changed_code_path", shop().with(symptom.CodePath, "api").with(symptom.TrafficDown, "pay")},
		{"delay that traces do not confirm", "web/changed_code_path", shop().with(symptom.CodePath, "web").slowAPI().
			with(symptom.SelfTime, "api").add(symptom.CriticalPath, "web api pay", symptom.Observation{})},
		{"errors seen only by a proxy", "api/changed_code_path", shop().add(symptom.CodePath, "api", tripled).with(symptom.Errors, "ingress")},
		{"lost context", "api/lost_context", shop().with(symptom.LostContext, "api").with(symptom.CodePath, "api")},
		{"latency alone", "api/unknown", shop().slowAPI()},
		{"logs alone", "a/errors", new(scenario).with(symptom.ErrorLogs, "a")},
		{"metrics without a graph", "b/cpu", new(scenario).with(symptom.Latency, "a b c").with(symptom.CPU, "b")},
		{"deploy", "pay/bad_deploy", shop().slowPay().change(evidence.Deploy, "pay", time.Second, 2)},
		{"CPU surge with a changed path", "pay/cpu", shop().with(symptom.CPU, "pay").with(symptom.CodePath, "pay")},
		{"flag", "pay/bad_config", shop().with(symptom.CodePath, "pay").change(evidence.Flag, "pay", time.Second, 0)},
		{"deploy of a victim", "pay/slow_code", shop().slowPay().change(evidence.Deploy, "api", time.Second, 2)},
		{"earlier harmless deploy", "pay/slow_code", shop().slowPay().change(evidence.Deploy, "pay", 3*time.Minute, 2)},
		{"deploy after the onset", "pay/slow_code", shop().slowPay().change(evidence.Deploy, "pay", -40*time.Second, 2)},
		{"healthy canary", "pay/bad_instance", shop().slowPay("pay-1").change(evidence.Deploy, "pay", time.Second, 1)},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := test.rank()
			require.Equal(t, test.want, label(d))
			require.Empty(t, d.Concurrent)

			for _, c := range d.Changes {
				require.Equal(t, test.name == "deploy" || test.name == "flag", c.Implicated, c.Assessment)
			}
			slices.Reverse(test.observations)
			require.Equal(t, d, test.rank(), "the order of observations must not matter")
		})
	}
}

func TestCauseNamesInstanceOrVersion(t *testing.T) {
	c := shop().slowPay("pay-0").rank().Causes[0]
	require.Equal(t, "Instance pay-0 of pay is slow", c.Title)
	require.Equal(t, []string{"pay-0"}, c.Instances)
	require.Equal(t, knowledge.SlowCode, c.Mechanism)

	c = shop().slowPay("pay-0").change(evidence.Deploy, "pay", 10*time.Minute, 1).rank().Causes[0]
	require.Equal(t, knowledge.BadDeploy, c.Kind)
	require.Equal(t, "2", c.Version)
}

func TestTitleStatesThatSeveralInstancesFail(t *testing.T) {
	s := shop().failingAPI().with(symptom.ErrorOrigin, "pay").
		with(symptom.OwnErrors, "pay", "pay-0", "pay-1").with(symptom.ErrorLogs, "pay", "pay-0", "pay-1")
	require.Equal(t, "Instances pay-0 and pay-1 of pay are failing", s.rank().Causes[0].Title)
}

func TestChangeAloneIsNoCause(t *testing.T) {
	d := shop().change(evidence.Deploy, "pay", time.Second, 2).rank()
	require.Empty(t, d.Causes)
	require.Equal(t, result.Inconclusive, d.Verdict)
	require.Equal(t, "pay has no symptoms.", d.Changes[0].Assessment)
}

func TestExplanationThroughCycle(t *testing.T) {
	s := shop().failingPay("card declined").change(evidence.Deploy, "pay", time.Second, 2)
	s.snapshot.Edges = append(s.snapshot.Edges, evidence.Edge{Caller: "pay", Callee: "api"})
	d := s.rank()
	c := d.Causes[0]
	require.Equal(t, result.Likely, d.Verdict)
	require.Equal(t, []string{"pay", "api", "web"}, c.Path)
	require.Equal(t, []string{"api", "pay", "web"}, c.Affected)
	require.Equal(t, "card declined", c.ErrorText)
	require.Len(t, c.Evidence, 2, "four observations of errors are one piece of evidence")
	var steps []string
	for _, step := range c.Why {
		steps = append(steps, step.Entity+"/"+string(step.Evidence.Kind))
	}
	require.Equal(t, []string{"api/call_errors", "pay/call_errors", "pay/error_origin", "pay/new_version"}, steps)
	require.Contains(t, d.Rejected, result.Rejection{Entity: "api", Kind: knowledge.Errors, Reason: "api depends on pay, whose fault explains its symptoms."})
}

func TestIndependentFaults(t *testing.T) {
	s := shop().slowDatabase().failingPay("declined")
	d := s.rank("pay")
	require.Equal(t, "pay/errors", label(d))
	require.Len(t, d.Concurrent, 1)
	require.Equal(t, "db/slow_dependency", label(d.Concurrent[0]))
	require.Equal(t, result.Confirmed, d.Verdict)
	require.Equal(t, "db/slow_dependency", label(s.rank("db")))
}

func TestEqualEvidenceIsATie(t *testing.T) {
	s := new(scenario).with(symptom.Latency, "a b")
	d := s.rank()
	require.Equal(t, result.Inconclusive, d.Verdict)
	require.True(t, d.Causes[0].Tied && d.Causes[1].Tied)
	require.InDelta(t, d.Causes[0].Confidence, d.Causes[1].Confidence, 1e-9)

	s.observations[1].During *= 10
	require.Equal(t, "b/unknown", label(s.rank()))
	s.model.Weights = Weights{}
	require.True(t, s.rank().Causes[0].Tied, "only the weights distinguish candidates")
}

func TestExamplesUpdateParameters(t *testing.T) {
	s := shop().slowPay().with(symptom.CPU, "pay")
	d := s.rank()
	require.Equal(t, "pay/cpu", label(d))
	s.model.Examples = slices.Repeat([]faulttype.Example{{Entity: "pay", Kind: knowledge.SlowCode, Symptoms: d.Symptoms["pay"]}}, 5)
	require.Equal(t, "pay/slow_code", label(s.rank()))
	s.model.Examples = slices.Repeat([]faulttype.Example{{Entity: "pay", Kind: knowledge.RetryStorm, Symptoms: d.Symptoms["pay"]}}, 100)
	require.Equal(t, "pay/cpu", label(s.rank()), "examples do not replace defining evidence")

	s = new(scenario).with(symptom.Latency, "a b")
	s.model.Examples = []faulttype.Example{{Entity: "b", Kind: knowledge.Unknown}}
	require.False(t, s.rank().Causes[0].Tied)
	require.Equal(t, "b/unknown", label(s.rank()))
}

func TestUserDefinedType(t *testing.T) {
	base, err := knowledge.Load(knowledge.File{Text: `
symptoms: [{name: expired, text: certificate has expired}]
faults: [{kind: certificate, title: Expired, required: [[expired]]}]`})
	require.NoError(t, err)

	for message, want := range map[string]string{"x509: certificate has expired": "pay/certificate", "declined": "pay/errors"} {
		s := shop().failingPay(message)
		s.model.Knowledge = base
		require.Equal(t, want, label(s.rank()))
	}
}

func TestLogSeriesPrecedesSpanSeries(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	logs, spans := &evidence.Series{Signal: evidence.LogRecords}, &evidence.Series{Signal: evidence.Errors}
	previous := 0.0
	for i := -60; i < 60; i++ {
		spans.Values = append(spans.Values, previous+random.Float64()/5)
		previous = random.Float64()
		logs.Values = append(logs.Values, previous)
		logs.Times = append(logs.Times, faultStart.Add(time.Duration(i)*time.Second))
	}

	spans.Times = logs.Times
	s := new(scenario).add(symptom.Errors, "a", symptom.Observation{Strength: 1, Score: 10, Series: spans}).
		add(symptom.ErrorLogs, "b", symptom.Observation{Strength: 1, Score: 10, Series: logs})
	d := s.rank()
	require.Contains(t, d.Symptoms["b"], faulttype.Precedence)
	require.NotContains(t, d.Symptoms["a"], faulttype.Precedence)

	s.model.Weights = DefaultWeights()
	delete(s.model.Weights, Precedence)
	require.NotContains(t, s.rank().Symptoms["b"], faulttype.Precedence)

	logs.Signal = evidence.Errors
	s = new(scenario).add(symptom.Errors, "a", symptom.Observation{Strength: 1, Score: 10, Series: spans}).
		add(symptom.Errors, "b", symptom.Observation{Strength: 1, Score: 10, Series: logs})
	require.NotContains(t, s.rank().Symptoms["b"], faulttype.Precedence, "b may be the caller")
}

func TestHealth(t *testing.T) {
	states := map[string]result.State{}
	for _, h := range shop().with(symptom.Latency, "api").with(symptom.Errors, "pay").rank().Health {
		states[h.Entity] = h.State
	}
	require.Equal(t, map[string]result.State{"web": result.Healthy, "api": result.Degraded, "pay": result.Failing, "db": result.Unknown}, states)
}

// symptomKinds returns all symptoms of the default knowledge base.
func symptomKinds() []symptom.Kind {
	var kinds []symptom.Kind
	for _, s := range knowledge.Default().Symptoms {
		kinds = append(kinds, s.Name)
	}
	return kinds
}

func TestInvariantsOnRandomSystems(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	kinds := symptomKinds()
	for size := 1; size < 60; size += 1 + size/2 {
		s := &scenario{}
		for range 5 * size {
			s.add(kinds[random.IntN(len(kinds))], fmt.Sprint(random.IntN(size), ">", random.IntN(size)), symptom.Observation{
				Strength: random.Float64(), Score: 10 / random.Float64(), Before: random.Float64(), During: random.Float64(),
			})
		}

		d := s.rank()
		total, previous := 0.0, 1.0
		for _, c := range d.Causes {
			require.LessOrEqual(t, c.Confidence, previous)
			require.LessOrEqual(t, len(c.Why), 5)
			require.Contains(t, c.Affected, c.Entity)
			require.NotContains(t, c.Title+c.Explanation, "{")
			total, previous = total+c.Confidence, c.Confidence
		}
		require.LessOrEqual(t, total, 1.0)

		for _, h := range d.Health {
			require.InDelta(t, 1, h.Healthy+h.Degraded+h.Failing+h.Unknown, 1e-9)
		}
		require.Equal(t, d, s.rank())
	}
}

func TestTimingAloneDoesNotConfirmAChange(t *testing.T) {
	require.Equal(t, result.Likely, shop().slowPay().change(evidence.Deploy, "pay", time.Second, 0).rank().Verdict)

	replaced := shop().slowPay().change(evidence.Deploy, "pay", time.Second, 2)
	require.Equal(t, result.Likely, replaced.rank().Verdict, "no old instance ran at the same time")
}

func TestExtremeValues(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	values := []float64{0, -1, 0.5, 1, 100, 1e-17, 1e-300, math.MaxFloat64, math.Inf(-1), math.NaN()}
	value := func() float64 { return values[random.IntN(len(values))] }
	kinds := symptomKinds()
	subjects := []string{"a", "b", "c", "c>d", "d>c"}

	for range 200 {
		s := &scenario{}
		for range random.IntN(60) {
			s.add(kinds[random.IntN(len(kinds))], subjects[random.IntN(len(subjects))],
				symptom.Observation{Strength: value(), Score: value(), Before: value(), During: value()})
		}

		for _, c := range s.rank().Causes {
			require.InDelta(t, 0.5, c.Confidence, 0.5)
		}
	}
}

func TestHarmlessDeviationIsNoCause(t *testing.T) {
	require.Empty(t, shop().add(symptom.Metric, "web", symptom.Observation{Strength: 0.8, Score: 5}).rank().Causes)
}

func TestSmallDeviationOfKnownTypeIsNoCause(t *testing.T) {
	s := shop().add(symptom.Memory, "web", symptom.Observation{Strength: 0.6, Score: 4})
	require.NotEmpty(t, s.rank().Causes)
	s.model.MayBeHealthy = true
	require.Empty(t, s.rank().Causes)
}

func TestConfigurationChangeNeedsMoreThanTiming(t *testing.T) {
	for _, kind := range []evidence.ChangeKind{evidence.Flag, evidence.Config} {
		for description, want := range map[string]string{"banner color": "pay/errors", "enable fare_table": "pay/bad_config"} {
			s := shop().failingPay("fare_table is empty").change(kind, "pay", time.Second, 0)
			s.snapshot.Changes[0].Description = description
			d := s.rank()
			require.Equal(t, want, label(d))
			require.Equal(t, want == "pay/bad_config", d.Changes[0].Implicated)
		}
	}
}

func TestOneCorrectionDecidesOnlyNearTies(t *testing.T) {
	for strength, want := range map[float64]string{1: "pay/cpu", 0.55: "pay/slow_code"} {
		s := shop().slowPay().add(symptom.CPU, "pay", symptom.Observation{Strength: strength, Score: 50})
		d := s.rank()
		require.Equal(t, "pay/cpu", label(d))
		s.model.Examples = []faulttype.Example{{Entity: "api", Kind: knowledge.SlowCode, Symptoms: d.Symptoms["pay"]}}
		require.Equal(t, want, label(s.rank()))
	}

	s := shop().slowPay().with(symptom.CPU, "pay").with(symptom.Transit, "api>pay").with(symptom.Metric, "pay").with(symptom.TrafficDown, "pay")
	s.model.Examples = []faulttype.Example{{Entity: "api", Kind: knowledge.Queueing, Symptoms: s.rank().Symptoms["pay"]}}
	require.Equal(t, "pay/cpu", label(s.rank()))
}

func TestLaterFaultDoesNotDisplaceCause(t *testing.T) {
	s := shop().failingPay("TypeError").change(evidence.Deploy, "pay", time.Second, 2).
		add(symptom.OwnErrors, "pay", symptom.Observation{Strength: 1, Score: 101, Onset: faultStart}).
		add(symptom.CPU, "api", symptom.Observation{Strength: 1, Score: 1e5, Onset: faultStart.Add(40 * time.Second), Series: &evidence.Series{}})
	require.Equal(t, "pay/bad_deploy", label(s.rank()))
}

func TestErrorLogsNameDependency(t *testing.T) {
	for _, texts := range [][2]string{
		{"call to ledger failed", "request from edge failed"},
		{"GET http://ledger.prod:80/ failed", "invalid state"},
		{"request aborted", "no space left on device"},
	} {
		d := new(scenario).add(symptom.ErrorLogs, "edge", symptom.Observation{Strength: 1, Score: 100, ErrorText: texts[0]}).
			add(symptom.ErrorLogs, "ledger", symptom.Observation{Strength: 1, Score: 100, ErrorText: texts[1]}).rank()
		require.Equal(t, "ledger", d.Causes[0].Entity)
		require.False(t, d.Causes[0].Tied)
	}
}

func TestOutcomesUpdatePriorsLessThanFeedback(t *testing.T) {
	s := new(scenario).with(symptom.Latency, "a b")
	for _, outcome := range []faulttype.Outcome{{Entity: "b", Recovered: true}, {Entity: "a"}} {
		s.model = Model{}
		require.Equal(t, "a/unknown", label(s.rank()))
		s.model.Outcomes = slices.Repeat([]faulttype.Outcome{outcome}, 50)
		require.Equal(t, "b/unknown", label(s.rank()))
		s.model.Examples = []faulttype.Example{{Entity: "a", Kind: knowledge.Unknown}}
		require.Equal(t, "a/unknown", label(s.rank()))
	}
}

func TestPromptRollbackIsNotBlamed(t *testing.T) {
	s := shop().slowPay()
	s.snapshot.Changes = []evidence.Change{
		{Time: faultStart, Kind: evidence.Deploy, Entity: "pay", Version: "2", Previous: "1"},
		{Time: faultStart.Add(15 * time.Second), Kind: evidence.Deploy, Entity: "pay", Version: "1", Previous: "2"},
	}
	d := s.rank()
	require.Equal(t, "2", d.Causes[0].Version)
	require.False(t, d.Changes[1].Implicated)
}
