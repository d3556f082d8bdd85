package assembly

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// maxOrphanedTraces bounds the traces tracked while waiting for a missing parent.
const maxAbsent = 10_000

// faultDetectors holds the state of control-flow fault detection.
type watch struct {
	examiner control.Examiner
	absences *control.Absences
	seams    *control.Seams
	scene    scene
}

func newWatch(cfg *flushConfig) watch {
	return watch{
		absences: control.NewAbsences(cfg.OrphanTimeout, maxAbsent),
		// Spans arrive soon after they end, and a trace closes when idle or at its maximum wait.
		seams: control.NewSeams(cfg.TraceMaxWait + 2*cfg.TraceIdleTimeout),
	}
}

// ControlTrace adapts a TraceView to the detectors in package control.
type scene struct {
	*picture
	trace id.Trace
}

// ID implements control.Trace.
func (s *scene) ID() id.Trace { return s.trace }

// Tree implements control.Trace.
func (s *scene) Tree() *tree.Tree { return s.picture.tree }

// Name implements control.Trace.
func (s *scene) Name(i int32) []byte { return s.view(i).BytesOf(s.entries[i].name) }

// State implements control.Trace.
func (s *scene) State(i int32) []byte { return s.view(i).BytesOf(s.entries[i].state) }

// Flags implements control.Trace.
func (s *scene) Flags(i int32) uint32 { return uint32(s.entries[i].flags) }

// Text implements control.Trace.
func (s *scene) Text(i int32, keys ...string) string { return s.attrText(i, keys...) }

// Argument hashes the URL of a server span, or all attributes of any other span.
func (s *scene) Argument(i int32) (digest uint64, known bool) {
	kind := s.picture.tree.Spans[i].Kind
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

// isURLAttr reports whether key is a current or deprecated attribute for the request URL.
func asked(key []byte) bool {
	switch string(key) {
	case "url.full", "url.path", "url.query", "http.url", "http.target":
		return true
	}
	return false
}

// examine runs the fault detectors on t, which must be loaded in the view.
func (s *Flusher) examine(t *trace, unmatched []openCall, now time.Time) {
	w, p := &s.watch, &s.pic
	w.scene = scene{p, t.id}
	t.signs = w.examiner.Look(&w.scene)
	for i := range t.signs.Faults {
		s.cfg.ReportFault(&t.signs.Faults[i], now)
	}
	t.signs.Faults = nil
	if f, ok := p.reused(t.id); ok {
		s.cfg.ReportFault(&f, now)
	}
	s.conflicting.Add(t.conflicting)
	for _, c := range unmatched {
		e := &p.entries[c.span]
		if !w.seams.Looks(c.server, e.start, e.end, now) {
			continue
		}
		w.seams.Waits(c.server, control.Call{
			Trace: t.id, Span: e.id, Client: p.Service(c.span), Start: e.start, End: e.end,
			URL: p.attrText(c.span, "url.full", "http.url", "url.path", "http.target"),
		}, now)
	}
	for _, i := range p.tree.Roots {
		// A root with a link started a new trace deliberately.
		if e := &p.entries[i]; tree.Kind(e.kind) == tree.Server && e.links == 0 && w.seams.Listens(e.start, e.end) {
			w.seams.Comes(control.Request{
				Trace: t.id, Span: e.id, Service: p.Service(i), Operation: p.operation(i), Start: e.start, End: e.end,
				Address: p.attrText(i, "server.address", "net.host.name"), Path: p.attrText(i, "url.path", "http.target"),
			})
		}
	}
}

// detectControlFaults checks the decisions of a round and adds changed faults to c.
func (s *Flusher) heed(rulings []ruling, outcomes []outcome, c *Commit) {
	for i, r := range rulings {
		t, late := r.trace, outcomes[i].late()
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
	if c.Faults, err = s.cfg.Faults.Changes(); err != nil {
		s.cfg.Log.Error("failed to encode control faults", "error", err)
	}
}

// detectConflict reports a fault if another decision on the trace contradicts the local one.
func (s *Flusher) compare(r ruling, o *outcome, now time.Time) {
	decided := r.decision.GetDecideTime() // nil if the proposal won
	before := r.trace.opened
	if r.decision.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
		before = r.trace.due // another replica may have kept it early while it was open here
	}
	elsewhere := decided != nil && decided.AsTime().UnixNano() < before
	q := control.Ruling{
		Late: elsewhere || o.late(), Failed: r.trace.failed, Unsampled: r.trace.signs.Unsampled,
		Upgraded: r.decision.GetUpgraded() && o.newKept, // report only the first fragment
	}
	q.Stands, q.Proposed = verdictOf(r.decision), verdictOf(r.proposed)
	cause, detail := q.Conflict()
	if cause == "" {
		return
	}
	s.load(r.trace)
	p := &s.pic
	at, _ := p.first()
	f := control.Fault{Cause: cause, Trace: r.trace.id, Place: control.Place{Service: p.Service(at), Operation: p.operation(at)}}
	f.Detail = fmt.Sprintf("%s %s: %s", f.Service, f.Operation, detail)
	s.cfg.ReportFault(&f, now)
}

// ControlVerdict converts a decision, which may be nil, for conflict detection.
func verdictOf(d *samplingv1.Decision) control.Verdict {
	switch d.GetVerdict() {
	case samplingv1.Verdict_VERDICT_KEEP:
		return control.Keep
	case samplingv1.Verdict_VERDICT_DROP:
		return control.Drop
	}
	return control.Undecided
}

// reportOverdue reports parents and propagated contexts that have not arrived in time.
func (s *Flusher) overdue(now time.Time) {
	for _, found := range [][]control.Fault{s.watch.absences.Lost(now), s.watch.seams.Broken(now)} {
		for i := range found {
			s.cfg.ReportFault(&found[i], now)
		}
	}
}

// Advance applies control-flow events to closed traces. An invalid transition is a bug and is
// logged.
func (s *Buffer) advance(traces []*trace, events ...control.Event) {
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
		s.deps.Log.Error("invalid control-flow transition", "error", illegal)
	}
}
