package assembly

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// maxAbsent is how many traces with a missing parent are watched at once, maxFaults how many places of faults are kept.
const maxAbsent, maxFaults = 10_000, 1000

// watch finds faults of control flow in the traces that pass the settler. But for the board, only he uses it.
type watch struct {
	board    *control.Board
	examiner control.Examiner
	absences *control.Absences
	seams    *control.Seams
	scene    scene
}

func newWatch(cfg *Config) watch {
	return watch{
		board: control.NewBoard(maxFaults), absences: control.NewAbsences(cfg.LostAfter, maxAbsent),
		// A span comes soon after its end, and its trace is closed at its deadline or when it is quiet.
		seams: control.NewSeams(cfg.Deadline + 2*cfg.Quiet),
	}
}

// scene is a picture as the detectors look at it.
type scene struct {
	*picture
	trace id.Trace
}

func (s *scene) ID() id.Trace           { return s.trace }
func (s *scene) Tree() *tree.Tree       { return s.tree }
func (s *scene) Service(i int32) string { return s.service(i) }
func (s *scene) Name(i int32) []byte    { return s.view(i).BytesOf(s.entries[i].name) }

func (s *scene) State(i int32) []byte                { return s.view(i).BytesOf(s.entries[i].state) }
func (s *scene) Flags(i int32) uint32                { return uint32(s.entries[i].flags) }
func (s *scene) Text(i int32, keys ...string) string { return s.attrText(i, keys...) }

// Argument digests what a request asked for, and of work within a service all that is said of it.
func (s *scene) Argument(i int32) (digest uint64, known bool) {
	kind := s.tree.Spans[i].Kind
	var h xxhash.Digest
	h.Reset()
	for key, value := range s.view(i).SpanAttrs(&otlp.Span{Raw: s.entries[i].raw}) {
		if kind.Receives() && !asked(key) {
			continue
		}
		known = true
		_, _ = h.Write(key)
		if text, ok := value.Bytes(); ok {
			_, _ = h.Write(text)
		} else if n, ok := value.Int(); ok {
			_, _ = h.Write(binary.LittleEndian.AppendUint64(nil, uint64(n)))
		}
	}
	return h.Sum64(), known
}

// asked tells whether an attribute of a server span says what was asked for, by OpenTelemetry's conventions and their
// older names.
func asked(key []byte) bool {
	switch string(key) {
	case "url.full", "url.path", "url.query", "http.url", "http.target":
		return true
	}
	return false
}

// examine looks at the trace in the settler's picture, once its spans have come and its calls are counted.
func (s *Service) examine(t *trace, now time.Time) {
	w, p := &s.watch, &s.settler.pic
	w.scene = scene{p, t.id}
	t.signs = w.examiner.Look(&w.scene)
	for i := range t.signs.Faults {
		s.blame(&t.signs.Faults[i], now)
	}
	t.signs.Faults = nil
	if f, ok := p.reused(t.id); ok {
		s.blame(&f, now)
	}
	s.conflicting.Add(t.conflicting)
	for _, c := range s.settler.calls.open {
		e := &p.entries[c.span]
		if !w.seams.Looks(c.server, e.start, e.end, now) {
			continue
		}
		w.seams.Waits(c.server, control.Call{
			Trace: t.id, Span: e.id, Client: p.service(c.span), Start: e.start, End: e.end,
			URL: p.attrText(c.span, "url.full", "http.url", "url.path", "http.target"),
		}, now)
	}
	for _, i := range p.tree.Roots {
		// One with a link knows where it comes from, and began a trace of its own on purpose.
		if e := &p.entries[i]; tree.Kind(e.kind) == tree.Server && e.links == 0 && w.seams.Listens(e.start, e.end) {
			w.seams.Comes(control.Request{
				Trace: t.id, Span: e.id, Service: p.service(i), Operation: p.operation(i), Start: e.start, End: e.end,
				Address: p.attrText(i, "server.address", "net.host.name"), Path: p.attrText(i, "url.path", "http.target"),
			})
		}
	}
}

// heed looks at what was decided about a round of traces, and adds the faults that have changed to what is stored.
func (s *Service) heed(rulings []ruling, outcomes []outcome, c *Commit) {
	for i, r := range rulings {
		t, late := r.trace, !outcomes[i].newKept && !outcomes[i].newDropped
		if !late {
			s.watch.absences.Watch(t.id, t.signs.Orphans, c.Time)
		} else if s.watch.absences.Watched(t.id) {
			for j := range t.entries {
				s.watch.absences.Came(t.id, t.entries[j].id, c.Time)
			}
		}
		s.conflicting.Add(outcomes[i].conflicting)
		s.compare(r, &outcomes[i], c.Time)
	}
	var err error
	if c.Faults, err = s.watch.board.Changes(); err != nil {
		s.deps.Log.Error("control faults are not stored", "error", err)
	}
}

// compare finds out whether somebody had decided otherwise about a trace.
func (s *Service) compare(r ruling, o *outcome, now time.Time) {
	decided := r.decision.GetDecideTime() // unset if the proposal stands
	before := r.trace.opened
	if r.decision.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
		before = r.trace.due // an error that came to another node may have settled it, while this one gathered
	}
	elsewhere := decided != nil && decided.AsTime().UnixNano() < before
	q := control.Ruling{
		Late: elsewhere || !o.newKept && !o.newDropped, Failed: r.trace.failed, Unsampled: r.trace.signs.Unsampled,
		Upgraded: r.decision.GetUpgraded() && o.newKept, // and not for every part that joins it later
	}
	q.Stands, q.Proposed = verdictOf(r.decision), verdictOf(r.proposed)
	cause, detail := q.Conflict()
	if cause == "" {
		return
	}
	s.settler.pic.layTrace(r.trace)
	p := &s.settler.pic
	at, _ := p.first()
	f := control.Fault{Cause: cause, Trace: r.trace.id, Place: control.Place{Service: p.service(at), Operation: p.operation(at)}}
	f.Detail = fmt.Sprintf("%s %s: %s", f.Service, f.Operation, detail)
	s.blame(&f, now)
}

func verdictOf(d *samplingv1.Decision) control.Verdict {
	switch d.GetVerdict() {
	case samplingv1.Verdict_VERDICT_KEEP:
		return control.Keep
	case samplingv1.Verdict_VERDICT_DROP:
		return control.Drop
	}
	return control.Undecided
}

// overdue reports the signals that must be taken for lost by now.
func (s *Service) overdue(now time.Time) {
	for _, found := range [][]control.Fault{s.watch.absences.Lost(now), s.watch.seams.Broken(now)} {
		for i := range found {
			s.blame(&found[i], now)
		}
	}
}

func (s *Service) blame(f *control.Fault, now time.Time) {
	s.watch.board.Add(f, now)
	s.metrics.controlFaults.Add(context.Background(), 1, metric.WithAttributes(attribute.String("cause", string(f.Cause))))
}

// advance moves the control flow of traces on. An event that is not possible is a fault of ours.
func (s *Service) advance(traces []*trace, events ...control.Event) {
	var illegal error
	s.waitingMu.Lock()
	for _, t := range traces {
		for _, e := range events {
			next, err := t.state.Next(e)
			if err != nil && illegal == nil {
				illegal = fmt.Errorf("trace %s: %w", t.id, err)
			}
			t.state = next
		}
	}
	s.waitingMu.Unlock()
	if illegal != nil {
		s.disorder.Add(1)
		s.deps.Log.Error("control flow of a trace is out of order", "error", illegal)
	}
}
