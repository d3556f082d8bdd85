// Package facts reads the input of package diff from the other services, and converts its result for the API.
package facts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// DefaultLimit and MaxLimit are numbers of facts.
	DefaultLimit = 25
	MaxLimit     = 200
	// MaxPeriod is the longest period.
	MaxPeriod     = 6 * time.Hour
	defaultPeriod = 5 * time.Minute
	// incidentMargin is left out of a baseline before and after each incident.
	incidentMargin = 15 * time.Second
	// maxConcurrent limits the comparisons that hold rows in memory. Further ones wait.
	maxConcurrent = 2
	timeout       = 30 * time.Second
)

// Store provides what the diagnosis service has stored for a tenant.
type Store interface {
	// IncidentTimes returns the times that are no baseline for some services or, given none, for the whole system.
	IncidentTimes(tenant string, serviceIDs []string) []summary.Range
	ChangesIn(tenant string, r summary.Range) ([]*diagnosisv1.Change, error)
	Links(tenant string) ([]*diagnosisv1.IdentityLink, error)
	AddLink(tenant string, link *diagnosisv1.IdentityLink) error
}

// Deps holds the dependencies of a Reader.
type Deps struct {
	Now        func() time.Time
	Series     evidencev1.SeriesEvidenceServiceClient
	Increments anomalyv1.SeriesServiceClient
	Logs       evidencev1.LogEvidenceServiceClient
	Store      Store
	// Meanings and Aliases come from the knowledge base.
	Meanings *semantics.Table
	Aliases  map[string]string
}

// Reader is safe for concurrent use. Its methods are scoped to the tenant of their context, and return gRPC errors.
type Reader struct {
	deps   Deps
	slots  chan struct{}
	latest *latestTables
}

// New returns a Reader, which the caller must close.
func New(deps Deps) *Reader {
	r := &Reader{deps: deps, slots: make(chan struct{}, maxConcurrent)}

	r.latest = newLatestTables(deps.Now, func(ctx context.Context) (identityTable, error) { return r.readIdentities(ctx, time.Time{}) })

	return r
}

// Close cancels the reads that have outlived their callers, and waits for them.
func (r *Reader) Close() { r.latest.close() }

// Request selects the facts. Zero values have the defaults of diagnosisv1.DiffRequest.
type Request struct {
	Start, End time.Time
	Scope      diff.Scope
	Limit      int
	// Remember stores the identities that error messages have shown.
	Remember bool

	mayWiden bool
	// isIncident extends the period to the first sign of its fault, and adds the flows of its services.
	isIncident bool
	// isAlerted is as in diff.Input.
	isAlerted bool
	// seeksOnset takes the baseline from before the earliest time at which a fault of the period may have begun.
	seeksOnset bool
	// isForRanking adds the charges, and omits the metrics that a ranking gives almost no weight.
	isForRanking bool
	// until, if set, hides the later telemetry from a replay.
	until time.Time
	// isSettled is true if the watermark has passed until, so that no earlier telemetry is outstanding.
	isSettled bool
}

// ListOf returns a list for diff.Scope with one name, or an empty list for "".
func ListOf(name string) []string {
	if name == "" {
		return nil
	}

	return []string{name}
}

// reading holds the state of one request.
type reading struct {
	*Deps
	diff.Input
	tenant string
	// These fields are as in Request.
	isForRanking, isIncident, seeksOnset, mayWiden bool
	until                                          time.Time
	// series describes the elements of Metrics.
	series []*series.Series
	// first is the time of the first telemetry.
	first int64
	// endsEarly is true if the telemetry ends well before the requested period does.
	endsEarly bool
	// counted has the times with spans or logs, in any order.
	counted []summary.Range

	mu       sync.Mutex // guards warnings during readSignals
	warnings []string
}

// Diff returns the facts of a period, with the errors of DiagnosisService.Diff. Only the summaries are required. Other
// signals that cannot be read cause a warning.
func (r *Reader) Diff(ctx context.Context, req Request) (out *diagnosisv1.Difference, err error) {
	err = r.run(ctx, func(ctx context.Context, in *reading) (err error) {
		out, err = in.diff(ctx, req)
		return err
	})

	return out, err
}

// run calls read with a deadline, once a slot is free.
func (r *Reader) run(ctx context.Context, read func(context.Context, *reading) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}

	return status.Convert(read(ctx, &reading{Deps: &r.deps, tenant: tenant.FromContext(ctx)})).Err()
}

