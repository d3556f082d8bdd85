package assembly

import (
	"context"
	"encoding/binary"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

const (
	benchSpans  = 512
	benchTraces = benchSpans / 8
)

// loadGenerator produces requests of 512 spans of about 470 B, 8 per trace, by patching trace IDs.
type loadGenerator struct {
	payload []byte
	ids     []int // offset of each span's trace ID
	trace   []int // trace number of each span
}

func newLoadGenerator(tb testing.TB) *loadGenerator {
	services := []string{"front", "cart", "stock", "pay"}
	spans := make(map[string][]*tracev1.Span)
	for t := range benchTraces {
		for i := range 8 {
			kind, service := KindClient, services[i/2]
			if i%2 == 0 {
				kind = KindServer
			}

			s := NewSpan(uint64(t+1), uint64(t*8+i+1), uint64(t*8+i), fmt.Sprintf("operation %d of the service", i), kind, i, 100-i)
			if i == 0 {
				s.ParentSpanId = nil
			}

			for a := range 10 {
				s.Attributes = append(s.Attributes, StringAttr(fmt.Sprintf("attribute.key.%d", a), fmt.Sprintf("value %d of %d", a, t)))
			}

			spans[service] = append(spans[service], s)
		}
	}
	var all []*tracev1.ResourceSpans
	for _, service := range services {
		all = append(all, ServiceSpans(service, spans[service]...))
	}

	l := &loadGenerator{payload: EncodeRequest(tb, all...)}
	var v otlp.Traces
	require.NoError(tb, v.Scan(l.payload, otlp.LevelFraming))

	for i := range v.Spans {
		raw := v.BytesOf(v.Spans[i].Raw)
		require.Equal(tb, byte(0x0a), raw[0], "the trace id comes first")

		l.ids = append(l.ids, int(v.Spans[i].Raw.Off)+2)
		l.trace = append(l.trace, int(binary.BigEndian.Uint64(v.Spans[i].Trace[8:]))-1)
	}
	return l
}

// next returns a request with unused trace IDs.
func (l *loadGenerator) next(round int) []byte {
	p := append([]byte(nil), l.payload...)
	for i, at := range l.ids {
		binary.BigEndian.PutUint64(p[at+8:], uint64(round*benchTraces+l.trace[i]+1)*0x9e3779b97f4a7c15)
	}
	return p
}

// BenchmarkPush measures Push without flushing.
func BenchmarkPush(b *testing.B) {
	h, l := newHarness(b, func(c *Config) { c.MaxPendingBytes = 1 << 33 }), newLoadGenerator(b)
	h.sampler.drop = func(id.Trace) bool { return true }
	b.ReportAllocs()
	b.ResetTimer()

	for i := range b.N {
		b.StopTimer()

		batch := handoff.Batch{
			Sender: "a", Position: uint64(i + 1), Items: benchSpans, Signal: handoffv1.Signal_SIGNAL_TRACES,
			Payload: l.next(i), Done: func() {},
		}
		if i%64 == 63 {
			h.clock.advance(3 * time.Second)
			require.NoError(b, h.flusher.Flush(context.Background()))
			clear(h.sampler.decisions)
			h.sampler.proposals = nil
		}
		b.StartTimer()
		require.NoError(b, h.Push(context.Background(), batch))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/benchSpans, "ns/span")
	h.close()
}

// BenchmarkFlush measures closing, deciding and committing, with a fake sampling service.
func BenchmarkFlush(b *testing.B) {
	for name, drop := range map[string]bool{"kept": false, "dropped": true} {
		b.Run(name, func(b *testing.B) {
			h, l := newHarness(b, func(c *Config) { c.MaxPendingBytes = 1 << 33 }), newLoadGenerator(b)
			h.sampler.drop = func(id.Trace) bool { return drop }
			b.ReportAllocs()
			b.ResetTimer()

			for i := range b.N {
				b.StopTimer()

				for j := range 16 {
					n := i*16 + j
					require.NoError(b, h.Push(context.Background(), handoff.Batch{
						Sender: "a", Position: uint64(n + 1), Items: benchSpans, Signal: handoffv1.Signal_SIGNAL_TRACES,
						Payload: l.next(n), Done: func() {},
					}))
				}
				h.clock.advance(3 * time.Second)
				clear(h.sampler.decisions)
				h.sampler.proposals = nil
				b.StartTimer()
				require.NoError(b, h.flusher.Flush(context.Background()))
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/benchSpans/16, "ns/span")
			h.close()
		})
	}
}

// BenchmarkRouted measures process CPU time from Push to commit, with four policies that keep 10%
// of the traces. It excludes the sampling service.
func BenchmarkRouted(b *testing.B) {
	const batches = 64
	h, l := newHarness(b, func(c *Config) { c.MaxPendingBytes = 1 << 33 }), newLoadGenerator(b)
	h.sampler.acceptAll = true
	h.sampler.policies = &samplingv1.PolicySet{Epoch: 1, Policies: []*samplingv1.Policy{
		{Name: "errors", Rule: &samplingv1.Policy_Status{Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR}}}},
		{Name: "slow", Rule: &samplingv1.Policy_Latency{Latency: &samplingv1.LatencyRule{Min: durationpb.New(5 * time.Second)}}},
		{Name: "marked", Rule: &samplingv1.Policy_Attribute{Attribute: &samplingv1.AttributeRule{Key: "customer.tier", Values: []string{"gold"}}}},
		{Name: "share", Rule: &samplingv1.Policy_Probabilistic{Probabilistic: &samplingv1.ProbabilisticRule{Ratio: 0.1}}},
	}}
	var spent time.Duration
	best := time.Hour // the fastest round is least affected by other load
	b.ReportAllocs()
	b.ResetTimer()

	for i := range b.N {
		b.StopTimer()

		all := make([]handoff.Batch, batches)
		for j := range all {
			n := i*batches + j
			all[j] = handoff.Batch{
				Sender: "a", Position: uint64(n + 1), Items: benchSpans, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: l.next(n), Done: func() {},
			}
		}

		before := processTime(b)
		b.StartTimer()

		for j := range all {
			require.NoError(b, h.Push(context.Background(), all[j]))
		}
		h.clock.advance(3 * time.Second)
		require.NoError(b, h.flusher.Flush(context.Background()))
		b.StopTimer()
		took := processTime(b) - before
		spent, best = spent+took, min(best, took)
		b.StartTimer()
	}
	b.ReportMetric(float64(spent.Nanoseconds())/float64(b.N)/benchSpans/batches, "CPU-ns/span")
	b.ReportMetric(float64(best.Nanoseconds())/benchSpans/batches, "best-CPU-ns/span")
	h.close()
}

