package cases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// eachTrace returns an assertion that every stored trace of the case passes check.
func eachTrace(check func(*trace) bool) assertion {
	return func(_ context.Context, r *run, _ string) error {
		for _, id := range r.traceIDs() {
			t, err := r.trace(id)
			if err != nil {
				return err
			}
			if t != nil && !check(t) {
				return fmt.Errorf("violated by trace %s", id)
			}
		}
		return nil
	}
}

func eachSpan(check func(span) bool) assertion {
	return eachTrace(func(t *trace) bool {
		return !slices.ContainsFunc(t.spans(), func(s record) bool { return !check(s.fields) })
	})
}

func eachLog(check func(record) bool) assertion {
	return func(_ context.Context, r *run, _ string) error {
		logs, err := r.logs()
		if i := slices.IndexFunc(logs, func(l record) bool { return !check(l) }); i >= 0 {
			err = fmt.Errorf("violated by %s", toJSON(logs[i].fields))
		}
		return err
	}
}

// durations returns the durations of the trace and its spans, with math.MinInt64 for invalid ones.
func (t *trace) durations() []time.Duration {
	texts := []string{t.Summary.Duration}
	for _, n := range t.SpanNotes {
		texts = append(texts, n.Duration)
	}
	var out []time.Duration
	for _, text := range texts {
		duration, err := time.ParseDuration(text)
		if err != nil {
			duration = math.MinInt64
		}

		out = append(out, duration)
	}
	return out
}

// rootsAmong reports whether ids includes a span without a parent.
func rootsAmong(t *trace, ids []string) bool {
	return slices.ContainsFunc(t.spans(), func(s record) bool {
		return s.fields["parentSpanId"] == "" && slices.Contains(ids, fmt.Sprint(s.fields["spanId"]))
	})
}

// sentSpans returns the distinct spans of all JSON requests.
func (r *run) sentSpans() []record {
	var out []record
	seen := map[string]bool{}
	for _, s := range r.scenario.steps() {
		var t trace
		if json.Unmarshal(s.JSON, &t) != nil {
			continue // not valid OTLP/JSON
		}

		for _, entry := range t.spans() {
			if key := toJSON([]any{entry.fields["traceId"], entry.fields["spanId"], entry.service}); !seen[key] {
				seen[key] = true
				out = append(out, entry)
			}
		}
	}
	return out
}

// checkTimesUnchanged checks that stored timestamps exactly match those sent.
func (r *run) checkTimesUnchanged() error {
	stored, err := r.spans()
	if err != nil {
		return err
	}

	sent := map[string]map[string]json.RawMessage{}
	for _, s := range r.scenario.steps() {
		indexSpans(s.JSON, sent)
	}

	for _, s := range stored {
		for _, field := range []string{"startTimeUnixNano", "endTimeUnixNano"} {
			want, ok := sent[fmt.Sprint(s.fields["spanId"])][field]
			if ok && !same(s.fields[field], json.Number(trimQuotes(want))) {
				return fmt.Errorf("span %v: %s %v, want %s", s.fields["spanId"], field, s.fields[field], want)
			}
		}
	}
	return nil
}

// indexSpans adds the raw JSON spans of a request to dst, keyed by span ID.
func indexSpans(request json.RawMessage, dst map[string]map[string]json.RawMessage) {
	var m struct {
		ResourceSpans []struct {
			ScopeSpans []struct{ Spans []map[string]json.RawMessage }
		}
	}
	if json.Unmarshal(request, &m) != nil {
		return
	}

	for _, r := range m.ResourceSpans {
		for _, scope := range r.ScopeSpans {
			for _, s := range scope.Spans {
				dst[trimQuotes(s["spanId"])] = s
			}
		}
	}
}

func trimQuotes(value json.RawMessage) string {
	var text string
	if json.Unmarshal(value, &text) == nil {
		return text
	}
	return string(value)
}

// checkAllSpansStored compares the number of stored spans with the number of distinct spans sent.
func (r *run) checkAllSpansStored() error {
	stored, err := r.spans()
	return errors.Join(err, errorUnless(len(stored) == len(r.sentSpans()), "%d spans stored, want the %d sent", len(stored), len(r.sentSpans())))
}

// checkNoSilentLoss fails if a non-empty request reported full success but nothing was accepted.
func (r *run) checkNoSilentLoss() error {
	for i, d := range r.results {
		s := r.scenario.steps()[i]
		var m map[string]json.RawMessage
		if s.JSON == nil || json.Unmarshal(s.JSON, &m) != nil {
			continue
		}

		isEmpty := len(m) == 0 || string(m["resourceSpans"]) == "[]"
		if isEmpty {
			continue
		}

		for _, a := range d.responses {
			if a.ok() && a.message() == "" && d.after.accepted == d.before.accepted {
				return fmt.Errorf("step %d: response reported full success, but nothing was accepted", i+1)
			}
		}
	}
	return nil
}
