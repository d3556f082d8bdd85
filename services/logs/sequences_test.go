package logs

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// checkouts returns one request per second in [from, to), each with its own trace and session and
// the given number of steps. The steps of a request have equal timestamps.
func checkouts(t *testing.T, from, to, steps int) []byte {
	var records []*otlplogsv1.LogRecord
	for i := from; i < to; i++ {
		trace := id.Trace{1, byte(i)}
		for _, body := range []string{"order received", "cart is valid", "charged the credit card", "done"}[:steps] {
			records = append(records, &otlplogsv1.LogRecord{
				TimeUnixNano: uint64(received.Add(time.Duration(i)*time.Second - time.Hour).UnixNano()), Body: text(body),
				TraceId: trace[:], Attributes: []*commonv1.KeyValue{{Key: "session.id", Value: text(fmt.Sprint("s", i))}},
			})
		}
	}
	return request(t, "checkout", records...)
}

func TestListSequences(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)
	push(t, s, "a", 1, checkouts(t, 0, 7, 3))
	push(t, s, "a", 2, checkouts(t, 7, 100, 2))
	list := func(in *logsv1.ListSequencesRequest) *logsv1.ListSequencesResponse {
		out, err := s.server.ListSequences(t.Context(), in)
		require.NoError(t, err)
		return out
	}
	closed := list(&logsv1.ListSequencesRequest{MinShare: 0.07}).GetPatterns()
	require.Len(t, closed, 2)
	require.EqualValues(t, 100, closed[0].GetSupport())
	require.InDelta(t, 0.07, closed[1].GetShare(), 1e-12)
	require.Equal(t, "charged the credit card", closed[1].GetSteps()[2].GetTemplate())
	require.Equal(t, id.Trace{1, 6}.String(), closed[1].GetExampleTraceIds()[0])
	require.Len(t, list(&logsv1.ListSequencesRequest{All: true}).GetPatterns(), 7)
	require.Empty(t, list(&logsv1.ListSequencesRequest{Service: "cart"}).GetPatterns())

	sessions := list(&logsv1.ListSequencesRequest{GroupBy: "session", MaxPatterns: 1})
	require.True(t, sessions.GetTruncated())
	require.Equal(t, []string{"s99", "s98", "s97"}, sessions.GetPatterns()[0].GetExampleSessionIds())

	for field, in := range map[string]*logsv1.ListSequencesRequest{
		"group_by": {GroupBy: "span"}, "min_share": {MinShare: math.NaN()}, "min_support": {MinSupport: -1}, "max_length": {MaxLength: 501},
	} {
		_, err := s.server.ListSequences(t.Context(), in)
		require.ErrorContains(t, err, field)
	}
}

// anomalySink forwards reported anomalies and deletions.
type anomalySink struct {
	sink
	reported chan []*anomalyv1.Anomaly
	replaced chan *anomalyv1.AnomalySelector
}

func (s anomalySink) ReportAnomalies(_ context.Context, in *anomalyv1.ReportAnomaliesRequest, _ ...grpc.CallOption) (*anomalyv1.ReportAnomaliesResponse, error) {
	if len(in.GetAnomalies()) > 0 {
		s.reported <- in.GetAnomalies()
	}
	for _, selector := range in.GetReplaced() {
		s.replaced <- selector
	}
	return &anomalyv1.ReportAnomaliesResponse{}, nil
}

func TestMissingSuccessorAcrossRestarts(t *testing.T) {
	t.Parallel()
	d := deps(t.TempDir())
	for i, p := range [][]byte{checkouts(t, 0, 100, 4), checkouts(t, 100, 160, 2), checkouts(t, 160, 220, 2)} {
		s, err := New(settings.Defaults[Config](), d)
		require.NoError(t, err)
		stop := start(t, s)
		push(t, s, "a", uint64(i+1), p)
		stop()
	}
	out := anomalySink{reported: make(chan []*anomalyv1.Anomaly, 10), replaced: make(chan *anomalyv1.AnomalySelector, 10)}
	d.Anomaly = out
	s, err := New(settings.Defaults[Config](), d)
	require.NoError(t, err)
	start(t, s)
	anomalies := <-out.reported
	require.Len(t, anomalies, 1)
	a := anomalies[0]
	require.Equal(t, `In checkout, "cart is valid" is followed by "charged the credit card" in 0% of 58 traces, usually 100%.`, a.GetDescription())
	require.Equal(t, id.Trace{1, 100}.String(), a.GetExampleTraceIds()[0])
	require.Nil(t, a.GetEndTime())

	_, err = s.server.DeleteLogs(t.Context(), &logsv1.DeleteLogsRequest{Tenant: tenant.Default})
	require.NoError(t, err)
	require.Equal(t, &anomalyv1.AnomalySelector{Kind: a.GetKind()}, <-out.replaced)
}