// processTime returns the CPU time of the process.
func processTime(tb testing.TB) time.Duration {
	var u syscall.Rusage
	require.NoError(tb, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkHugeTrace measures flushing and reading a trace of 100,000 spans.
func BenchmarkHugeTrace(b *testing.B) {
	const spans, batch = 100_000, 1000
	took, spent := map[string]time.Duration{}, map[string]time.Duration{}
	timed := func(name string, f func() error) {
		start, before := time.Now(), processTime(b)
		require.NoError(b, f())

		took[name] += time.Since(start)
		spent[name] += processTime(b) - before
	}

	for range b.N {
		h := newHarness(b, func(c *Config) { c.MaxPendingBytes = 1 << 33 })
		for n := range spans / batch {
			var all []*tracev1.Span
			for i := range batch {
				at := n*batch + i + 1
				s := NewSpan(1, uint64(at), uint64(at/10), fmt.Sprintf("step %d", at%50), KindInternal, at/100, 1000+at/100)
				for a := range 5 {
					s.Attributes = append(s.Attributes, StringAttr(fmt.Sprintf("attribute.key.%d", a), fmt.Sprintf("value %d of %d", a, at)))
				}

				all = append(all, s)
			}
			require.NoError(b, h.Push(b.Context(), handoff.Batch{
				Sender: "a", Position: uint64(n + 1), Items: batch, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: EncodeRequest(b, ServiceSpans("batch", all...)), Done: func() {},
			}))
		}
		h.clock.advance(3 * time.Second)

		trace := TraceID(1)
		timed("flush", func() error { return h.flusher.Flush(b.Context()) })
		timed("path", func() error {
			_, err := h.server.GetCriticalPath(b.Context(), &assemblyv1.GetCriticalPathRequest{TraceId: trace.String()})
			return err
		})
		timed("flame", func() error {
			_, err := h.server.GetFlameGraph(b.Context(), &assemblyv1.GetFlameGraphRequest{TraceId: trace.String()})
			return err
		})
		timed("get", func() error {
			r, err := h.server.GetTrace(b.Context(), &assemblyv1.GetTraceRequest{TraceId: trace.String()})
			require.Equal(b, uint32(spans), r.GetSummary().GetSpanCount())
			return err
		})
		h.close()
	}

	for name, d := range took {
		b.ReportMetric(float64(d.Milliseconds())/float64(b.N), name+"-ms")
		b.ReportMetric(float64(spent[name].Milliseconds())/float64(b.N), name+"-CPU-ms")
	}
}

// BenchmarkLiveTraces measures memory overhead, GC cost and search time with a million live traces.
func BenchmarkLiveTraces(b *testing.B) {
	const batches = 1_000_000 / benchTraces
	for range b.N {
		h, l := newHarness(b, func(c *Config) { c.MaxPendingBytes = 1 << 34 }), newLoadGenerator(b)
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)

		bytes := 0
		for n := range batches {
			p := l.next(n)
			bytes += cap(p)
			require.NoError(b, h.Push(b.Context(), handoff.Batch{
				Sender: "a", Position: uint64(n + 1), Items: benchSpans, Signal: handoffv1.Signal_SIGNAL_TRACES, Payload: p, Done: func() {},
			}))
		}
		runtime.GC()

		collecting, start := processTime(b), time.Now()
		runtime.GC()

		collecting, took := processTime(b)-collecting, time.Since(start)
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(int(after.HeapAlloc-before.HeapAlloc)-bytes)/batches/benchSpans, "overhead-B/span")
		b.ReportMetric(collecting.Seconds()*1000, "GC-CPU-ms")
		b.ReportMetric(took.Seconds()*1000, "GC-ms")

		start = time.Now()
		found, err := h.server.SearchTraces(b.Context(), &assemblyv1.SearchTracesRequest{Service: "cart"})
		require.NoError(b, err)
		require.Len(b, found.GetTraces(), 20)
		b.ReportMetric(time.Since(start).Seconds()*1000, "search-ms")
		h.close()
	}
}
