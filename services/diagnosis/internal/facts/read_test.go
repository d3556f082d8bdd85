package facts

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// history is an hour of steady traffic, in which each service sends spans from some minute on.
type history struct {
	evidencev1.SeriesEvidenceServiceClient
	Store

	firstMinutes map[string]int64
	incidents    map[string]summary.Range
}

func minutes(start, end int64) summary.Range {
	return summary.Range{Start: start * time.Minute.Milliseconds(), End: end * time.Minute.Milliseconds()}
}

func (*history) ReadSummaryTotals(context.Context, *evidencev1.ReadSummaryTotalsRequest, ...grpc.CallOption) (*evidencev1.ReadSummaryTotalsResponse, error) {
	return &evidencev1.ReadSummaryTotalsResponse{}, nil
}

func (h *history) ListSenders(context.Context, *evidencev1.ListSendersRequest, ...grpc.CallOption) (*evidencev1.ListSendersResponse, error) {
	out := &evidencev1.ListSendersResponse{}

	for name, first := range h.firstMinutes {
		s := &evidencev1.ListSendersResponse_Sender{Labels: map[string]string{"service_id": name, entity.SignalLabel: string(entity.Traces)}}
		life := minutes(first, 60)

		for window := life.Start; window <= life.End; window += eventtime.Step.Milliseconds() {
			s.Windows = append(s.Windows, window)
		}

		out.Senders = append(out.Senders, s)
	}

	return out, nil
}

func (h *history) IncidentTimes(_ string, serviceIDs []string) (ranges []summary.Range) {
	for id, r := range h.incidents {
		if len(serviceIDs) == 0 || slices.Contains(serviceIDs, id) {
			ranges = append(ranges, r)
		}
	}

	return ranges
}

func (*history) Links(string) ([]*diagnosisv1.IdentityLink, error) { return nil, nil }

func TestBaselineBesideTheIncidentOfAnotherService(t *testing.T) {
	tests := []struct {
		name, service string
		incident      summary.Range
		within        summary.Range
		wantsWarning  bool
	}{
		{name: "an old service", service: "search", incident: minutes(30, 60), within: minutes(0, 30)},
		{name: "a new service", service: "cart", incident: minutes(30, 60), within: minutes(40, 55)},
		{name: "an alias of a new service", service: "basket", incident: minutes(30, 60), within: minutes(40, 55)},
		{name: "no time without incidents", service: "search", incident: minutes(0, 60), within: minutes(35, 55), wantsWarning: true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			h := &history{
				firstMinutes: map[string]int64{"search": 0, "cart": 40, "basket": 58},
				incidents:    map[string]summary.Range{"search": test.incident},
			}
			in := &reading{Deps: &Deps{Now: time.Now, Series: h, Store: h, Aliases: map[string]string{"basket": "cart"}}}
			in.Period = minutes(55, 60)
			in.Scope.Services = []string{test.service}

			require.NoError(t, in.chooseBaseline(t.Context(), summary.Ranges{minutes(0, 60)}))
			require.NotEmpty(t, in.Baseline)

			assert.GreaterOrEqual(t, in.Baseline[0].Start, test.within.Start)
			assert.LessOrEqual(t, in.Baseline[len(in.Baseline)-1].End, test.within.End)
			assert.Equal(t, test.wantsWarning, len(in.warnings) > 0, in.warnings)
		})
	}
}

func TestDefaultPeriodLeavesABaselineOnANewInstance(t *testing.T) {
	end := time.Unix(3600, 0)

	for age, want := range map[time.Duration]time.Duration{time.Minute: defaultPeriod, 4 * time.Minute: 2 * time.Minute, time.Hour: defaultPeriod} {
		assert.Equal(t, want, end.Sub(defaultStart(end.Add(-age), end)))
	}
}
