package senderstats_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
	"github.com/triflow/triflow/services/ingestion/internal/sequence"
)

func TestLag(t *testing.T) {
	for name, test := range map[string]struct {
		lags        []time.Duration
		p50, p99    time.Duration
		futureItems uint64
	}{
		"one item":         {[]time.Duration{time.Second}, time.Second, time.Second, 0},
		"two items":        {[]time.Duration{time.Second, 3 * time.Second}, time.Second, 3 * time.Second, 0},
		"the mean of many": {[]time.Duration{time.Second, 2 * time.Second, 3 * time.Second}, 2 * time.Second, 3 * time.Second, 0},
		"from the future":  {[]time.Duration{-time.Hour}, 0, 0, 1},
		"partly ahead":     {[]time.Duration{-time.Hour, time.Second}, 0, time.Second, 1},
		"overflow":         {[]time.Duration{48 * time.Hour}, 1 << 45, 1 << 45, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTracker(10)
			var spans []*tracev1.Span

			for _, lag := range test.lags {
				spans = append(spans, span(start.Add(-lag)))
			}
			b.Record(start, batch(t, resourceSpans("cart", spans...)))
			lag := onlySender(t, b, start).GetLag()
			require.EqualValues(t, len(test.lags), lag.GetItems())

			near := func(want, got time.Duration) {
				require.InDelta(t, want, got, float64(want)/16+float64(200*time.Microsecond))
			}
			near(test.p50, lag.GetP50().AsDuration())
			near(test.p99, lag.GetP99().AsDuration())
			require.Equal(t, test.futureItems, b.ServiceStats(start, senderstats.Query{})[0].FutureItems)
			require.Nil(t, onlySender(t, b, start.Add(3*time.Minute)).GetLag(), "the window has expired")
		})
	}
}

func TestUnknownQualityIsOmitted(t *testing.T) {
	b := newTracker(10)
	b.Record(start, batch(t, resourceSpans("cart", span(start))))
	q := onlySender(t, b, start).GetQuality()
	require.Nil(t, q.Completeness)
	require.NotNil(t, q.Accuracy)
	require.Nil(t, q.TimelinessSeconds)
	require.Nil(t, q.Consistency)
}

func TestAccuracyCountsImplausibleItems(t *testing.T) {
	b := newTracker(10)
	backwards := span(start)
	backwards.StartTimeUnixNano = backwards.GetEndTimeUnixNano() + 1
	require.Empty(t, b.Record(start, batch(t, resourceSpans("cart", backwards, span(start), span(start), &tracev1.Span{SpanId: []byte("01234567"), TraceId: []byte("0123456789abcdef")}))))
	s := onlySender(t, b, start)
	require.EqualValues(t, 4, s.GetAccepted())
	require.InDelta(t, 0.5, s.GetQuality().GetAccuracy(), 1e-9)
}

func TestTimelinessIncludesDelivery(t *testing.T) {
	b := newTracker(10)
	b.RecordDelivery(handoffv1.Signal_SIGNAL_LOGS, time.Hour)
	b.RecordDelivery(handoffv1.Signal_SIGNAL_TRACES, time.Second)
	b.RecordDelivery(handoffv1.Signal_SIGNAL_TRACES, 9*time.Second)
	b.Record(start, batch(t, resourceSpans("cart", span(start.Add(-10*time.Second)))))
	require.InEpsilon(t, 10.+2, onlySender(t, b, start).GetQuality().GetTimelinessSeconds(), 1./16)
}

func TestQualityFromSequenceNumbers(t *testing.T) {
	b := newTracker(10)
	require.Empty(t, kinds(t, b, start, sequenced(1, 4)))
	require.Empty(t, kinds(t, b, start, sequenced(7, 4)), "5 and 6 may still arrive")
	require.Equal(t, []string{"duplicate 4"}, kinds(t, b, start, sequenced(7, 4)))
	require.Equal(t, []string{"reordering 1"}, kinds(t, b, start, sequenced(6, 1)))
	require.Empty(t, b.Expire(start.Add(time.Second)))

	found := b.Expire(start.Add(time.Minute))
	require.Len(t, found, 1)
	require.Equal(t, `stream "0123456789abcdef": 1 spans are missing, from 10.0.0.1`, found[0].Text)
	q := onlySender(t, b, start).GetQuality()
	require.InDelta(t, 9./10, q.GetCompleteness(), 1e-9)
	require.InDelta(t, 3./4, q.GetConsistency(), 1e-9)
	require.Equal(t, sequence.Totals{Findings: sequence.Findings{Received: 9, Duplicate: 4, Reordered: 1, Gap: 1}, Streams: 1}, b.Streams())
}

