package assembly

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// SpanKey identifies a span within a trace. It includes the kind because Zipkin clients and servers
// share a span ID, and the service because some senders omit kinds or use non-random IDs.
type spanName struct {
	id      id.Span
	kind    uint8
	service string
}

// sameSpan reports whether two entries are copies of one span.
func (t *trace) same(e, f *entry) bool {
	return e.id == f.id && e.kind == f.kind && t.service(e) == t.service(f)
}

func (t *trace) service(e *entry) string { return t.parts[e.part].batch.services[e.resource] }

// Compare returns a positive number if e is more complete than its copy f: it has a later end or,
// failing that, an earlier start.
func (e *entry) compare(f *entry) int {
	// A missing start (0) wraps around and sorts last.
	return cmp.Or(cmp.Compare(e.end, f.end), cmp.Compare(f.start-1, e.start-1))
}

// supersedes reports whether e replaces its copy f. Ties are broken by the encoded bytes, so the
// result does not depend on arrival order.
func (t *trace) betters(e, f *entry) bool {
	return cmp.Or(e.compare(f), bytes.Compare(t.raw(e), t.raw(f))) > 0
}

// contradicts reports whether two finished copies of a span differ.
func (t *trace) contradicts(e, f *entry) bool {
	return e.end != 0 && f.end != 0 && !bytes.Equal(t.raw(e), t.raw(f))
}

func (t *trace) raw(e *entry) []byte { return t.parts[e.part].batch.view.BytesOf(e.raw) }

// Key returns the identity of span i.
func (p *picture) name(i int32) spanName {
	return spanName{p.entries[i].id, p.entries[i].kind, p.Service(i)}
}

// IndexByKey maps the key of each span to its index.
func (p *picture) names() map[spanName]int32 {
	all := make(map[spanName]int32, len(p.entries))
	for i := range p.entries {
		all[p.name(int32(i))] = int32(i)
	}
	return all
}

// Deduplicate keeps the most complete copy of each span, or the first of equal copies. Copies occur
// when a trace is read while it is closing, or when a stored span was superseded.
func distinct(spans []Spans) ([]Spans, *picture, error) {
	p, err := openPicture(spans)
	if err != nil {
		return nil, nil, err
	}
	at, best := make(map[spanName]int, len(p.entries)), make([]entry, 0, len(p.entries))
	for i := range p.entries {
		e, name := &p.entries[i], p.name(int32(i))
		if there, known := at[name]; !known {
			at[name], best = len(best), append(best, *e)
		} else if e.compare(&best[there]) > 0 {
			best[there] = *e
		}
	}
	if len(best) == len(p.entries) {
		return spans, p, nil
	}
	once := []Spans{write(new(otlp.Writer), p.sources, best, threshold.State{})}
	p, err = openPicture(once)
	return once, p, err
}

// mergeResult is a stored trace combined with a late fragment.
type merged struct {
	whole *picture
	// fresh holds the spans to write: new ones and more complete copies of stored ones.
	fresh []entry
	// These count copies of stored spans, and those among them that replace or contradict one.
	copies, renewed, conflicting int
}

// maxConflicts bounds the storage used by conflicting copies. Beyond it, finished spans are no
// longer replaced.
const maxConflicts = 1000

// merge combines the trace stored under key with t, which must be loaded in the view. The most
// complete copy of a span wins, and the stored copy wins ties.
func (s *Flusher) merge(t *trace, key id.Trace) (m merged, err error) {
	row, stored, err := s.cfg.Store.Trace(key)
	if err != nil {
		return m, err
	}
	if m.whole, err = openPicture(stored); err != nil {
		return m, fmt.Errorf("read stored trace %s: %w", key, err)
	}
	late, there := &s.pic, m.whole.names()
	all, sources := slices.Clone(m.whole.entries), m.whole.sources
	for i, e := range t.entries {
		at, copied := there[late.name(int32(i))]
		if copied {
			m.copies++
			was := &m.whole.entries[at]
			more := e.compare(was)
			if e.end != 0 && was.end != 0 && (more != 0 || !bytes.Equal(m.whole.content(at), bytes.ReplaceAll(late.content(int32(i)), t.id[:], key[:]))) {
				m.conflicting++
			}
			if more <= 0 || was.end != 0 && row.Summary.GetConflictingCopies() >= maxConflicts {
				continue
			}
			m.renewed++
		}
		m.fresh = append(m.fresh, e)
		if e.part += int32(len(sources)); copied {
			all[at] = e
		} else {
			all = append(all, e)
		}
	}
	m.whole.lay(slices.Concat(sources, late.sources), all)
	return m, nil
}

// Content returns the encoding of span i without its tracestate, which sampling rewrites.
func (p *picture) content(i int32) []byte {
	e := &p.entries[i]
	return p.view(i).AppendStateless(nil, &otlp.Span{Raw: e.raw, State: e.state})
}
