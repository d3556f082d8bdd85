package change

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/result"
)

func TestOnlyAMinorSlowdownHasALaterStep(t *testing.T) {
	const (
		onset = evidence.Time(600_000)
		step  = evidence.Time(660_000)
		end   = evidence.Time(720_000)
	)

	for firstSeconds, want := range map[float64]evidence.Time{0.2: step, 0.8: onset} {
		latency := &evidence.Series{Signal: evidence.Latency}

		// A new service has no timed requests before the fault.
		for at := onset.Add(evidence.Resolution); at <= end; at = at.Add(evidence.Resolution) {
			seconds := firstSeconds
			if at > step {
				seconds = 3
			}

			latency.Times = append(latency.Times, at)
			latency.Values = append(latency.Values, seconds)
		}

		a := analysis{cause: result.Cause{Entity: "db"}, onset: onset}
		a.diagnosis.Window.Fault = evidence.Range{Start: onset, End: end}
		latency.Source = evidence.Spans
		a.diagnosis.Charts = []result.Chart{{Owner: "db", UsualSeconds: 0.1, Series: *latency}}

		assert.Equal(t, want, a.stepOfDelay(), firstSeconds)
	}
}
