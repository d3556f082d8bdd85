package explain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

const (
	// faultTraces and baselineTraces are the numbers of traces that are opened. A cohort needs about 20 of each side.
	faultTraces    = 200
	baselineTraces = 100
	// traceBaseline is the time before a fault whose traces are opened.
	traceBaseline = 2 * time.Minute
	// eventPeriod is the shortest time for which Kubernetes events are read.
	eventPeriod    = time.Minute
	requestTimeout = 30 * time.Second
)

// selection describes the telemetry of one explanation.
type selection struct {
	query explain.Query
	fault evidence.Range
	// until hides the later telemetry.
	until evidence.Time
	// owners has the entities of the alerts, which need not send telemetry.
	owners      []string
	needsTraces bool
}

// read returns the comparison and the scene of a selection.
func (e *Explainer) read(ctx context.Context, sel selection) (*explain.Comparison, *evidence.Snapshot, error) {
	around := evidence.Range{Start: max(0, sel.fault.Start.Add(-change.Lookback)), End: sel.until}

	found, err := e.deps.Facts.Evidence(ctx, sel.query, around)
	if err != nil {
		return nil, nil, fmt.Errorf("compare with the baseline: %w", err)
	}

	in := &scene.Input{Range: evidence.Range{Start: sel.fault.Start, End: sel.until}, Complete: sel.until}
	eventsErr := e.readEvents(ctx, around, in)

	s := scene.FromTable(in, found.Table, found.Senders, found.Rows, sel.owners)
	s.Warnings = found.Warnings
	warnOf(s, "Kubernetes events", eventsErr)

	if sel.needsTraces || len(s.Edits) > 0 {
		warnOf(s, "Traces", e.readTraces(ctx, sel, found.Comparison, s))
	}

	return found.Comparison, s, ctx.Err()
}

func warnOf(s *evidence.Snapshot, subject string, err error) {
	if err != nil {
		s.Partial = true
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s are incomplete: %v.", subject, err))
	}
}

// readEvents adds the events and the reports of the watcher to in. It divides a range that has too many for one response.
func (e *Explainer) readEvents(ctx context.Context, r evidence.Range, in *scene.Input) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	out, err := e.deps.Clients.Logs.ListKubernetesEvents(ctx, &evidencev1.ListKubernetesEventsRequest{Range: toProto(r)})
	if err != nil {
		return fmt.Errorf("list events: %w", err)
	}

	if out.GetTruncated() && r.Duration() >= 2*eventPeriod {
		middle := r.Start.Add(r.Duration() / 2)
		err := e.readEvents(ctx, evidence.Range{Start: r.Start, End: middle}, in)

		return cmp.Or(err, e.readEvents(ctx, evidence.Range{Start: middle, End: r.End}, in))
	}

	in.Events = append(in.Events, out.GetEvents()...)
	in.Watched.Edits = append(in.Watched.Edits, out.GetEdits()...)
	in.Watched.Problems = append(in.Watched.Problems, out.GetProblems()...)

	switch {
	case out.GetTruncated():
		return errors.New("the scan limit was reached")
	case out.GetInvalidReport() != "":
		return fmt.Errorf("a report of the watcher was ignored: %s", out.GetInvalidReport())
	}

	return nil
}

// readTraces sets the traces of s: a sample from the period of the facts, and a sample from shortly before it.
func (e *Explainer) readTraces(ctx context.Context, sel selection, compared *explain.Comparison, s *evidence.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	start := sel.fault.Start

	for _, req := range []*evidencev1.SampleTracesRequest{
		{Range: toProto(evidence.Range{Start: start.Add(-traceBaseline), End: start}), Limit: baselineTraces},
		{Range: toProto(evidence.Range{Start: start, End: max(start+1, min(sel.query.Period.End, sel.until))}), Limit: faultTraces},
	} {
		req.WithAttributes = true
		req.Until = int64(sel.until)

		out, err := e.deps.Clients.Traces.SampleTraces(ctx, req)
		if err != nil {
			return fmt.Errorf("sample traces: %w", err)
		}

		scene.AddTraces(s, out.GetTraces(), compared.Resolve)
	}

	return nil
}

func toProto(r evidence.Range) *evidencev1.Range {
	return &evidencev1.Range{Start: int64(r.Start), End: int64(r.End)}
}
