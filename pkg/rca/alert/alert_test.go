package alert

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const minute = evidence.Time(60_000)

func TestOnlyTheSameErrorReopensAnAlert(t *testing.T) {
	const status500, timeout, diskFull = 0, 1, 2

	for _, tc := range []struct {
		name         string
		errors       []uint32
		prevailing   []Error
		wantReopened bool
	}{
		{name: "same errors", errors: []uint32{status500, timeout}, wantReopened: true},
		{name: "a rare new error", errors: []uint32{timeout, diskFull}, prevailing: []Error{{Hash: timeout}}, wantReopened: true},
		{name: "another error behind the same status", errors: []uint32{status500, diskFull}},
		{name: "another error prevails", errors: []uint32{status500, timeout, diskFull}, prevailing: []Error{{Hash: diskFull}, {Hash: status500}}},
		{name: "no known error"},
		{name: "another error", errors: []uint32{diskFull}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			first := Observation{Range: evidence.Range{Start: minute, End: 2 * minute}, Errors: []uint32{status500, timeout}}
			alerts := Step(nil, []Observation{first}, 3*minute)
			require.False(t, alerts[0].IsFiring())

			returned := []Observation{{Range: evidence.Range{Start: minute, End: 5 * minute}, Ongoing: true, Returned: 4 * minute, Errors: tc.errors, Prevailing: tc.prevailing}}
			alerts = append(alerts, Step(alerts, returned, 5*minute)...)

			require.Empty(t, Step(alerts, returned, 5*minute), "a repetition")
			require.Equal(t, tc.wantReopened, alerts[0].IsFiring())

			if !tc.wantReopened {
				require.Equal(t, evidence.Range{Start: 4 * minute, End: 5 * minute}, alerts[1].Range)
			}
		})
	}
}

func TestEachErrorIsNewOnlyOnce(t *testing.T) {
	timeout, diskFull := Error{"timeout", 1}, Error{"disk full", 2}

	var (
		alerts    []*Alert
		newErrors []string
	)

	for n, e := range []Error{timeout, timeout, diskFull, timeout, diskFull} {
		now := evidence.Time(n+2) * minute
		o := Observation{Range: evidence.Range{Start: minute, End: now}, Ongoing: true, Prevailing: []Error{e}}
		alerts = append(alerts, Step(alerts, []Observation{o}, now)...)

		if a := alerts[0]; a.HasNewError {
			newErrors = append(newErrors, a.Error)
			a.HasNewError = false
		}
	}

	require.Equal(t, []string{"disk full"}, newErrors)
}
