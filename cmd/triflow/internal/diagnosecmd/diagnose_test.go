package diagnosecmd

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	"github.com/triflow/triflow/cmd/triflow/internal/offline"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestResultPageListsTheIncidentsOfTheRange(t *testing.T) {
	minute := func(n int) time.Time { return time.Date(2026, time.January, 1, 0, n, 0, 0, time.UTC) }
	incident := func(id string, start int, severity diagnosisv1.Severity) *diagnosisv1.Incident {
		return &diagnosisv1.Incident{
			Id: id, ServiceIds: []string{"web"}, Severity: severity, StartTime: timestamppb.New(minute(start)), EndTime: timestamppb.New(minute(start + 5)),
		}
	}

	c := Diagnose{diagnoseRange: diagnoseRange{Start: minute(10), End: minute(20)}}
	incidents := c.matching([]*diagnosisv1.Incident{
		incident("earlier", 0, diagnosisv1.Severity_SEVERITY_CRITICAL),
		incident("minor", 12, diagnosisv1.Severity_SEVERITY_INFO),
		incident("overlapping", 8, diagnosisv1.Severity_SEVERITY_WARNING),
		incident("later", 20, diagnosisv1.Severity_SEVERITY_CRITICAL),
	})
	require.Len(t, incidents, 2)
	require.Equal(t, "/incidents?from=2026-01-01T00:10:00Z&to=2026-01-01T00:20:00Z", offline.ResultPage(incidents, backend.Range{Start: c.Start, End: c.End}))
}

func TestShowSelectsARowOfTheList(t *testing.T) {
	incident := func(title string, startSeconds int64) *diagnosisv1.Incident {
		view := &diagnosisv1.IncidentView{Impact: &diagnosisv1.ImpactView{Title: title}}
		return &diagnosisv1.Incident{ServiceIds: []string{"web"}, StartTime: &timestamppb.Timestamp{Seconds: startSeconds}, View: view}
	}
	all := []*diagnosisv1.Incident{incident("later", 600), incident("earlier", 0)}

	c := Diagnose{Show: new(2)}
	result, err := c.describeIncidents(all, "", offline.Caveats{})
	require.NoError(t, err)
	require.Contains(t, result.Text, "later")
	require.NotContains(t, result.Text, "earlier")

	c.Show = new(3)
	_, err = c.describeIncidents(all, "", offline.Caveats{})
	require.EqualError(t, err, "--show 3: the list has 2 rows")

	c.Output = "json"
	require.ErrorContains(t, c.checkTextFlags(), "cannot be combined with -o json")
}
