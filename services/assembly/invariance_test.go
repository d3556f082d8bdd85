package assembly

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// drawTrace returns a forest with arbitrary kinds and attributes. Some have an unfinished copy.
func drawTrace(t *rapid.T) (spans []*tracev1.ResourceSpans) {
	for n := range rapid.Uint64Range(1, 8).Draw(t, "spans") {
		parent := rapid.OneOf(rapid.Uint64Range(0, n), rapid.Just[uint64](99)).Draw(t, "parent")
		start := rapid.IntRange(0, 50).Draw(t, "start")
		s := NewSpan(1, n+1, parent, rapid.SampledFrom([]string{"GET", "watch", "pg.connect"}).Draw(t, "name"),
			tracev1.Span_SpanKind(rapid.Int32Range(0, 5).Draw(t, "kind")), start, start+rapid.IntRange(-1, 12_000).Draw(t, "duration"))
		switch rapid.IntRange(0, 4).Draw(t, "attributes") {
		case 0:
			httpCall(s, "10.0.0.1:8080", rapid.SampledFrom([]string{"", "200", "404"}).Draw(t, "status"))
		case 1:
			dbCall(s, rapid.SampledFrom([]string{"db", "db:6432"}).Draw(t, "address"))
		case 2:
			kafka(s, rapid.SampledFrom([]string{"send", "receive", "process"}).Draw(t, "operation"), 1)
		case 3:
			WithError(s, "failed")
		}

		service := rapid.SampledFrom([]string{"front", "cart", "mail"}).Draw(t, "service")
		spans = append(spans, ServiceSpans(service, s))
		if rapid.IntRange(0, 5).Draw(t, "unfinished") == 5 {
			s = proto.CloneOf(s)
			s.EndTimeUnixNano = 0
			spans = append(spans, ServiceSpans(service, s))
		}
	}
	return spans
}

// typicalSpans returns the spans of each case of the table tests.
func typicalSpans() (all [][]*tracev1.ResourceSpans) {
	for _, c := range slices.Concat(callCases(), messagingCases()) {
		all = append(all, c.spans)
	}

	for _, c := range chargeCases() {
		all = append(all, c.spans)
	}
	return all
}

// drawTelemetry returns the spans of several scenarios within a minute, one per resource.
func drawTelemetry(t *rapid.T) (all []*tracev1.ResourceSpans) {
	for scenario := range rapid.ByteRange(1, 5).Draw(t, "scenarios") {
		var spans []*tracev1.ResourceSpans
		if cases := typicalSpans(); rapid.Bool().Draw(t, "typical") {
			spans = splitSpans(cases[rapid.IntRange(0, len(cases)-1).Draw(t, "case")])
		} else {
			spans = drawTrace(t)
		}

		shift := rapid.Uint64Range(0, 60_000).Draw(t, "shift") * 1_000_003
		state := rapid.SampledFrom([]string{"", "ot=th:4", "ot=th:e666"}).Draw(t, "tracestate")
		for _, r := range spans {
			s := r.GetScopeSpans()[0].GetSpans()[0]
			s.TraceId[1], s.TraceState = scenario, state
			for _, link := range s.GetLinks() {
				link.TraceId[1] = scenario
			}
			if s.StartTimeUnixNano += shift; s.EndTimeUnixNano != 0 {
				s.EndTimeUnixNano += shift
			}
		}

		all = append(all, spans...)
	}
	return all
}

// unreliableDelivery acts as the ingestion WAL and injects faults.
type unreliableDelivery struct {
	*harness
	batches [][]*tracev1.ResourceSpans
	acked   []*bool
	delayed time.Duration
}

func (d *unreliableDelivery) send(batch []*tracev1.ResourceSpans) {
	d.batches = append(d.batches, batch)
	d.acked = append(d.acked, d.push(uint64(len(d.batches)), batch...))
}

func (d *unreliableDelivery) disturb(t *rapid.T) {
	ctx := context.Background()
	switch rapid.SampledFrom([]string{"count", "publish", "delay", "resend", "outage", "lost response", "crash"}).Draw(t, "event") {
	case "count":
		require.NoError(t, d.spanMetrics.Commit())
	case "publish":
		d.publish()
	case "delay":
		delay := min(rapid.SampledFrom([]time.Duration{3 * time.Second, 210 * time.Second}).Draw(t, "delay"), 590*time.Second-d.delayed)
		d.delayed += delay
		d.clock.advance(delay)
		require.NoError(t, d.flusher.Flush(ctx))
	case "resend":
		d.send(d.batches[rapid.IntRange(0, len(d.batches)-1).Draw(t, "batch")])
	case "outage":
		d.anomaly.down = true
		d.publishOnce(ctx)
	case "lost response":
		d.anomaly.loseResponses = true
		d.countOnce(ctx)
		d.publishOnce(ctx)
	case "crash":
		d.crash(rapid.SampledFrom([]int{0, 100}).Draw(t, "unsynced"))

		for i, batch := range d.batches {
			if !*d.acked[i] {
				d.acked[i] = d.push(uint64(i+1), batch...)
			}
		}
	}

	d.anomaly.down, d.anomaly.loseResponses = false, false
}

func TestSeriesDoNotDependOnDelivery(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spans := drawTelemetry(t)
		punctual := newHarness(t)
		defer punctual.close()
		punctual.push(1, spans...)
		punctual.publish()

		d := unreliableDelivery{harness: newHarness(t)}
		defer d.close()

		d.sampler.drop = func(trace id.Trace) bool { return trace[1]%2 == 1 }
		for rest := rapid.Permutation(spans).Draw(t, "order"); len(rest) > 0; {
			n := rapid.IntRange(1, min(len(rest), 6)).Draw(t, "batch size")
			d.send(rest[:n])
			rest = rest[n:]

			for range rapid.IntRange(0, 3).Draw(t, "events") {
				d.disturb(t)
			}
		}
		d.publish()
		require.NotEmpty(t, punctual.anomaly.values())
		require.Equal(t, punctual.anomaly.values(), d.anomaly.values())
		require.Empty(t, d.spanMetrics.Uncounted("default"))
	})
}
