package rank

import (
	"testing"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestFewRequestsDoNotConfirmACause(t *testing.T) {
	for requests, want := range map[float64]Verdict{4: Likely, 100: Confirmed} {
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
