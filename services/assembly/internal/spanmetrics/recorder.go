package spanmetrics

import (
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// Recorder aggregates span metrics in memory. It is safe for concurrent use, except that only one
// goroutine may call RecordTrace.
type Recorder struct {
	step    time.Duration
	started time.Time

	mu         sync.Mutex // guards the fields below
	stats      *red.Aggregator
	calls      callCounter
	nodes      []*red.Node // reused by RecordSpans
	outOfRange uint64
}

// NewRecorder returns a recorder whose counts start at now.
func NewRecorder(limits red.Limits, now time.Time) *Recorder {
	stats := red.New(limits)
	stats.MarkCollected(now)
	return &Recorder{
		step: limits.Step, started: now, stats: stats,
		calls: callCounter{stats: stats, services: make(map[string]string)},
	}
}

// RecordSpans counts the spans of request at the given indexes. services is indexed by resource.
func (rec *Recorder) RecordSpans(request *otlp.Traces, source *model.Source, indexes []int32, now time.Time) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.nodes = rec.nodes[:0]
	for _, r := range source.Resources {
		rec.nodes = append(rec.nodes, rec.stats.Node(r.Service.Name, red.Service))
	}
	for _, i := range indexes {
		sp := &request.Spans[i]
		node := rec.nodes[sp.Resource]
		if !red.InRange(sp.End, now) {
			rec.outOfRange++
			continue
		}
		node.Touch(sp.End)
		if r := newRequest(sp.Start, sp.End, sp.Kind, sp.Status); tree.Kind(sp.Kind).Receives() {
			rec.stats.RecordRequest(node, request.BytesOf(sp.Name), r)
		} else {
			rec.stats.RecordSpan(node, request.BytesOf(sp.Name), r)
		}
	}
}

// RecordTrace counts the calls and self time of a closed trace. It returns the calls without a
// server span, which are valid until the next RecordTrace.
func (rec *Recorder) RecordTrace(tv *model.TraceView, now time.Time) []UnmatchedCall {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.calls.count(tv, now)
	return rec.calls.unmatched
}

// Discarded returns the number of items beyond a cardinality limit and of spans outside the
// accepted time range.
func (rec *Recorder) Discarded() (overflow, outOfRange uint64) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.stats.Overflow(), rec.outOfRange
}

// Stats returns the RED statistics over a window, including the operations of service.
func (rec *Recorder) Stats(window red.Window, service string) red.Snapshot {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.stats.Snapshot(window, service)
}

// Step returns the statistics of a step and reports whether the recorder ran for all of it.
func (rec *Recorder) Step(end time.Time) (step red.Step, complete bool) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.stats.Step(end), !end.Add(-rec.step).Before(rec.started)
}

// newRequest converts span fields to a RED observation.
func newRequest(start, end uint64, kind, status uint8) red.Request {
	r := red.Request{
		End: end, Error: status == otlp.StatusError, Asynchronous: kind == otlp.KindConsumer || kind == otlp.KindProducer,
		Kind: kind, Status: status,
	}
	if start != 0 && start < end {
		r.Duration = end - start
	}
	return r
}