func (in *reading) diff(ctx context.Context, req Request) (*diagnosisv1.Difference, error) {
	facts, table, err := in.compare(ctx, req)
	if err != nil {
		return nil, err
	}

	if req.mayWiden && !req.isAlerted && len(in.Scope.Routes) > 0 {
		if facts, err = diff.AppendOtherRoutes(facts, in.Input, table); err != nil {
			return nil, err
		}
	}

	chart := &diff.Chart{Axis: diff.NewAxis(in.Period, in.earliestPlotted()), Findings: facts[:min(len(facts), cmp.Or(req.Limit, DefaultLimit))]}

	if req.isIncident {
		chart.Findings = withNotable(chart.Findings, facts[len(chart.Findings):])

		if chart.Flows, err = diff.Flows(&in.Input, table); err != nil {
			return nil, err
		}
	}

	in.warnOf("Series", in.draw(ctx, chart))

	return in.toProto(facts, chart), nil
}

// compare returns all findings of a request, and the table of their entities.
func (in *reading) compare(ctx context.Context, req Request) ([]*diff.Finding, *identity.Table, error) {
	table, err := in.read(ctx, req)
	if err != nil {
		return nil, nil, err
	}

	findings, err := widening(in, table, diff.Compare)

	return findings, table, err
}

// read sets the input of a request, and returns the table of its entities.
func (in *reading) read(ctx context.Context, req Request) (*identity.Table, error) {
	stored, err := in.readExtent(ctx)
	if err != nil {
		return nil, err
	}
	if err := in.setPeriod(req, stored); err != nil {
		return nil, err
	}

	in.Scope = req.Scope
	in.IsAlerted = req.isAlerted
	in.isForRanking = req.isForRanking
	in.isIncident = req.isIncident
	in.seeksOnset = req.seeksOnset
	in.mayWiden = req.mayWiden
	in.until = req.until

	if err := in.chooseBaseline(ctx, stored); err != nil {
		return nil, err
	}
	if err := in.readSignals(ctx); err != nil {
		return nil, err
	}
	if err := in.checkCoverage(stored); err != nil {
		return nil, err
	}

	table, err := in.identify()
	if err != nil {
		return nil, err
	}

	if req.isIncident {
		if table, err = in.extendToFirstSign(ctx, table); err != nil {
			return nil, err
		}
	}
	if req.Remember {
		in.warnOf("Stored identities", in.remember(table.Learned))
	}

	return table, nil
}

// widening returns the result of a comparison. If the request allows it, it widens a scope that matches nothing.
func widening[T any](in *reading, table *identity.Table, compare func(*diff.Input, *identity.Table) (T, error)) (T, error) {
	for {
		found, err := compare(&in.Input, table)

		noMatch, isNoMatch := errors.AsType[*diff.NoMatchError](err)
		if !isNoMatch {
			return found, err
		}
		if !in.mayWiden {
			return found, status.Error(codes.NotFound, err.Error())
		}

		in.warn(fmt.Sprintf("The facts cover more of the system, because the %v.", err))
		in.Scope = noMatch.Wider
	}
}

// readPeriod sets the rows of the period.
func (in *reading) readPeriod(ctx context.Context) (err error) {
	in.Rows, err = in.readRows(ctx, summary.Ranges{in.Period})
	in.Rows, in.Charges = splitCharges(in.Rows)

	if !in.until.IsZero() {
		in.Rows = slices.DeleteFunc(in.Rows, func(r *summary.Row) bool { return endsAfter(r, in.until) })
	}

	return err
}

func splitCharges(rows []*summary.Row) (others, charges []*summary.Row) {
	for _, r := range rows {
		if r.Measure == summary.Charged {
			charges = append(charges, r)
		} else {
			others = append(others, r)
		}
	}

	return others, charges
}

// endsAfter reports whether a row counts stalled spans that were still open at some time, and so had not been sent.
func endsAfter(r *summary.Row, t time.Time) bool {
	rest := time.Duration(r.Mean()*float64(time.Second)) - summary.StallTime
	return r.Measure == summary.Stalled && time.UnixMilli(r.Last).Add(rest).After(t)
}

