package assembly

import (
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// Recorder aggregates span metrics in memory. It is safe for concurrent use, except that only one
// goroutine may call RecordTrace.
type Recorder struct {
	step  time.Duration
	began time.Time

	bookMu     sync.Mutex // guards the fields below
	book       *red.Book
	calls      calls
	nodes      []*red.Node // reused by RecordSpans
	outOfRange uint64
}

// NewRecorder returns a recorder whose counts start at now.
func NewRecorder(limits red.Limits, now time.Time) *Recorder {
	book := red.New(limits)
	book.Read(now)
	return &Recorder{
		step: limits.Step, began: now, book: book,
		calls: calls{book: book, peers: make(map[string]string)},
	}
}

// RecordSpans counts the spans of request at the given indexes. services is indexed by resource.
func (s *Recorder) RecordSpans(request *otlp.Traces, services []string, indexes []int32, now time.Time) {
	s.bookMu.Lock()
	defer s.bookMu.Unlock()
	s.nodes = s.nodes[:0]
	for _, name := range services {
		s.nodes = append(s.nodes, s.book.Node(name, red.Service))
	}
	for _, i := range indexes {
		sp := &request.Spans[i]
		node := s.nodes[sp.Resource]
		if !red.InRange(sp.End, now) {
			s.outOfRange++
			continue
		}
		node.See(sp.End)
		if r := requestOf(sp.Start, sp.End, sp.Kind, sp.Status); tree.Kind(sp.Kind).Receives() {
			s.book.Request(node, request.BytesOf(sp.Name), r)
		} else {
			s.book.Inner(node, request.BytesOf(sp.Name), r)
		}
	}
}

// RecordTrace counts the calls and self time of a closed trace. It returns the calls without a
// server span, which are valid until the next RecordTrace.
func (s *Recorder) RecordTrace(p *picture, now time.Time) []openCall {
	s.bookMu.Lock()
	defer s.bookMu.Unlock()
	s.calls.count(p, now)
	return s.calls.open
}

// Discarded returns the number of items beyond a cardinality limit and of spans outside the
// accepted time range.
func (s *Recorder) Discarded() (overflow, outOfRange uint64) {
	s.bookMu.Lock()
	defer s.bookMu.Unlock()
	return s.book.Overflow(), s.outOfRange
}
