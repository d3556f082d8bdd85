package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestErrorOfTheLastMinuteIsFrequent(t *testing.T) {
	const seconds = 1200

	var in rca.Incident
	in.Window.Fault.End = evidence.Time(0).Add(seconds * time.Second)
	in.Diagnosis.Causes = []result.Cause{{Entity: "pay", ErrorText: "card refused"}}

	s := &evidence.Snapshot{}
	for n := range seconds {
		message := "card refused"
		if n >= seconds-30 {
			message = "the ledger is corrupted"
		} else if n%100 == 0 {
			message = "a rare error occurred here"
		}

		s.Traces = append(s.Traces, evidence.Trace{Start: evidence.Time(1).Add(time.Duration(n) * time.Second), Spans: []evidence.Span{
			{Parent: -1, Entity: "web", Peer: "pay", Failed: true, Error: "HTTP 500"},
			{Parent: 0, Entity: "pay", Failed: true, Error: message},
		}})
	}

	i := &diagnosisv1.Incident{Impact: &diagnosisv1.Impact{Errors: errorGroups(s, in)}}
	require.Len(t, i.GetImpact().GetErrors(), 3)
	require.Equal(t, []string{"the ledger is corrupted"}, incidentreport.OtherErrors(i))
}

func TestErrorsOfOtherRoutesAreOmitted(t *testing.T) {
	s := &evidence.Snapshot{Entries: []evidence.Entry{{Entity: "web", Operation: "POST /checkout"}, {Entity: "web", Operation: "POST /beacon"}}}

	for range 10 {
		for route, message := range map[string]string{"POST /checkout": "card refused", "POST /beacon": "the queue is full"} {
			s.Traces = append(s.Traces, evidence.Trace{Start: 2, Spans: []evidence.Span{{Parent: -1, Entity: "web", Name: route, Failed: true, Error: message}}})
		}
	}

	var in rca.Incident
	in.Window.Fault = evidence.Range{Start: 1, End: 5}
	in.Impact.Worst = &harm.Harm{Entry: &s.Entries[0]}
	in.Episodes = []incident.Episode{{Entity: "web", Operation: "POST /checkout", Harm: "failed"}}
	in.Diagnosis.Causes = []result.Cause{{Entity: "web"}}

	groups := errorGroups(s, in)
	require.Len(t, groups, 1)
	require.Equal(t, "card refused", groups[0].GetPattern())
}

func TestOtherOperationsAreNamedOnlyIfHarmed(t *testing.T) {
	s := &evidence.Snapshot{}
	for _, operation := range []string{"GET /", "GET /cart", "POST /pay", "POST /refund"} {
		s.Entries = append(s.Entries, evidence.Entry{Entity: "web", Operation: operation, Times: []evidence.Time{1, 5}, Requests: []float64{7, 100}})
	}

	var in rca.Incident
	in.Window.Fault = evidence.Range{Start: 1, End: 5}
	in.Impact.Worst = &harm.Harm{Entry: &s.Entries[2]}
	in.Episodes = []incident.Episode{{Entity: "web", Operation: "POST /refund", Harm: "failed"}}

	require.Equal(t, "Also harmed: web (POST /refund).", otherOperations(s, in))
}
