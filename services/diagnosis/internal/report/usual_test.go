package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// fixedProfile implements harm.Normal.
type fixedProfile struct {
	harm.Normal

	amount, spread float64
}

func (p fixedProfile) Amount(harm.Kind, *evidence.Charge) float64 { return p.amount }
func (p fixedProfile) Spread() float64                            { return p.spread }

// harmChart returns the chart of an operation with 100 requests per window, which is harmed after 20 windows.
func harmChart(kind harm.Kind, normal harm.Normal, faultWindows int) *diagnosisv1.Chart {
	const normalWindows, requests, step = 20, 100, 5 * time.Second

	e := &evidence.Entry{Entity: "web", Operation: "GET /"}
	for n := range normalWindows + faultWindows {
		e.Times = append(e.Times, evidence.Time(0).Add(time.Duration(n+1)*step))
		e.Requests = append(e.Requests, requests)
	}

	e.Timed = e.Requests
	none := make([]float64, len(e.Times))
	e.Charges = []evidence.Charge{{
		Owner: "web", Calls: e.Requests, Seconds: e.Requests, Failed: e.Requests, FailedCalls: none, Rejected: none, Unfinished: none,
	}}

	var in rca.Incident
	in.Window.Fault = evidence.Range{Start: e.Times[normalWindows-1], End: e.Times[len(e.Times)-1]}
	in.Impact.Worst = &harm.Harm{Entry: e, Kind: kind, Normal: normal}
	in.Impact.Series = in.Impact.Worst.Series(harm.AllCharges(e))

	return impactChart(&evidence.Snapshot{}, in)
}

func TestChartHasTheUsualRangeOfItsProfile(t *testing.T) {
	slow := harmChart(harm.Slow, fixedProfile{amount: 0.2, spread: 0.5}, 10)
	require.InDelta(t, 0.2, slow.GetBaseline(), 1e-9)
	require.InDelta(t, 0.140, slow.GetUsualRange().GetLow(), 0.001)
	require.InDelta(t, 0.277, slow.GetUsualRange().GetHigh(), 0.001)

	failed := harmChart(harm.Failed, fixedProfile{amount: 0.05}, 10)
	require.InDelta(t, 0.01, failed.GetUsualRange().GetLow(), 1e-9)
	require.InDelta(t, 0.10, failed.GetUsualRange().GetHigh(), 1e-9)

	averaged := harmChart(harm.Failed, fixedProfile{amount: 0.05}, 10*faultPoints)
	require.InDelta(t, 0.064, averaged.GetUsualRange().GetHigh(), 0.001)

	require.Nil(t, harmChart(harm.Failed, fixedProfile{}, 10).GetUsualRange(), "an operation that never fails")
	require.Nil(t, harmChart(harm.Slow, nil, 10).GetUsualRange(), "an operation without a profile")
}

func TestContinuedChartKeepsItsUsualRange(t *testing.T) {
	chart := harmChart(harm.Slow, fixedProfile{amount: 0.2, spread: 0.5}, 10)
	usual := chart.GetUsualRange()

	i := &diagnosisv1.Incident{Impact: &diagnosisv1.Impact{Chart: chart}}
	ContinueChart(i, &diagnosisv1.Incident{Impact: &diagnosisv1.Impact{Chart: harmChart(harm.Slow, nil, 20)}})

	require.Len(t, i.GetImpact().GetChart().GetPoints(), 40)
	require.Same(t, usual, i.GetImpact().GetChart().GetUsualRange())
}
