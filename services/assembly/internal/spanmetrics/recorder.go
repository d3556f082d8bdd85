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
	stats      *red.Book
	calls      callCounter
	nodes      []*red.Node // reused by RecordSpans
	outOfRange uint64
}

// NewRecorder returns a recorder whose counts start at now.
func NewRecorder(limits red.Limits, now time.Time) *Recorder {
	book := red.New(limits)
	book.Read(now)
	return &Recorder{
		step: limits.Step, started: now, stats: book,
		calls: callCounter{stats: book, services: make(map[string]string)},
	}
}

// RecordSpans counts the spans of request at the given indexes. services is indexed by resource.
func (s *Recorder) RecordSpans(request *otlp.Traces, services []string, indexes []int32, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes = s.nodes[:0]
	for _, name := range services {
		s.nodes = append(s.nodes, s.stats.Node(name, red.Service))
	}
	for _, i := range indexes {
		sp := &request.Spans[i]
		node := s.nodes[sp.Resource]
		if !red.InRange(sp.End, now) {
			s.outOfRange++
			continue
		}
		node.See(sp.End)
		if r := newRequest(sp.Start, sp.End, sp.Kind, sp.Status); tree.Kind(sp.Kind).Receives() {
			s.stats.Request(node, request.BytesOf(sp.Name), r)
		} else {
			s.stats.Inner(node, request.BytesOf(sp.Name), r)
		}
	}
}

// RecordTrace counts the calls and self time of a closed trace. It returns the calls without a
// server span, which are valid until the next RecordTrace.
func (s *Recorder) RecordTrace(p *model.TraceView, now time.Time) []UnmatchedCall {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls.count(p, now)
	return s.calls.unmatched
}

// Discarded returns the number of items beyond a cardinality limit and of spans outside the
// accepted time range.
func (s *Recorder) Discarded() (overflow, outOfRange uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats.Overflow(), s.outOfRange
}

// Stats returns the RED statistics over a window, including the operations of service.
func (s *Recorder) Stats(window red.Span, service string) red.Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats.Over(window, service)
}

// Step returns the statistics of a step and reports whether the recorder ran for all of it.
func (s *Recorder) Step(end time.Time) (step red.Step, whole bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats.Step(end), !end.Add(-s.step).Before(s.started)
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
