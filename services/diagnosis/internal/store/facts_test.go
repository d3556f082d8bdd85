package store

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
)

func TestChronicIncidentLeavesTheBaselineOfOthers(t *testing.T) {
	s, err := Open(nil, t.TempDir(), 10, func(string, string) {})
	require.NoError(t, err)
	defer s.Close()

	var updates []lifecycle.Update

	for _, i := range []*diagnosisv1.Incident{
		{Id: "chronic", Chronic: true, StartTime: &timestamppb.Timestamp{Seconds: 1}, LastTime: &timestamppb.Timestamp{Seconds: 900}},
		{Id: "fault", StartTime: &timestamppb.Timestamp{Seconds: 600}, LastTime: &timestamppb.Timestamp{Seconds: 700}},
	} {
		updates = append(updates, lifecycle.Update{New: &diagnosisv1.IncidentRecord{Incident: i}})
	}

	require.NoError(t, s.Commit("a", s.View("a"), updates))
	require.Equal(t, []summary.Range{{Start: 600_000, End: 700_000}}, s.IncidentTimes("a", nil))
}

func TestIncidentTimesOfSelectedServices(t *testing.T) {
	s, err := Open(nil, t.TempDir(), 10, func(string, string) {})
	require.NoError(t, err)
	defer s.Close()

	var updates []lifecycle.Update

	for _, i := range []*diagnosisv1.Incident{
		{Id: "cart", ServiceIds: []string{"web", "cart"}, StartTime: &timestamppb.Timestamp{Seconds: 100}, LastTime: &timestamppb.Timestamp{Seconds: 200}},
		{Id: "search", ServiceIds: []string{"search"}, StartTime: &timestamppb.Timestamp{Seconds: 300}, LastTime: &timestamppb.Timestamp{Seconds: 400}},
		{Id: "unknown", StartTime: &timestamppb.Timestamp{Seconds: 500}, LastTime: &timestamppb.Timestamp{Seconds: 600}},
	} {
		updates = append(updates, lifecycle.Update{New: &diagnosisv1.IncidentRecord{Incident: i}})
	}

	require.NoError(t, s.Commit("a", s.View("a"), updates))

	want := []summary.Range{{Start: 100_000, End: 200_000}, {Start: 500_000, End: 600_000}}
	require.ElementsMatch(t, want, s.IncidentTimes("a", []string{"cart"}), "an incident without services may affect any service")
}
