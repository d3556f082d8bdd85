package rank

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestFewRequestsDoNotConfirmACause(t *testing.T) {
	for requests, want := range map[float64]result.Verdict{4: result.Likely, 100: result.Confirmed} {
		spans := &evidence.Series{
			Source: evidence.Spans, Times: []evidence.Time{testWindow.Fault.End}, Values: []float64{1}, Counts: []float64{requests},
		}
		for name, set := range map[string]func(*symptom.Observation){
			"traces": func(o *symptom.Observation) { o.Requests = requests },
			"spans":  func(o *symptom.Observation) { o.Series = spans },
		} {
			s := shop().slowPay()
			for i := range s.observations {
				set(&s.observations[i])
			}
			if d := s.rank(); d.Causes[0].Entity != "pay" || d.Verdict != want {
				t.Errorf("%v %s: %s is %v, want pay to be %v", requests, name, label(d), d.Verdict, want)
			}
		}
	}
}

func TestServiceThatAnswersMostCallsIsNotConfirmedDown(t *testing.T) {
	for ratio, want := range map[float64]result.Verdict{0.05: result.Likely, 0.95: result.Confirmed} {
		d := shop().failingAPI().with(symptom.Silence, "pay").with(symptom.ErrorOrigin, "pay").
			add(symptom.Unanswered, "api>pay", symptom.Observation{Strength: 1, Score: 100, During: ratio}).rank()
		require.Equal(t, "pay/down", label(d))
		require.Equal(t, want, d.Verdict)
	}
}

func TestOnlyDirectEvidenceConfirms(t *testing.T) {
	withoutCPU := shop().slowPay()
	withoutCPU.observations = slices.DeleteFunc(withoutCPU.observations, func(o symptom.Observation) bool { return o.Kind == symptom.CPU })
	withNewCPU := shop().slowPay()
	withNewCPU.observations = withoutCPU.observations
	withNewCPU.snapshot.Series = []evidence.Series{{Entity: "pay", Source: evidence.Metrics, Name: "container_cpu_usage_seconds_total"}}
	guessed := symptom.Observation{Strength: 1, Score: 100, Guessed: true}
	for check, s := range map[string]*scenario{
		"have too few points":            withNewCPU,
		"Send the CPU usage":             withoutCPU,
		"Send the traces of the callers": shop().with(symptom.Silence, "pay"),
		"Send traces":                    shop().with(symptom.Errors, "pay"),
		"is a guess":                     shop().slowPay().add(symptom.CPU, "pay", guessed),
		"Only timing":                    shop().slowPay().change(evidence.Deploy, "pay", time.Second, 2),
	} {
		d := s.rank()
		require.Equal(t, result.Likely, d.Verdict, check)
		require.Contains(t, d.Causes[0].NextSteps[len(d.Causes[0].NextSteps)-1].Text, check)
	}
}

func TestChangeCheckAsksOnlyForMissingAttributes(t *testing.T) {
	for want, instances := range map[string][]evidence.Instance{
		"Identify the instances": nil,
		"Set service.version":    {{ID: "a"}},
		"when it is undone":      {{ID: "a", Version: "2"}},
	} {
		n, change := new(faulttype.Node), new(finding)
		n.Instances = instances

		change.Kind = faulttype.NewVersion
		require.Contains(t, n.ChangeCheck(change), want)

		change.Kind = faulttype.NewConfig
		require.Contains(t, n.ChangeCheck(change), "when it is undone")
	}
}
