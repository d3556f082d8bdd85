package analysis

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

const (
	// startMargin allows for a fault starting before its first anomalous point, which covers a full
	// step.
	startMargin = 10 * time.Second
	// At most maxTraces are reported, chosen from traceRows candidates.
	maxTraces, traceRows = 2, 50
	// maxCallers limits the callers searched when no trace of the service was kept.
	maxCallers = 3
)

// traceEvidence returns example traces from the first query that has results.
func (an *Analyzer) traceEvidence(ctx context.Context, a *observations, suspect *suspect) ([]*diagnosisv1.Evidence, error) {
	for _, in := range a.traceQueries(suspect) {
		found, err := an.peers.Traces(ctx, in)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			continue
		}
		sortByRelevance(found, suspect)
		var out []*diagnosisv1.Evidence
		for _, t := range found[:min(len(found), maxTraces)] {
			out = append(out, &diagnosisv1.Evidence{
				Statement: describeTrace(t),
				Trace: &diagnosisv1.TraceEvidence{TraceId: t.GetTraceId()},
			})
		}
		return out, nil
	}
	return nil, nil
}

// traceQueries returns searches of the suspect and its callers, most specific first.
func (o *observations) traceQueries(s *suspect) []*assemblyv1.SearchTracesRequest {
	newQuery := func(service string) *assemblyv1.SearchTracesRequest {
		return &assemblyv1.SearchTracesRequest{
			Service: entity.ExactFilter(service), PageSize: traceRows,
			StartTime: timestamppb.New(o.Start.Add(-startMargin)), EndTime: timestamppb.New(o.End),
			SettledOnly: true, // a live trace may still be dropped
		}
	}
	callers := o.graph.Callers(s.service)
	services := append([]string{s.service}, callers[:min(len(callers), maxCallers)]...)
	if s.kind == diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST {
		services = append(o.graph.Callees(s.service), services...)
	}
	var out []*assemblyv1.SearchTracesRequest
	for _, service := range services {
		if in := newQuery(service); o.addFaultFilter(in, s) {
			out = append(out, in)
		}
	}
	for _, service := range services {
		out = append(out, newQuery(service))
	}
	return out
}

// addFaultFilter restricts a search to traces that show the fault, and reports whether a filter
// applies.
func (o *observations) addFaultFilter(in *assemblyv1.SearchTracesRequest, s *suspect) bool {
	switch s.kind {
	case diagnosisv1.CauseKind_CAUSE_KIND_FAILING, diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM:
		in.Status = assemblyv1.StatusFilter_STATUS_FILTER_ERROR
	case diagnosisv1.CauseKind_CAUSE_KIND_SLOW, diagnosisv1.CauseKind_CAUSE_KIND_CPU:
		in.MinDuration = durationpb.New(o.slowThreshold(s.service))
	default:
		return false
	}
	return true
}

// slowThreshold returns a duration between the service's normal and anomalous latency.
func (o *observations) slowThreshold(service string) time.Duration {
	seconds := 0.0
	for symptom, anomaly := range o.present {
		if symptom.Server == service && symptom.Family() == cause.Slow {
			seconds = max(seconds, (anomaly.GetValue()+anomaly.GetExpected())/2)
		}
	}
	return time.Duration(seconds * float64(time.Second))
}

// sortByRelevance puts the best examples first. The sort is stable, so ties stay newest first.
func sortByRelevance(found []*assemblyv1.TraceSummary, s *suspect) {
	slices.SortStableFunc(found, func(a, b *assemblyv1.TraceSummary) int { return relevance(b, s) - relevance(a, s) })
}

// relevance scores how well a trace illustrates the fault.
func relevance(t *assemblyv1.TraceSummary, s *suspect) int {
	switch s.kind {
	case diagnosisv1.CauseKind_CAUSE_KIND_FAILING:
		if strings.HasPrefix(t.GetError(), entity.ServiceName(s.service)+":") {
			return 1
		}
		return 0
	case diagnosisv1.CauseKind_CAUSE_KIND_RETRY_STORM:
		return int(t.GetErrorCount())
	case diagnosisv1.CauseKind_CAUSE_KIND_CONTEXT_LOST:
		if slices.Contains(t.GetServiceIds(), s.service) {
			return 0
		}
		return 1
	}
	return int(t.GetDuration().AsDuration())
}

func describeTrace(t *assemblyv1.TraceSummary) string {
	text := fmt.Sprintf("%s in %s took %v", t.GetRootOperation(), t.GetRootService(), t.GetDuration().AsDuration().Round(100*time.Microsecond))
	if t.GetError() != "" {
		text += " and failed: " + t.GetError()
	}
	return text
}
