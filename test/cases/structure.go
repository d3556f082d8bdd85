package cases

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// traceChecks holds the checks on the structure of an assembled trace.
var traceChecks = map[string]func(t *trace, want any) error{
	"trace_id":   func(*trace, any) error { return nil },
	"span_count": func(t *trace, want any) error { return equal(len(t.spans()), want) },
	"duration_ns": func(t *trace, want any) error {
		duration, err := time.ParseDuration(t.Summary.Duration)
		if err != nil {
			return err
		}
		return equal(strconv.FormatInt(duration.Nanoseconds(), 10), want)
	},
	"each_span_once": func(t *trace, want any) error {
		seen := map[any]int{}
		for _, s := range t.spans() {
			seen[toJSON([]any{s.fields["spanId"], s.service, s.fields["kind"]})]++
		}
		return equal(len(seen) == len(t.spans()), want)
	},
	"roots":           func(t *trace, want any) error { return sameSet(t.spansAt("SPAN_PLACE_ROOT", want), want) },
	"orphans":         func(t *trace, want any) error { return sameSet(t.spansAt("SPAN_PLACE_ORPHAN", want), want) },
	"missing_parents": func(t *trace, want any) error { return sameSet(t.MissingParentIDs, want) },
	"self_parent":     func(t *trace, want any) error { return sameSet(slices.Concat(t.cycles(isSelf)...), want) },
	"cycles":          func(t *trace, want any) error { return sameSets(t.cycles(isLoop), want) },
	"cycle_cut":       cycleCut,
	"children_of": func(t *trace, want any) error {
		parents, _ := want.(map[string]any)
		for parent, children := range parents {
			if err := sameSet(t.childrenOf(parent, children), children); err != nil {
				return fmt.Errorf("%s: %w", parent, err)
			}
		}
		return nil
	},
	"edges": func(t *trace, want any) error {
		got := [][]string{}
		for _, s := range t.spans() {
			if s.note.Parent != nil {
				got = append(got, []string{t.spans()[*s.note.Parent].name(), s.name()})
			}
		}
		return sameSet(toStrings(got), toStrings(want))
	},
}

// checkTrace applies traceChecks to one trace.
func checkTrace(r *run, want any) []error {
	w, _ := want.(map[string]any)
	t, err := r.trace(fmt.Sprint(w["trace_id"]))
	if err != nil {
		return []error{err}
	}
	if t == nil {
		return []error{fmt.Errorf("%v not found", w["trace_id"])}
	}
	var failures []error
	for key, value := range w {
		check, known := traceChecks[key]
		if !known {
			failures = append(failures, unknown("trace "+key))
			continue
		}
		if err := check(t, value); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", key, err))
		}
	}
	return failures
}

// equal compares JSON encodings, treating a nil got as an empty list.
func equal(got, want any) error {
	text := toJSON(got)
	if text == "null" {
		text = "[]"
	}
	return errorUnless(text == toJSON(want), "%s, want %s", text, toJSON(want))
}

// sameSet compares two lists, ignoring order.
func sameSet(got []string, want any) error {
	return errorUnless(sorted(got) == sorted(toStrings(want)), "%s, want %s", sorted(got), sorted(toStrings(want)))
}

// sameSets compares lists of lists, ignoring order at both levels.
func sameSets(got [][]string, want any) error {
	var a, b []string
	for _, list := range got {
		a = append(a, sorted(list))
	}

	lists, _ := want.([]any)
	for _, list := range lists {
		b = append(b, sorted(toStrings(list)))
	}
	return sameSet(a, b)
}

func sorted(list []string) string { return toJSON(slices.Sorted(slices.Values(list))) }

// toStrings converts the elements of a list to strings.
func toStrings(list any) []string {
	switch l := list.(type) {
	case []string:
		return l
	case [][]string:
		out := make([]string, len(l))
		for i, entry := range l {
			out[i] = toJSON(entry)
		}
		return out
	}

	elements, _ := list.([]any)
	out := make([]string, len(elements))
	for i, entry := range elements {
		if text, ok := entry.(string); ok {
			out[i] = text
		} else {
			out[i] = toJSON(entry)
		}
	}
	return out
}

// label returns the span's ID or its "service/operation", whichever form the entries of like use.
func (r record) label(like any) string {
	if names := toStrings(like); len(names) > 0 && !isSpanID(names[0]) {
		return r.name()
	}
	return fmt.Sprint(r.fields["spanId"])
}

func isSpanID(s string) bool {
	_, err := strconv.ParseUint(s, 16, 64)
	return len(s) == 16 && err == nil
}

// spansAt returns the labels of the spans with the given SpanPlace.
func (t *trace) spansAt(place string, like any) (out []string) {
	for _, s := range t.spans() {
		if s.note.Place == place {
			out = append(out, s.label(like))
		}
	}
	return out
}

func (t *trace) childrenOf(parent string, like any) (out []string) {
	all := t.spans()
	for _, s := range all {
		if s.note.Parent != nil && all[*s.note.Parent].label([]string{parent}) == parent {
			out = append(out, s.label(like))
		}
	}
	return out
}

// cycles returns the cycles whose length matches.
func (t *trace) cycles(matches func(length int) bool) (out [][]string) {
	for _, c := range t.Cycles {
		if matches(len(c.SpanIDs)) {
			out = append(out, c.SpanIDs)
		}
	}
	return out
}

func isSelf(length int) bool { return length == 1 }
func isLoop(length int) bool { return length > 1 }

// cycleCut checks the span at which a cycle was broken.
func cycleCut(t *trace, want any) error {
	w, _ := want.(map[string]any)
	if rule := w["rule"]; rule != "earliest start, then lowest span id" {
		return unknown("cycle cut rule " + toJSON(rule))
	}
	var at []string
	for _, c := range t.cycles(isLoop) {
		at = append(at, c[0])
	}

	cut := t.spansAt("SPAN_PLACE_CYCLE_CUT", nil)
	return errorUnless(slices.Contains(at, fmt.Sprint(w["at"])) && slices.Contains(cut, fmt.Sprint(w["at"])), "cut at %v, want %v", at, w["at"])
}

// hasMisparentedSpan reports whether a server's child is attached to the client span that shares
// the server span's ID.
func (t *trace) hasMisparentedSpan() bool {
	all := t.spans()
	return slices.ContainsFunc(all, func(s record) bool {
		if s.note.Parent == nil {
			return false
		}

		parent := all[*s.note.Parent]
		return parent.fields["kind"] == "SPAN_KIND_CLIENT" && parent.fields["spanId"] != s.fields["spanId"] && slices.ContainsFunc(all, func(o record) bool {
			return o.fields["spanId"] == parent.fields["spanId"] && o.fields["kind"] == "SPAN_KIND_SERVER" && o.service == s.service
		})
	})
}
