package cases

import (
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
)

// trace is the response of /api/v1/traces/{id}.
type trace struct {
	Summary struct {
		SpanCount    int
		Duration     string
		Completeness float64
	}
	ResourceSpans []struct {
		Resource   struct{ Attributes any }
		ScopeSpans []struct{ Spans []span }
	}
	Findings         []finding
	SpanNotes        []spanNote
	Cycles           []struct{ SpanIDs []string }
	MissingParentIDs []string
	Anomalies        []struct {
		Pattern string
		SpanIDs []string
	}
}

// span is an OTLP/JSON span.
type span map[string]any

func (s span) text(field string) string {
	text, _ := s[field].(string)
	return text
}

// finding is a structural defect reported for a trace.
type finding struct{ Kind, SpanID, Detail string }

// spanNote holds the derived fields of the span at the same index.
type spanNote struct {
	Service, Place string
	Parent         *int // span index
	EventTime      string
	Duration       string
	QualityFlags   []string
}

// spans returns all spans of the trace as records.
func (t trace) spans() []record {
	var out []record
	for _, r := range t.ResourceSpans {
		service, _ := decodeAttributes(r.Resource.Attributes)["service.name"].(string)
		for _, scope := range r.ScopeSpans {
			for _, s := range scope.Spans {
				entry := record{service: service, fields: s, attributes: decodeAttributes(s["attributes"])}
				if len(out) < len(t.SpanNotes) {
					entry.note = &t.SpanNotes[len(out)]
					entry.flags = entry.note.QualityFlags
				}

				out = append(out, entry)
			}
		}
	}
	return out
}

// spansWithFinding returns the IDs of the spans with a finding of the given kind.
func (t trace) spansWithFinding(kind string) []string {
	var ids []string
	for _, f := range t.Findings {
		if f.Kind == kind {
			ids = append(ids, f.SpanID)
		}
	}
	return ids
}

// trace fetches a trace. It returns nil if the trace does not exist.
func (r *run) trace(id string) (*trace, error) {
	var t trace
	found, err := r.server.getJSON("/api/v1/traces/"+id, &t)
	if err != nil || !found {
		return nil, err
	}
	if spans := len(t.spans()); len(t.SpanNotes) != spans {
		return nil, fmt.Errorf("trace %s: %d notes on %d spans", id, len(t.SpanNotes), spans)
	}
	return &t, nil
}

var traceID = regexp.MustCompile(`\b[0-9a-fA-F]{32}\b`)

// traceIDs returns the nonzero trace IDs in the case's requests, in lower case.
func (r *run) traceIDs() []string {
	ids := map[string]bool{}
	for _, s := range r.scenario.steps() {
		for _, id := range traceID.FindAllString(string(s.JSON), -1) {
			ids[strings.ToLower(id)] = true
		}
		var view otlp.Traces // the generated decoder rejects invalid UTF-8
		if view.Scan(s.Body, otlp.LevelFraming) == nil {
			for _, span := range view.Spans {
				ids[span.Trace.String()] = true
			}
		}
	}
	delete(ids, zeroTrace)
	delete(ids, "")
	return slices.Sorted(maps.Keys(ids))
}

const zeroTrace = "00000000000000000000000000000000"

// spans returns the stored spans of all traces of the case.
func (r *run) spans() ([]record, error) {
	var out []record
	for _, id := range r.traceIDs() {
		t, err := r.trace(id)
		if err != nil {
			return nil, err
		}
		if t != nil {
			out = append(out, t.spans()...)
		}
	}
	return out, nil
}

// stored returns all stored items of the case's signal.
func (r *run) stored() ([]record, error) {
	switch r.scenario.Signal {
	case "traces":
		return r.spans()
	case "logs":
		return r.logs()
	}
	return nil, notExposed("metric records")
}

// selectRecords returns the stored items that match a selector.
func (r *run) selectRecords(selector map[string]any) ([]record, error) {
	if selector["trace_id"] == zeroTrace {
		t, err := r.trace(zeroTrace)
		if err == nil && t != nil {
			return t.spans(), nil
		}
		return nil, nil // a rejected query counts as no match
	}

	all, err := r.stored()
	if err != nil {
		return nil, err
	}
	var out []record
	for i, entry := range all {
		matches := true
		for key, want := range selector {
			switch value, _ := entry.field(key); key {
			case "index":
				matches = matches && same(i, want)
			case "span_id", "trace_id", "body", "name":
				matches = matches && same(value, want)
			default:
				return nil, unknown("select " + key)
			}
		}
		if matches {
			out = append(out, entry)
		}
	}
	return out, nil
}

// service returns the statistics of a service over the last minute.
func (r *run) service(name string) (requests int, p99 string, err error) {
	var s struct {
		Service struct {
			Red struct{ Requests, P99 string }
		}
	}
	found, err := r.server.getJSON("/api/v1/services/"+url.PathEscape(name)+"?window=60s", &s)
	if err == nil && !found {
		err = fmt.Errorf("service %q not found", name)
	}
	return number(s.Service.Red.Requests), s.Service.Red.P99, err
}
