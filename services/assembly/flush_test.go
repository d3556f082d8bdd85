package assembly

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/services/assembly/internal/decision"
	"github.com/triflow/triflow/services/assembly/internal/flush"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func largeMemoryLimit(c *Config) { c.MaxPendingBytes = 1 << 30 }

// linkedRoot returns a root span that links to another trace.
func linkedRoot(trace, to uint64) *tracev1.Span {
	s, other := NewSpan(trace, 1, 0, "x", KindConsumer, 0, 1), TraceID(to)
	s.Links = []*tracev1.Span_Link{{TraceId: other[:], SpanId: binary.BigEndian.AppendUint64(nil, 7)}}
	return s
}

func TestRoundOfLinkedTracesIsBounded(t *testing.T) {
	h := newHarness(t, largeMemoryLimit)
	defer h.close()

	h.sampler.down = true
	for batch := range uint64(6) {
		var spans []*tracev1.Span
		for n := range uint64(1000) {
			spans = append(spans, linkedRoot(batch*1000+n+1, 1<<40+n))
		}
		h.push(batch+1, ServiceSpans("a", spans...))
	}
	h.waitIgnoringErrors(5 * time.Second)
	h.sampler.down = false
	h.clock.advance(decision.MaxBackoff)
	require.NoError(t, h.flusher.Flush(t.Context()))
	require.Equal(t, flush.LocalLimits().RoundTraces, h.faulty.maxTraces)
	require.Equal(t, uint64(6000), h.checkLedger().GetTracesKept(), "one flush runs all rounds")
}

func TestRoundBytesAreBounded(t *testing.T) {
	h := newHarness(t, largeMemoryLimit)
	defer h.close()

	for n := range uint64(20) {
		var spans []*tracev1.Span
		for i := range uint64(4) {
			spans = append(spans, WithAttrs(NewSpan(n+1, i+1, i, "large", KindInternal, 0, 10), StringAttr("blob", string(make([]byte, 1<<20)))))
		}
		h.push(n+1, ServiceSpans("cart", spans...))
	}
	h.wait(3 * time.Second)
	require.Equal(t, uint64(80), h.checkLedger().GetKept())
	require.LessOrEqual(t, h.faulty.maxBytes, 3*flush.LocalLimits().RoundBytes)
}

func TestLinkedTracesAreInspectedDuringOutage(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.sampler.down = true
	for n := range uint64(20) {
		h.push(2*n+1, ServiceSpans("a", linkedRoot(n+1, 99)))
		h.push(2*n+2, ShopTrace(n+1000)...)
	}
	h.waitIgnoringErrors(30 * time.Second)
	require.Len(t, h.live.Waiting(), 40)

	for _, w := range h.live.Waiting() {
		require.True(t, w.Inspected)
	}

	h.sampler.down = false
	h.waitIgnoringErrors(2 * decision.MaxBackoff)
	h.wait(10 * time.Second)
}
