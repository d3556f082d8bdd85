package detect_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

func TestLaterMemberIsGradedOnlyByItsOwnTests(t *testing.T) {
	checkout := harm.Harm{Entry: &evidence.Entry{Entity: "web", Operation: "POST /checkout"}, Kind: harm.Failed, Requests: 500, Harmed: 11}

	a := detect.Alert{Severity: harm.Critical, Range: evidence.Range{Start: monday}}
	a.Members = []detect.Member{{Operation: profile.OperationOf(checkout.Entry), Since: monday}}
	require.Equal(t, harm.Warning, a.SeverityOf(checkout))

	a.Members[0].Since = monday.Add(2 * minute)
	require.Equal(t, harm.Info, a.SeverityOf(checkout))

	a.Members[0].Severity = harm.Critical
	require.Equal(t, harm.Critical, a.SeverityOf(checkout))
}

func TestSecondOutageOfARecoveredMemberIsNews(t *testing.T) {
	beacon := route{name: "GET /beacon", perSecond: 2, faults: []fault{{from: 5 * minute, to: hour, failing: 1}}}
	checkout := route{name: "POST /checkout", perSecond: 2, faults: []fault{
		{from: 5 * minute, to: 7 * minute, failing: 1},
		{from: 15 * minute, to: hour, failing: 1},
	}}

	periods := ledger{routes: []route{beacon, checkout}}.periods(20 * minute)
	require.Len(t, periods, 2)
	require.Greater(t, periods[1].paged, 15*minute)
}

func TestNewOutageNeverJoinsALastingAlert(t *testing.T) {
	beacon := route{name: "GET /beacon", perSecond: 2, faults: []fault{{from: 5 * minute, to: hour, failing: 0.9}}}
	checkout := route{name: "POST /checkout", perSecond: 2, faults: []fault{{from: 12 * minute, to: hour, failing: 0.5}}}

	state := detect.NewState()
	for at := time.Duration(0); at < 14*minute; at += 5 * time.Second {
		ledger{routes: []route{beacon, checkout}}.fold(state, at, at+5*time.Second)

		for _, a := range state.Alerts {
			require.Len(t, a.Members, 1, at)
		}
	}

	require.Len(t, state.Alerts, 2)
}
