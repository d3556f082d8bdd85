package logs

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/id"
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
