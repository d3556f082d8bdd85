package correlate

import "slices"

// index finds the spans of a trace that relate to a record.
type index struct {
	Trace
	spanByToken map[string]string
}

func newIndex(t Trace) index {
	x := index{t, map[string]string{}}
	for _, s := range t.Spans {
		for _, token := range tokenize(s.Text) {
			x.spanByToken[token] = s.ID
		}
	}
	return x
}

// activeSpan returns the span that most likely wrote r, or nil if none was active on its entity, and
// whether any active span failed.
func (x index) activeSpan(r *Record) (best *Span, failed bool) {
	earliest, latest := r.Time.Add(-tolerance), r.Time.Add(tolerance)
	for i := range x.Spans {
		s := &x.Spans[i]
		if !s.Includes(r.Entity) || s.Start.After(latest) || s.End.Before(earliest) {
			continue
		}

		failed = failed || s.Failed
		if best == nil || s.preferredTo(best) {
			best = s
		}
	}
	return best, failed
}

// preferredTo prefers the innermost span, except that applications rarely log inside outgoing calls.
func (s *Span) preferredTo(other *Span) bool {
	if s.Outgoing != other.Outgoing {
		return other.Outgoing
	}
	return s.End.Sub(s.Start) < other.End.Sub(other.Start)
}

// spanOf returns the span ID for a record that is known to belong to the trace.
func (x index) spanOf(r *Record, tokens []string) string {
	if r.SpanID != "" {
		return r.SpanID
	}

	for _, s := range x.Spans {
		if _, ok := slices.BinarySearch(tokens, s.ID); ok {
			return s.ID
		}
	}
	if s, _ := x.activeSpan(r); s != nil {
		return s.ID
	}
	return ""
}
