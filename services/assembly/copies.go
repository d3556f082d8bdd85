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

// spanName tells a span from all others of its trace. A client and a server span may share an id, so that the kind is part
// of it; and so is the service, for what does not tell kinds or draws ids that are not random.
type spanName struct {
	id      id.Span
	kind    uint8
	service string
}

// same tells that two entries are copies of one span.
func (t *trace) same(e, f *entry) bool {
	return e.id == f.id && e.kind == f.kind && t.service(e) == t.service(f)
}

func (t *trace) service(e *entry) string { return t.parts[e.part].batch.services[e.resource] }

// compare tells by its sign whether e says more than its copy f: it ended, or ended later, or started earlier.
func (e *entry) compare(f *entry) int {
	// A start of 0 is none, and wraps around to the latest of all.
	return cmp.Or(cmp.Compare(e.end, f.end), cmp.Compare(f.start-1, e.start-1))
}

// betters tells that e says more than its copy f. Where they say as much the bytes decide, so that it is the same copy that stays in
// whatever order they come.
func (t *trace) betters(e, f *entry) bool {
	return cmp.Or(e.compare(f), bytes.Compare(t.raw(e), t.raw(f))) > 0
}

// contradicts tells that two copies of a span that has ended do not say the same. One that has not ended is only earlier.
func (t *trace) contradicts(e, f *entry) bool {
	return e.end != 0 && f.end != 0 && !bytes.Equal(t.raw(e), t.raw(f))
}

func (t *trace) raw(e *entry) []byte { return t.parts[e.part].batch.view.BytesOf(e.raw) }

// name of span i.
func (p *picture) name(i int32) spanName {
	return spanName{p.entries[i].id, p.entries[i].kind, p.service(i)}
}

// names gives where the span of each name is.
func (p *picture) names() map[spanName]int32 {
	all := make(map[spanName]int32, len(p.entries))
	for i := range p.entries {
		all[p.name(int32(i))] = int32(i)
	}
	return all
}

// distinct gives each span once, by the copy that says most, and of equal ones by the first: a trace that is read while it moves on may
// be seen in two places, and a stored span may have been renewed.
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

// merged is a stored trace with a late fragment.
type merged struct {
	whole *picture
	// fresh is what of the fragment is to be stored: spans that were not there, and copies that say more than the stored ones.
	fresh []entry
	// copies of stored spans, those of them that are fresh, and those that contradict what is stored.
	copies, renewed, conflicting int
}

// maxConflicts is how many copies may contradict a stored trace until none renews a span that has ended: each that does is stored.
const maxConflicts = 1000

// merge gives the trace stored under key with a late fragment, which the settler's picture shows. As among the copies that came before it was
// stored, the one that says most stays; of equal ones it is the stored one.
func (s *Service) merge(t *trace, key id.Trace) (m merged, err error) {
	row, stored, err := s.store.Trace(key)
	if err != nil {
		return m, err
	}
	if m.whole, err = openPicture(stored); err != nil {
		return m, fmt.Errorf("read stored trace %s: %w", key, err)
	}
	late, there := &s.settler.pic, m.whole.names()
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

// content gives the bytes of span i without its tracestate, which changes when it is stored.
func (p *picture) content(i int32) []byte {
	e := &p.entries[i]
	return p.view(i).AppendStateless(nil, &otlp.Span{Raw: e.raw, State: e.state})
}
