package incident_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/incident"
)

// The reference values are the normalized products of the prior and the three likelihoods.
func TestHealthIsThePosteriorOfItsAlerts(t *testing.T) {
	alertOf := func(class detect.Class, kind detect.Kind, severity alert.Severity, harmed float64) []*alert.Alert {
		a := &alert.Alert{Severity: severity, Total: detect.Tally{Requests: 100, Harmed: harmed}}
		a.Class = class
		a.Kind = kind

		return []*alert.Alert{a}
	}

	for name, test := range map[string]struct {
		alerts []*alert.Alert
		want   [3]float64
	}{
		"no alert": {
			want: [3]float64{0.9 * 0.999 * 0.99 * 0.97, 0.07 * 0.99 * 0.15 * 0.5, 0.03 * 0.05 * 0.01 * 0.5},
		},
		"a new error log": {
			alerts: alertOf(detect.Entity, detect.NewErrorLog, alert.Notice, 100),
			want:   [3]float64{0.9 * 0.999 * 0.99 * 0.03, 0.07 * 0.99 * 0.15 * 0.5, 0.03 * 0.05 * 0.01 * 0.5},
		},
		"slow requests": {
			alerts: alertOf(detect.Entry, detect.Slow, alert.Warning, 100),
			want:   [3]float64{0.9 * 0.999 * 0.01 * 0.97, 0.07 * 0.99 * 0.85 * 0.5, 0.03 * 0.05 * 0.99 * 0.5},
		},
		"half of the requests fail": {
			alerts: alertOf(detect.Entry, detect.Failed, alert.Critical, 50),
			want:   [3]float64{0.9 * 0.001 * 0.01 * 0.97, 0.07 * 0.01 * 0.85 * 0.5, 0.03 * 0.95 * 0.99 * 0.5},
		},
	} {
		got, err := incident.HealthOf(test.alerts)
		require.NoError(t, err)

		total := test.want[0] + test.want[1] + test.want[2]
		want := []float64{test.want[0] / total, test.want[1] / total, test.want[2] / total}
		require.InDeltaSlice(t, want, []float64{got.Healthy, got.Degraded, got.Failing}, 1e-9, name)
	}
}
