package assembly

import (
	"errors"
	"fmt"
	"strings"
	"time"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// Trace is a snapshot of a live or stored trace.
type reading struct {
	row   *Row
	spans []Spans
	pic   *picture // indexes Spans in order
	// State is the control-flow state of a live trace.
	state control.State
}

// Trace reads a live or stored trace. Once a trace is stored, its late spans are visible only after
// they are flushed too. It returns tracestore.ErrNotFound for an unknown trace.
func (s *Local) read(t id.Trace) (*reading, error) {
	undecided := s.Live.copyUndecided(t)[0] // read first, so that a concurrent flush cannot hide the trace
	row, spans, err := s.Store.Trace(t)
	if errors.Is(err, ErrNotFound) && len(undecided.spans) > 0 {
		return readOpen(t, undecided.spans, undecided.state)
	}
	if err != nil {
		return nil, err
	}
	if len(spans) == 0 {
		return nil, fmt.Errorf("read trace %s: stored spans are corrupt", t)
	}
	r := &reading{row: row, spans: spans}
	r.pic, err = openPicture(spans)
	return r, err
}

func readOpen(t id.Trace, spans []Spans, state control.State) (*reading, error) {
	spans, pic, err := distinct(spans)
	if err != nil {
		return nil, err
	}
	return &reading{row: summarise(t, pic, assemblyv1.TracePhase_TRACE_PHASE_OPEN, nil), spans: spans, pic: pic, state: state}, nil
}

// copyBatch is the number of spans copied per acquisition of the shard lock.
const copied = 4096

// copyOpen copies the spans of an open trace. The result is partial if the trace closes meanwhile.
func (s *Buffer) copyOpen(t id.Trace) (all []Spans) {
	shard := s.shardOf(&t)
	some := func(from int) (more bool) {
		shard.mu.Lock()
		defer shard.mu.Unlock()
		at, open := shard.index.find(&shard.slots, &t)
		if !open {
			return false
		}
		found := shard.slots.look(at, new(trace))
		until := min(from+copied, len(found.entries))
		if from < until {
			all = append(all, found.copy(from, until))
		}
		return until < len(found.entries)
	}
	for from := 0; some(from); {
		from += copied
	}
	return all
}

// Snapshot is a copy of a live trace. It may contain duplicate spans.
type undecided struct {
	spans []Spans
	state control.State
}

// Snapshots copies the given traces; unknown ones have no spans. It reads the shards before the
// waiting list, so that a closing trace is not missed.
func (s *Buffer) copyUndecided(traces ...id.Trace) []undecided {
	all, at := make([]undecided, len(traces)), make(map[id.Trace]int, len(traces))
	for i, t := range traces {
		all[i].spans, at[t] = s.copyOpen(t), i
	}
	s.waitingMu.Lock()
	defer s.waitingMu.Unlock()
	for _, w := range s.waiting {
		if i, asked := at[w.id]; asked {
			all[i].spans, all[i].state = append(all[i].spans, w.copy(0, len(w.entries))), max(all[i].state, w.state)
		}
	}
	return all
}

// encode copies the spans in [from, until).
func (t *trace) copy(from, until int) Spans {
	var sources []*source
	for _, p := range t.parts {
		sources = append(sources, &p.batch.source)
	}
	return write(new(otlp.Writer), sources, t.entries[from:until], threshold.State{})
}

// Len returns the number of open and waiting traces.
func (s *Buffer) openTraces() int {
	s.waitingMu.Lock()
	n := len(s.waiting)
	s.waitingMu.Unlock()
	for i := range s.shards {
		s.shards[i].mu.Lock()
		n += s.shards[i].index.count
		s.shards[i].mu.Unlock()
	}
	return n
}

// resourceSpans decodes the spans of a trace.
func resourceSpans(r *reading) ([]*tracev1.ResourceSpans, error) {
	var all tracev1.TracesData
	for _, s := range r.spans {
		if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(s.Request, &all); err != nil {
			return nil, fmt.Errorf("decode trace %s: %w", r.row.Summary.GetTraceId(), err)
		}
	}
	return all.GetResourceSpans(), nil
}

// findings returns the structural problems of a trace.
func findings(r *reading) []*assemblyv1.Finding {
	var all []*assemblyv1.Finding
	known, timed := r.row.clocks(), r.pic.timed()
	for _, f := range r.pic.tree.Findings {
		all = append(all, &assemblyv1.Finding{
			Kind: findingKinds[f.Kind], SpanId: r.pic.entries[f.Span].id.String(), Detail: r.pic.tree.Explain(f, r.pic.title),
			ExplainedByClocks: f.Kind == tree.StartsBeforeParent && known.Explain(timed, f.Span),
		})
	}
	return all
}

var findingKinds = map[tree.FindingKind]assemblyv1.FindingKind{
	tree.Orphan:             assemblyv1.FindingKind_FINDING_KIND_ORPHAN,
	tree.SeveralRoots:       assemblyv1.FindingKind_FINDING_KIND_SEVERAL_ROOTS,
	tree.Cycle:              assemblyv1.FindingKind_FINDING_KIND_CYCLE,
	tree.StartsBeforeParent: assemblyv1.FindingKind_FINDING_KIND_STARTS_BEFORE_PARENT,
	tree.NegativeDuration:   assemblyv1.FindingKind_FINDING_KIND_NEGATIVE_DURATION,
	tree.NoEnd:              assemblyv1.FindingKind_FINDING_KIND_MISSING_END,
	tree.NoStart:            assemblyv1.FindingKind_FINDING_KIND_MISSING_START,
}

// Title returns the service and name of span i, for messages.
func (p *picture) title(i int32) string { return p.Service(i) + " " + p.operation(i) }

func criticalPath(r *reading) *assemblyv1.GetCriticalPathResponse {
	guessed := r.pic.align(r.row.clocks())
	path := critical.Find(r.pic.tree, r.pic.links(r.row.trace()), guessed...)
	resp := &assemblyv1.GetCriticalPathResponse{Status: assemblyv1.CriticalPathStatus_CRITICAL_PATH_STATUS_COMPLETE}
	for _, s := range path.Segments {
		seg := &assemblyv1.Segment{
			StartTime: timestamppb.New(unix(s.Start)), Duration: durationpb.New(length(s.End - s.Start)), Doubt: s.Doubt.String(),
		}
		if s.Span != tree.None {
			seg.SpanId = r.pic.entries[s.Span].id.String()
			seg.Service, seg.Operation = r.pic.Service(s.Span), r.pic.operation(s.Span)
		}
		resp.Segments = append(resp.Segments, seg)
	}
	type group struct{ service, operation string }
	of := func(i int32) group { return group{r.pic.Service(i), r.pic.operation(i)} }
	for _, s := range critical.Shares(path, of) {
		resp.Shares = append(resp.Shares, &assemblyv1.PathShare{
			Service: s.Key.service, Operation: s.Key.operation, Duration: durationpb.New(time.Duration(s.Nanoseconds)), Share: s.Of,
		})
	}
	doubts := path.Doubts(r.pic.tree)
	if r.row.Summary.GetLeftOutSpanCount() > 0 {
		doubts = append([]string{whatWasTooMuch}, doubts...)
	}
	if r.row.Damaged {
		doubts = append([]string{whatIsDamaged}, doubts...)
	}
	if r.row.Summary.GetState() == assemblyv1.TraceState_TRACE_STATE_OPEN {
		doubts = append([]string{"more spans may arrive"}, doubts...)
	}
	if len(doubts) > 0 {
		resp.Status, resp.Reason = assemblyv1.CriticalPathStatus_CRITICAL_PATH_STATUS_PARTIAL, strings.Join(doubts, "; ")
	}
	return resp
}
