package model

import (
	"cmp"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// SpanKey identifies a span within a trace. It includes the kind because Zipkin clients and servers
// share a span ID, the instance because so do all replicas that receive one call, and the service
// because some senders omit kinds or use non-random IDs.
type SpanKey struct {
	id       id.Span
	kind     uint8
	service  string
	instance uint32
}

// Compare returns a positive number if e is more complete than its copy f: it has a later end or,
// failing that, an earlier start.
func (e *Entry) Compare(f *Entry) int {
	if e.End != f.End {
		return cmp.Compare(e.End, f.End)
	}
	// A missing start (0) wraps around and sorts last.
	return cmp.Compare(f.Start-1, e.Start-1)
}

// Key returns the identity of span i.
func (tv *TraceView) Key(i int32) SpanKey {
	return tv.Sources[tv.Entries[i].Part].SpanKey(&tv.Entries[i])
}

// SpanKey returns the identity of one of the source's spans.
func (s *Source) SpanKey(e *Entry) SpanKey {
	r, span := s.Resources[e.Resource], otlp.Span{Raw: e.Raw, Keys: e.Keys, Resource: e.Resource}
	return SpanKey{e.ID, e.Kind, r.ServiceID, spanclass.Instance(&s.View, &span, r.Instance)}
}

// IndexByKey maps the key of each span to its index.
func (tv *TraceView) IndexByKey() map[SpanKey]int32 {
	all := make(map[SpanKey]int32, len(tv.Entries))
	for i := range tv.Entries {
		all[tv.Key(int32(i))] = int32(i)
	}
	return all
}

// Deduplicate keeps the most complete copy of each span, or the first of equal copies. Copies occur
// when a trace is read while it is closing, or when a stored span was superseded.
func Deduplicate(spans []Spans) ([]Spans, *TraceView, error) {
	tv, err := ParseView(spans)
	if err != nil {
		return nil, nil, err
	}

	at, best := make(map[SpanKey]int, len(tv.Entries)), make([]Entry, 0, len(tv.Entries))
	for i := range tv.Entries {
		e, name := &tv.Entries[i], tv.Key(int32(i))
		if existing, known := at[name]; !known {
			at[name], best = len(best), append(best, *e)
		} else if e.Compare(&best[existing]) > 0 {
			best[existing] = *e
		}
	}
	if len(best) == len(tv.Entries) {
		return spans, tv, nil
	}

	unique := []Spans{Encode(new(otlp.Writer), tv.Sources, best, threshold.State{})}
	tv, err = ParseView(unique)
	return unique, tv, err
}

// Content returns the encoding of span i without its tracestate, which sampling rewrites.
func (tv *TraceView) Content(i int32) []byte {
	e := &tv.Entries[i]
	return tv.Request(i).AppendWithoutTraceState(nil, &otlp.Span{Raw: e.Raw, TraceState: e.State})
}
