package model

import (
	"cmp"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// SpanKey identifies a span within a trace. It includes the kind because Zipkin clients and servers
// share a span ID, and the service because some senders omit kinds or use non-random IDs.
type SpanKey struct {
	id      id.Span
	kind    uint8
	service string
}

// Compare returns a positive number if e is more complete than its copy f: it has a later end or,
// failing that, an earlier start.
func (e *Entry) Compare(f *Entry) int {
	// A missing start (0) wraps around and sorts last.
	return cmp.Or(cmp.Compare(e.End, f.End), cmp.Compare(f.Start-1, e.Start-1))
}

// Key returns the identity of span i.
func (p *TraceView) Key(i int32) SpanKey {
	return SpanKey{p.Entries[i].ID, p.Entries[i].Kind, p.Service(i)}
}

// IndexByKey maps the key of each span to its index.
func (p *TraceView) IndexByKey() map[SpanKey]int32 {
	all := make(map[SpanKey]int32, len(p.Entries))
	for i := range p.Entries {
		all[p.Key(int32(i))] = int32(i)
	}
	return all
}

// Deduplicate keeps the most complete copy of each span, or the first of equal copies. Copies occur
// when a trace is read while it is closing, or when a stored span was superseded.
func Deduplicate(spans []Spans) ([]Spans, *TraceView, error) {
	p, err := ParseView(spans)
	if err != nil {
		return nil, nil, err
	}
	at, best := make(map[SpanKey]int, len(p.Entries)), make([]Entry, 0, len(p.Entries))
	for i := range p.Entries {
		e, name := &p.Entries[i], p.Key(int32(i))
		if there, known := at[name]; !known {
			at[name], best = len(best), append(best, *e)
		} else if e.Compare(&best[there]) > 0 {
			best[there] = *e
		}
	}
	if len(best) == len(p.Entries) {
		return spans, p, nil
	}
	once := []Spans{Encode(new(otlp.Writer), p.Sources, best, threshold.State{})}
	p, err = ParseView(once)
	return once, p, err
}

// Content returns the encoding of span i without its tracestate, which sampling rewrites.
func (p *TraceView) Content(i int32) []byte {
	e := &p.Entries[i]
	return p.Request(i).AppendStateless(nil, &otlp.Span{Raw: e.Raw, State: e.State})
}
