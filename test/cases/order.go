package cases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// permutations is the number of additional arrival orders to test.
const permutations = 8

// checkOrderIndependence resends the spans one per request, permuted and with new trace IDs, and
// checks that the assembled traces equal the original.
func (r *run) checkOrderIndependence(ctx context.Context) error {
	var requests []string
	for _, s := range r.scenario.steps() {
		if s.JSON != nil && (s.Path == "" || s.Path == "/v1/traces") {
			split, err := splitSpans(s.JSON)
			if err != nil {
				return err
			}

			requests = append(requests, split...)
		}
	}
	if len(requests) < 2 {
		return unknown("arrival order check with fewer than two spans")
	}

	shuffle := rand.New(rand.NewPCG(1, 2)) // fixed seed for reproducibility
	for n := range permutations {
		if n == 0 {
			slices.Reverse(requests)
		} else {
			shuffle.Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })
		}
		if err := r.sendAs(ctx, requests, n+1); err != nil {
			return err
		}

		for _, id := range r.traceIDs() {
			if err := eventually(ctx, queryTimeout, func() error { return r.compareTraces(id, derivedTraceID(id, n+1)) }); err != nil {
				return fmt.Errorf("order %d: %w", n+1, err)
			}
		}
	}
	return nil
}

// splitSpans returns one request per span, preserving its resource and scope.
func splitSpans(request json.RawMessage) ([]string, error) {
	var decoded struct {
		ResourceSpans []struct {
			Resource   json.RawMessage `json:"resource,omitempty"`
			ScopeSpans []struct {
				Scope json.RawMessage   `json:"scope,omitempty"`
				Spans []json.RawMessage `json:"spans"`
			} `json:"scopeSpans"`
		} `json:"resourceSpans"`
	}
	if err := json.Unmarshal(request, &decoded); err != nil {
		return nil, fmt.Errorf("read spans of a request: %w", err)
	}
	var out []string
	entry := decoded
	for _, resource := range decoded.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, span := range scope.Spans {
				resourceCopy, part := resource, scope
				part.Spans = []json.RawMessage{span}
				resourceCopy.ScopeSpans = append(resourceCopy.ScopeSpans[:0:0], part)
				entry.ResourceSpans = append(entry.ResourceSpans[:0:0], resourceCopy)
				out = append(out, toJSON(entry))
			}
		}
	}
	return out, nil
}

// derivedTraceID returns id with its upper half modified for the given run.
func derivedTraceID(id string, run int) string {
	upper, _ := strconv.ParseUint(id[:16], 16, 64) // traceIDs returns only valid hex
	return fmt.Sprintf("%016x", upper^uint64(run)) + id[16:]
}

// sendAs sends the requests sequentially with the trace IDs of the given run.
func (r *run) sendAs(ctx context.Context, requests []string, run int) error {
	for _, text := range requests {
		for _, id := range r.traceIDs() {
			text = strings.ReplaceAll(text, id, derivedTraceID(id, run))
		}

		responses, err := r.send(ctx, step{
			Do: "send_http", Path: "/v1/traces", JSON: json.RawMessage(text), Headers: map[string]string{"Content-Type": "application/json"},
		})
		if err != nil || !responses[0].ok() {
			return errors.Join(err, fmt.Errorf("%s: %s", text, toJSON(responses)))
		}
	}
	return nil
}

// compareTraces checks that two traces are equal except for their IDs and receive times.
func (r *run) compareTraces(id, other string) error {
	a, err := r.trace(id)
	b, err2 := r.trace(other)
	if err = errors.Join(err, err2); err != nil {
		return err
	}
	if a == nil || b == nil {
		return fmt.Errorf("trace %s or %s not found", id, other)
	}
	return equal(b.canonical(), a.canonical())
}

// canonical returns a representation of the trace that is independent of span order.
func (t *trace) canonical() any {
	all := t.spans()
	unique := func(s record) string { return toJSON([]any{s.service, s.fields["spanId"], s.fields["kind"]}) }
	spans := map[string]any{}
	for _, s := range all {
		n, parent, at := *s.note, "", s.note.EventTime
		if n.Parent != nil {
			parent = unique(all[*n.Parent])
		}
		if number(fmt.Sprint(s.fields["startTimeUnixNano"]))+number(fmt.Sprint(s.fields["endTimeUnixNano"])) == 0 {
			at = "receive time"
		}

		spans[unique(s)] = []any{parent, n.Place, n.Duration, n.QualityFlags, at}
	}
	return []any{t.Summary, spans, t.Findings, t.Cycles, t.MissingParentIDs, t.Anomalies}
}