// readSignals reads the rows of both periods beside the other signals.
func (in *reading) readSignals(ctx context.Context) error {
	var reads errgroup.Group

	reads.Go(func() (err error) {
		in.BaselineRows, err = in.readRows(ctx, in.Baseline)
		in.BaselineRows, in.BaselineCharges = splitCharges(in.BaselineRows)

		return err
	})
	reads.Go(func() error { return in.readPeriod(ctx) })

	in.warnOf("Metrics", in.readMetrics(ctx))
	in.warnOf("Changes", in.readChanges(ctx))

	return reads.Wait()
}

func (in *reading) warnOf(subject string, err error) {
	if err != nil {
		in.warn(fmt.Sprintf("%s are incomplete: %s.", subject, status.Convert(err).Message()))
	}
}

func (in *reading) warn(warning string) {
	in.mu.Lock()
	defer in.mu.Unlock()

	if i, found := slices.BinarySearch(in.warnings, warning); !found {
		in.warnings = slices.Insert(in.warnings, i, warning)
	}
}

// setPeriod limits the requested period to the time with telemetry, so that its rates are right.
func (in *reading) setPeriod(req Request, stored summary.Ranges) error {
	all := in.hull(stored)
	if !req.until.IsZero() {
		all.End = min(all.End, req.until.UnixMilli())
	}

	end := cmp.Or(req.End, time.UnixMilli(all.End))
	start := cmp.Or(req.Start, defaultStart(time.UnixMilli(all.Start), end))

	switch length := end.Sub(start); {
	case length <= 0 && req.End.IsZero():
		return in.noTelemetry(stored)
	case length <= 0:
		return rpc.InvalidArgument("start_time", "must be before end_time, which is "+formatTime(end.UnixMilli()))
	case length > MaxPeriod:
		return rpc.InvalidArgument("start_time", fmt.Sprintf("must be at most %.0f hours before end_time, got %v", MaxPeriod.Hours(), length.Round(time.Second)))
	}

	in.first = all.Start
	in.Period = align(summary.Range{Start: max(start.UnixMilli(), all.Start), End: min(end.UnixMilli(), all.End)})
	in.Settled = all.End - eventtime.TransitTime.Milliseconds()

	if req.isSettled {
		in.Settled = all.End
	}

	if in.Period.Duration() <= 0 {
		return in.noTelemetry(stored)
	}

	overdue := min(end.UnixMilli(), in.Now().UnixMilli()) - all.End
	in.endsEarly = req.until.IsZero() && overdue > 2*eventtime.TransitTime.Milliseconds()

	return nil
}

// defaultStart returns the start of a period, given the first telemetry. If defaultPeriod leaves no baseline, the first half of the
// telemetry is the baseline.
func defaultStart(first, end time.Time) time.Time {
	const minBaseline = time.Minute

	if age := end.Sub(first); age >= 2*minBaseline && age < defaultPeriod+minBaseline {
		return end.Add(-age / 2)
	}

	return end.Add(-defaultPeriod)
}

// hull returns the range from the first to the latest telemetry. It ignores the clocks that are ahead.
func (in *reading) hull(stored summary.Ranges) summary.Range {
	now := in.Now().UnixMilli()
	if len(stored) == 0 {
		return align(summary.Range{Start: now, End: now})
	}

	return align(summary.Range{Start: stored[0].Start, End: min(now, stored[len(stored)-1].End)})
}

// align extends r to whole windows.
func align(r summary.Range) summary.Range {
	step := eventtime.Step.Milliseconds()
	return summary.Range{Start: max(0, r.Start) / step * step, End: (r.End + step - 1) / step * step}
}

func (in *reading) noTelemetry(stored summary.Ranges) error {
	if len(stored) == 0 {
		return status.Error(codes.NotFound, "no telemetry has been received")
	}

	all := in.hull(stored)

	return status.Errorf(codes.NotFound, "the period has no telemetry, or an older version stored it; facts are available from %s to %s",
		formatTime(all.Start), formatTime(all.End))
}

// checkCoverage prevents missing data from reading as health.
func (in *reading) checkCoverage(stored summary.Ranges) error {
	if len(in.Rows) > 0 {
		return nil
	}

	hasTelemetry := false

	for _, s := range in.Senders {
		if !slices.ContainsFunc(s.Windows, in.Period.Contains) {
			continue
		}
		if s.Signal != entity.Metrics {
			return status.Error(codes.NotFound, "the spans and logs of the period have no summaries; these have expired or were deleted, or an older version stored the period")
		}

		hasTelemetry = true
	}

	if !hasTelemetry {
		return in.noTelemetry(stored)
	}

	return nil
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
