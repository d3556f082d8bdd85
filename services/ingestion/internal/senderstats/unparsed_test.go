package senderstats_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

func TestUnidentifiedSendersDoNotEvictServices(t *testing.T) {
	limits := senderstats.DefaultLimits()
	limits.Rows, limits.Unidentified = 2, 2
	b := senderstats.NewTracker(limits)
	b.Record(start, batch(t, resourceSpans("cart", span(start))))

	for i := range 5 {
		b.RecordUnparsed(start.Add(time.Duration(i)*time.Second), senderstats.Unparsed{
			Signal: handoffv1.Signal_SIGNAL_TRACES, Tenant: "default", Address: fmt.Sprintf("10.0.0.%d", i), Reason: "malformed", Text: "cut off",
		})
	}
	b.Record(start, batch(t, resourceSpans("stock", span(start))))
	b.RecordUnparsed(start.Add(time.Minute), senderstats.Unparsed{
		Signal: handoffv1.Signal_SIGNAL_TRACES, Tenant: "default", Address: "10.0.0.3", Reason: "rate", Text: "too much",
	})

	all := senders(t, b, start)
	require.Equal(t, []string{"unknown_service", "stock", "unknown_service", "cart"}, services(all))
	again := all[0]
	require.Equal(t, []string{"10.0.0.3", "no user agent"}, []string{again.GetAddress(), again.GetSdk()})
	require.EqualValues(t, 2, again.GetBatches())
	require.Len(t, again.GetRejected(), 2)
	require.Equal(t, "too much", again.GetSample().GetText())
	require.True(t, again.GetLastTime().AsTime().Equal(start.Add(time.Minute)))
	require.EqualValues(t, 3, b.Evicted("default"))
	require.Len(t, b.ServiceStats(start, senderstats.Query{}), 2, "unidentified senders have no service statistics")
}
