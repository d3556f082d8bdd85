package assembly

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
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
	r, more, err := b.decide(t.Context())
	require.NoError(t, err)
	require.Len(t, r.rulings, roundSize)
	require.True(t, more)
	require.NoError(t, b.commit(r))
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
	require.LessOrEqual(t, cap(b.settler.held), 4*heldBytes)
	b.push(21, shop(21)...)
	b.wait(3 * time.Second)
	require.LessOrEqual(t, cap(b.store.(*diskStore).pieces.bytes), 2*heldBytes)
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
	require.Len(t, b.waiting, 40)
	for _, w := range b.waiting {
		require.True(t, w.seen)
	}
	b.voter.down = false
	b.endure(2 * askPauseMax)
	b.wait(10 * time.Second)
}

func TestTheWheelForgetsWhatIsClosedToFreeMemory(t *testing.T) {
	b := newBench(t, plenty)
	defer b.close()
	b.voter.policies = &samplingv1.PolicySet{Epoch: 1}
	require.NoError(t, b.admission.acquire(t.Context(), 1<<30/4*3+1))
	for round := range uint64(10) {
		var spans []*tracev1.Span
		for n := range uint64(100) {
			spans = append(spans, span(100*round+n+1, 1, 0, "x", serving, 0, 1))
		}
		b.push(round+1, from("a", spans...))
		b.wait(time.Second)
	}
	b.wait(maxDeadline)
	for i := range b.shards {
		for _, slot := range b.shards[i].wheel.slots {
			require.Empty(t, slot)
		}
	}
}
