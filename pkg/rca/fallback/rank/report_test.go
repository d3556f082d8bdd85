package rank

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func TestLaterSymptomDoesNotClearDeploy(t *testing.T) {
	sampled := func(score float64, delay, step time.Duration) symptom.Observation {
		series := &evidence.Series{Times: []evidence.Time{faultStart, faultStart.Add(step)}, Values: []float64{1, 1}}
		return symptom.Observation{Strength: 1, Score: score, Before: 0.01, During: 0.5, Onset: faultStart.Add(delay), Series: series}
	}
	d := shop().failingPay("declined").change(evidence.Deploy, "pay", time.Second, 2).
		add(symptom.ErrorLogs, "pay", sampled(200, 0, 5*time.Second)).
		add(symptom.Latency, "pay", sampled(6, 45*time.Second, 4998*time.Millisecond)).rank()
	require.Equal(t, "pay/bad_deploy", label(d))
}

func TestSlowCauseShowsOnlyTimeoutsOfCallers(t *testing.T) {
	for message, want := range map[string]string{"deadline exceeded": "deadline exceeded", "missing field": ""} {
		d := shop().slowPay().failingAPI().with(symptom.OwnErrors, "api").
			add(symptom.ErrorOrigin, "api", symptom.Observation{Strength: 1, Score: 1, ErrorText: message}).rank("pay")
		require.Equal(t, "pay", d.Causes[0].Entity)
		require.Equal(t, want, d.Causes[0].ErrorText)
	}
}

func TestExplanationQuotesSlowStatement(t *testing.T) {
	d := shop().slowAPI().with(symptom.CallLatency, "api>db").
		add(symptom.CriticalPath, "db", symptom.Observation{Strength: 1, Score: 1, Query: `SELECT ? FROM "orders"`}).rank()
	require.Contains(t, d.Causes[0].Explanation, `The slowest statement is: SELECT ? FROM "orders"`)
}

func TestRejectionDoesNotDenyADiscountedRise(t *testing.T) {
	d := shop().slowPay().add(symptom.Transit, "api>pay", symptom.Observation{Strength: 1, Score: 20, Before: 0.0009, During: 0.005, Unit: "s"}).rank()
	require.Contains(t, d.Rejected, result.Rejection{Entity: "pay", Kind: "queueing", Reason: "transit of api>pay. This does not account for the incident."})
}
