package baseline

import (
	"testing"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestComparePeers(t *testing.T) {
	// A value of 0 is a minute without a sample.
	for name, test := range map[string]struct {
		suspect, peer []float64
		want          Outcome
	}{
		"worse":               {[]float64{5, 5.2, 4.9, 5.1}, []float64{1, 1.1, 0.9, 1}, Worse},
		"better":              {[]float64{1, 1.1, 0.9, 1}, []float64{5, 5.2, 4.9, 5.1}, Alike},
		"common increase":     {[]float64{1, 9, 9, 9}, []float64{1, 8, 9, 10}, Alike},
		"small difference":    {[]float64{1.2, 1.2, 1.2, 1.2}, []float64{1, 1, 1, 1}, Alike},
		"one spike":           {[]float64{1, 30, 1, 1}, []float64{1, 1, 1, 1}, Undecided},
		"one after the other": {[]float64{0, 0, 0, 5, 5, 5}, []float64{1, 1, 1, 0, 0, 0}, Unmeasured},
		"no peer":             {[]float64{5, 5, 5, 5}, nil, Unmeasured},
	} {
		var samples []Sample
		for suspect, values := range map[bool][]float64{true: test.suspect, false: test.peer} {
			for i, v := range values {
				if v > 0 {
					samples = append(samples, Sample{Time: evidence.Time(60_000 * (i + 1)), Value: v, Weight: 1, Suspect: suspect})
				}
			}
		}
		if got := (PeerTest{Effect: Effect{Factor: 1.5}, Step: time.Minute}).ComparePeers(samples); got.Outcome != test.want {
			t.Errorf("%s: got %+v, want outcome %d", name, got, test.want)
		}
	}
}
