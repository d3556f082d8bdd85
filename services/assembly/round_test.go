package assembly

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
)

func plenty(c *Config) { c.MaxPendingBytes = 1 << 30 }

// linkedRoot returns a root span that links to another trace.
func linked(trace, to uint64) *tracev1.Span {
	s, other := span(trace, 1, 0, "x", taking, 0, 1), traceOf(to)
	s.Links = []*tracev1.Span_Link{{TraceId: other[:], SpanId: binary.BigEndian.AppendUint64(nil, 7)}}
	return s
}

func TestRoundOfLinkedTracesIsBounded(t *testing.T) {
	b := newBench(t, plenty)
	defer b.close()
	b.voter.down = true
	for batch := range uint64(6) {
		var spans []*tracev1.Span
		for n := range uint64(1000) {
			spans = append(spans, linked(batch*1000+n+1, 1<<40+n))
		}
		b.push(batch+1, from("a", spans...))
	}
	b.endure(5 * time.Second)
	b.voter.down = false
	b.clock.advance(askPauseMax)
	require.NoError(t, b.flusher.settle(t.Context()))
	require.Equal(t, roundSize, b.faulty.maxTraces)
	require.Equal(t, uint64(6000), b.balanced().GetTracesKept(), "one flush runs all rounds")
}

func TestRoundBytesAreBounded(t *testing.T) {
	b := newBench(t, plenty)
	defer b.close()
	for n := range uint64(20) {
		var spans []*tracev1.Span
		for i := range uint64(4) {
			spans = append(spans, with(span(n+1, i+1, i, "large", internal, 0, 10), text("blob", string(make([]byte, 1<<20)))))
		}
		b.push(n+1, from("cart", spans...))
	}
	b.wait(3 * time.Second)
	require.Equal(t, uint64(80), b.balanced().GetKept())
	require.LessOrEqual(t, b.faulty.maxBytes, 3*heldBytes)
}

func TestLinkedTracesAreInspectedDuringOutage(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.voter.down = true
	for n := range uint64(20) {
		b.push(2*n+1, from("a", linked(n+1, 99)))
		b.push(2*n+2, shop(n+1000)...)
	}
	b.endure(30 * time.Second)
	require.Len(t, b.live.Waiting(), 40)
	for _, w := range b.live.Waiting() {
		require.True(t, w.seen)
	}
	b.voter.down = false
	b.endure(2 * askPauseMax)
	b.wait(10 * time.Second)
}
