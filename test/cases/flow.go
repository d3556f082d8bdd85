package cases

import (
	"fmt"
	"strings"
	"time"
)

// checkCriticalPath checks the span ID and duration of each segment. Idle segments have no ID.
func checkCriticalPath(r *run, want any) []error {
	w, _ := want.(map[string]any)
	var p struct {
		Status   string
		Segments []struct{ SpanID, Duration string }
	}
	if err := r.getTraceResource(w, "critical-path", &p); err != nil {
		return nonNil(err)
	}

	segments := [][]string{}
	for _, s := range p.Segments {
		duration, err := time.ParseDuration(s.Duration)
		if err != nil {
			return nonNil(fmt.Errorf("segment of span %s: %w", s.SpanID, err))
		}

		segments = append(segments, []string{s.SpanID, duration.String()})
	}
	return nonNil(equal(segments, w["segments"]), equal(strings.TrimPrefix(p.Status, "CRITICAL_PATH_STATUS_"), w["status"]))
}

// checkExecutionOrder checks the sections of a trace and the relations between pairs of spans.
func checkExecutionOrder(r *run, want any) []error {
	w, _ := want.(map[string]any)
	var decoded struct {
		Sections []struct {
			ParentSpanID, Shape string
			SpanIDs             []string
		}
		Violations []string
	}
	if err := r.getTraceResource(w, "order", &decoded); err != nil {
		return nonNil(err)
	}

	sections := [][]string{}
	for _, s := range decoded.Sections {
		sections = append(sections, append([]string{s.ParentSpanID, strings.TrimPrefix(s.Shape, "SECTION_SHAPE_")}, s.SpanIDs...))
	}

	failures := nonNil(equal(sections, w["sections"]), equal(decoded.Violations, w["violations"]))
	relations, _ := w["relations"].([]any)
	for _, entry := range relations {
		spec := toStrings(entry)
		if len(spec) != 3 {
			return append(failures, unknown("relation "+toJSON(entry)))
		}
		var pair struct{ Relation string }
		err := r.getTraceResource(w, "order?spanId="+spec[0]+"&otherSpanId="+spec[2], &pair)
		if err == nil {
			err = equal([]string{spec[0], strings.TrimPrefix(pair.Relation, "SPAN_RELATION_"), spec[2]}, entry)
		}

		failures = append(failures, nonNil(err)...)
	}
	return failures
}

// getTraceResource fetches a subresource of the trace named by spec.
func (r *run) getTraceResource(spec map[string]any, resource string, out any) error {
	found, err := r.server.getJSON(fmt.Sprintf("/api/v1/traces/%v/%s", spec["trace_id"], resource), out)
	if err == nil && !found {
		err = fmt.Errorf("%v not found", spec["trace_id"])
	}
	return err
}