func TestSequenceJumpIsGapOfUnknownSize(t *testing.T) {
	b := newTracker(10)
	require.Empty(t, kinds(t, b, start, sequenced(1, 4)))
	require.Empty(t, kinds(t, b, start, sequenced(1<<40, 4)), "a single jump is ignored")
	require.Equal(t, []string{"gap 0"}, kinds(t, b, start, sequenced(1<<40+4, 4)))
}

func TestStreamSurvivesAddressChange(t *testing.T) {
	b := newTracker(10)
	in := batch(t, sequenced(1, 4))
	b.Record(start, in)
	in.Address, in.Request = "10.0.0.2", request(t, sequenced(5, 4))
	require.Empty(t, b.Record(start, in))
	in.Request = request(t, sequenced(10, 1))
	b.Record(start, in)
	b.Expire(start.Add(time.Hour))
	all := senders(t, b, start)
	require.InDelta(t, 5./6, all[0].GetQuality().GetCompleteness(), 1e-9, "the gap is attributed to the latest sender")
	require.InDelta(t, 1, all[1].GetQuality().GetCompleteness(), 1e-9)
}

func TestContradictionLowersConsistency(t *testing.T) {
	b := newTracker(10)
	for i := range int64(4) {
		b.Record(start, batch(t, sequenced(1+4*i, 4)))
	}
	b.RecordContradiction("default", "cart", stream)
	b.RecordContradiction("other", "cart", stream)
	b.RecordContradiction("default", "cart", "short")
	require.InDelta(t, 3./4, onlySender(t, b, start).GetQuality().GetConsistency(), 1e-9)
}

func TestStreamsArePerTenant(t *testing.T) {
	b := newTracker(10)
	in := batch(t, sequenced(1, 4))
	b.Record(start, in)
	in.Tenant = "other"
	require.Empty(t, b.Record(start, in))
	require.Equal(t, 2, b.Streams().Streams)
}

func TestMalformedStreamIDIsIgnored(t *testing.T) {
	b := newTracker(10)
	in := batch(t, resourceSpans("cart", span(start)))
	in.Request.Sources()[0].Sequences = []otlp.Sequence{{Stream: []byte("short"), First: 1, Count: 1}}
	b.Record(start, in)
	require.Zero(t, b.Streams().Streams)
	require.Nil(t, onlySender(t, b, start).GetQuality().Consistency)
}

func TestServiceStatsMergeSenders(t *testing.T) {
	b := newTracker(10)
	in := batch(t, resourceSpans("cart", span(start.Add(-time.Second))), resourceSpans("stock", span(start)))
	b.Record(start, in)
	in.Address, in.Request = "10.0.0.2", request(t, resourceSpans("cart", span(start.Add(-time.Second)), &tracev1.Span{}))
	b.Record(start, in)

	all := b.ServiceStats(start, senderstats.Query{})
	require.Len(t, all, 2)
	cart := all[0]
	require.Equal(t, "cart", cart.Service)
	require.Equal(t, []uint64{2, 3, 2}, []uint64{cart.Batches, cart.Items, cart.Accepted})
	require.EqualValues(t, 2, cart.Lag.GetItems())
	require.InDelta(t, 2./3, cart.Quality.GetAccuracy(), 1e-9)
	require.Equal(t, "stock", all[1].Service)
	require.Empty(t, senderstats.NewTracker(senderstats.DefaultLimits()).ServiceStats(start, senderstats.Query{}))
}

func TestFutureTimestampTolerance(t *testing.T) {
	b := newTracker(10)
	require.Empty(t, kinds(t, b, start, resourceSpans("cart", span(start.Add(time.Second/2)))))
	found := b.Record(start, batch(t, resourceSpans("cart", span(start.Add(time.Hour)), span(start))))
	require.Equal(t, []fault.Finding{{
		Class: ingestionv1.FaultClass_FAULT_CLASS_TIMING, Kind: fault.Clock, Tenant: "default", Subject: "default/cart", Signal: handoffv1.Signal_SIGNAL_TRACES,
		Items: 1, Text: "1 items have timestamps up to 1h0m0s in the future, from 10.0.0.1",
	}}, found)
	require.EqualValues(t, 2, onlySender(t, b, start).GetFutureItems())
	require.EqualValues(t, 2, b.ServiceStats(start, senderstats.Query{})[0].FutureItems)
}
