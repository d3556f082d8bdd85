package explain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

const (
	// exampleTraces is the number of traces that are opened for a frame. faultTraces and baselineTraces apply to a comparison of
	// requests, which needs about 20 of each side.
	exampleTraces  = 16
	faultTraces    = 200
	baselineTraces = 160
	// maxChanges limits the reported changes. The latest are kept.
	maxChanges = 500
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
	owners                       []string
	needsExamples, mayHaveCohort bool
}

// read returns the comparison and the scene of a selection.
func (e *Explainer) read(ctx context.Context, sel selection) (*explain.Comparison, *evidence.Snapshot, error) {
	around := evidence.Range{Start: max(0, sel.fault.Start.Add(-change.Lookback)), End: sel.until}

	found, err := e.deps.Facts.Evidence(ctx, sel.query, around)
	if err != nil {
		return nil, nil, fmt.Errorf("compare with the baseline: %w", err)
	}

	if len(sel.owners) == 0 && !hasBaseline(found.Senders, found.Comparison.Baseline) {
		found.Comparison.Baseline = nil
		found.Comparison.Facts = nil // usual errors would count as harm
	}

	in := &scene.Input{Range: evidence.Range{Start: sel.fault.Start, End: sel.until}, Complete: sel.until}
	eventsErr := e.readEvents(ctx, around, in)

	s := scene.FromTable(in, found.Table, found.Senders, found.Rows, sel.owners)
	s.Warnings = found.Warnings
	warnOf(s, "Kubernetes events", eventsErr)
	warnOf(s, "Reported changes", e.addReportedChanges(ctx, around, found.Table, s))

	if sel.needsExamples || len(s.Edits) > 0 {
		warnOf(s, "Traces", e.readTraces(ctx, sel, found.Comparison, s))
	}

	return found.Comparison, change.WithEdits(s), ctx.Err()
}

// hasBaseline reports whether any sender has enough telemetry in a baseline for a comparison that no alert supports.
func hasBaseline(senders []diff.Sender, baseline []evidence.Range) bool {
	const minWindows = 3

	within := evidence.Window{Baseline: baseline}

	for _, s := range senders {
		var windows int

		for _, end := range s.Windows {
			if within.InBaseline(evidence.Time(end)) {
				windows++
			}
		}

		if windows >= minWindows {
			return true
		}
	}

	return false
}

func warnOf(s *evidence.Snapshot, subject string, err error) {
	if err != nil {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%s are incomplete: %v.", subject, err))
	}
}

// readEvents adds the events and the reports of the watcher to in. It divides a range that has too many for one response.
func (e *Explainer) readEvents(ctx context.Context, r evidence.Range, in *scene.Input) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	out, err := e.deps.Logs.ListKubernetesEvents(ctx, &evidencev1.ListKubernetesEventsRequest{Range: toProto(r)})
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

// readTraces sets the traces of s. Opening traces is the largest cost of an explanation, so it opens only a few examples unless
// something calls for a comparison of requests.
func (e *Explainer) readTraces(ctx context.Context, sel selection, compared *explain.Comparison, s *evidence.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	sample := func(r evidence.Range, limit int32) error {
		out, err := e.deps.Traces.SampleTraces(ctx, &evidencev1.SampleTracesRequest{
			Range: toProto(r), Limit: limit, WithAttributes: true, Until: int64(sel.until),
		})
		if err != nil {
			return fmt.Errorf("sample traces: %w", err)
		}

		scene.AddTraces(s, out.GetTraces(), compared.Resolve)

		return nil
	}

	start := sel.fault.Start
	during := evidence.Range{Start: start, End: max(start+1, min(sel.query.Period.End, sel.until))}
	hasAddedLoad := slices.ContainsFunc(compared.Facts, func(f *fact.Fact) bool { return f.Symptom == fact.TrafficUp && f.Caller == "" && !f.IsMinor })

	if !sel.mayHaveCohort && !hasAddedLoad && len(s.Edits) == 0 {
		if err := sample(during, exampleTraces); err != nil || !hasFlags(s.Traces) {
			return err
		}

		s.Traces = nil // the weights of two samples do not add up
	}

	if err := sample(evidence.Range{Start: start.Add(-traceBaseline), End: start}, baselineTraces); err != nil {
		return err
	}

	return sample(during, faultTraces)
}

// hasFlags reports whether any span has evaluated a feature flag.
func hasFlags(traces []evidence.Trace) bool {
	isFlag := func(a evidence.Attribute) bool { return strings.HasPrefix(a.Key, evidence.FlagPrefix) }

	for _, t := range traces {
		for i := range t.Spans {
			if slices.ContainsFunc(t.Spans[i].Attributes, isFlag) {
				return true
			}
		}
	}

	return false
}

// addReportedChanges adds the changes that users have reported in a range to the entities that they name.
func (e *Explainer) addReportedChanges(ctx context.Context, r evidence.Range, table *identity.Table, s *evidence.Snapshot) error {
	reported, err := e.deps.Store.ChangesUntil(tenant.FromContext(ctx), r.End, maxChanges)

	for _, c := range reported {
		at := evidence.TimeOf(c.GetTime().AsTime())
		if !r.Contains(at) {
			continue
		}

		for _, named := range table.Find(c.GetServiceId()) {
			s.Changes = append(s.Changes, evidence.Change{
				Time: at, Kind: report.ChangeType(c.GetKind()), Entity: named.ID(),
				Version: c.GetVersion(), Previous: c.GetPreviousVersion(), Description: c.GetDescription(), Actor: c.GetActor(),
			})
		}
	}

	slices.SortStableFunc(s.Changes, func(a, b evidence.Change) int { return cmp.Compare(a.Time, b.Time) })

	return err
}

func toProto(r evidence.Range) *evidencev1.Range {
	return &evidencev1.Range{Start: int64(r.Start), End: int64(r.End)}
}
