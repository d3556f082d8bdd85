package follow

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/storage/format"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	pollInterval = 500 * time.Millisecond
	// pollTimeout limits how long services appear healthy while the anomaly service is unresponsive.
	pollTimeout = 5 * time.Second
	// readTimeout limits one call of ReadAlerts. The loop finishes its windows even if the call is canceled.
	readTimeout = time.Minute
)

// Explainer is implemented by explain.Explainer.
type Explainer interface {
	Explain(context.Context, explain.Request) (*explain.Result, error)
	Edits(context.Context, evidence.Range) ([]evidence.Edit, error)
}

// FactReader is implemented by facts.Reader.
type FactReader interface {
	ForIncident(ctx context.Context, stored, next *diagnosisv1.Incident, routes []string, until time.Time) *diagnosisv1.Difference
	Sightings(context.Context) (map[string]facts.Sighting, error)
}

// Deps holds the dependencies of a Follower.
type Deps struct {
	Log       *slog.Logger
	Meter     metric.Meter
	Now       func() time.Time
	Loops     evidencev1.AlertEvidenceServiceClient
	Anomaly   anomalies.Client
	Explainer Explainer
	Facts     FactReader
	Store     *store.Store
	// Knowledge includes Files.
	Knowledge *knowledge.Base
	Files     []knowledge.File
	// InputEnd, if set, is closed when a finite input is stored. Run waits for it.
	InputEnd <-chan struct{}
	// PagesDir, if set, is an existing directory that gets the bundle of each page.
	PagesDir string
}

// Follower maintains the incidents of all tenants. Calls to Step and Run must be serialized; the other methods are safe for
// concurrent use.
type Follower struct {
	deps        Deps
	started     time.Time
	failures    metric.Int64Counter
	transitions metric.Int64Counter
	duration    metric.Float64Histogram

	warnedAt time.Time // zero unless detection is behind
	// undosChecked has the time of the last call of Explainer.Edits for each tenant.
	undosChecked map[string]time.Time

	mu      sync.Mutex // guards the following fields and the tenants
	tenants map[string]*tenantState
	polled  time.Time // the start of the last successful poll
	// pause is the latest long time between two successful polls, as when the process was stopped.
	pause   evidence.Range
	pollErr error
}

// New returns a Follower that resumes from the positions in deps.Store.
func New(deps Deps) (*Follower, error) {
	instruments := instrument.NewSet(deps.Meter, "triflow.diagnosis.")

	f := &Follower{deps: deps, started: deps.Now(), tenants: map[string]*tenantState{}, undosChecked: map[string]time.Time{}}
	f.transitions = instruments.Counter("incidents", "{incident}", "Incidents opened or resolved.")
	f.failures = instruments.Counter("polls.failed", "{poll}", "Polls that failed to update incidents.")
	f.duration = instruments.FloatHistogram("analysis.duration", "s", "Time to read and analyze one range of a tenant.", 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30)

	return f, instruments.Err()
}

// Run follows the alert loops until ctx is canceled.
func (f *Follower) Run(ctx context.Context) {
	if f.deps.InputEnd != nil {
		select {
		case <-f.deps.InputEnd:
		case <-ctx.Done():
		}
	}

	for ctx.Err() == nil {
		if f.Step(ctx) {
			continue
		}

		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
		}
	}
}

// Step gives each tenant one turn. It reports whether any has advanced, so that more work may be waiting.
func (f *Follower) Step(ctx context.Context) (hasAdvanced bool) {
	loops, err := f.poll(ctx)
	f.reportDelay()

	if err != nil {
		return false
	}

	for _, loop := range loops {
		name := loop.GetTenant()
		if f.awaitsRetry(name) {
			continue
		}

		hasMoved, err := f.follow(tenant.NewContext(ctx, name), loop)
		hasAdvanced = hasAdvanced || hasMoved

		// The updates are read again after the edit of a user.
		if errors.Is(err, store.ErrConflict) {
			hasAdvanced = true
			continue
		}

		err = errors.Join(err, f.deps.Store.DispatchOpinions(name, f.deps.Now()))

		if wasFailing := f.noteTurn(name, err); err != nil {
			f.reportFailure(ctx, wasFailing, fmt.Errorf("tenant %s: %w", name, err))
		}
	}

	return hasAdvanced
}

// poll returns the positions of all loops.
func (f *Follower) poll(ctx context.Context) ([]*evidencev1.LoopPosition, error) {
	callCtx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	started := f.deps.Now()

	out, err := f.deps.Loops.ListLoops(callCtx, &evidencev1.ListLoopsRequest{InputEnded: f.deps.InputEnd != nil})

	if wasFailing := f.notePoll(started, out.GetLoops(), err); err != nil {
		f.reportFailure(ctx, wasFailing, fmt.Errorf("list alert loops: %w", err))
	}

	return out.GetLoops(), err
}

// follow applies the next updates of the context's tenant. It reports whether its position has moved.
func (f *Follower) follow(ctx context.Context, loop *evidencev1.LoopPosition) (hasMoved bool, err error) {
	if !loop.GetDue() {
		if err := f.revise(ctx, loop); err != nil {
			return false, err
		}

		return false, f.recordUndos(ctx, loop)
	}

	started := f.deps.Now()
	defer func() { f.duration.Record(ctx, f.deps.Now().Sub(started).Seconds()) }()

	b, err := f.newBatch(ctx, loop)
	if err != nil {
		return false, err
	}

	out, err := f.read(ctx, b.position)
	if err != nil {
		return false, err
	}

	if err := b.applyAll(ctx, out.GetUpdates()); err != nil {
		return false, err
	}

	return len(out.GetUpdates()) > 0 || out.GetPosition().GetJudged() > loop.GetJudged(), nil
}

// read returns the updates of the context's tenant that follow a position.
func (f *Follower) read(ctx context.Context, p store.Position) (*evidencev1.ReadAlertsResponse, error) {
	req := &evidencev1.ReadAlertsRequest{After: p.Applied, AfterBackfill: p.Backfilled, InputEnded: f.deps.InputEnd != nil, Format: format.Current}

	for _, file := range f.deps.Files {
		req.Knowledge = append(req.Knowledge, &evidencev1.ReadAlertsRequest_File{Name: file.Name, Text: file.Text})
	}

	for _, from := range slices.Sorted(maps.Keys(f.deps.Knowledge.Aliases)) {
		req.Links = append(req.Links, &evidencev1.ReadAlertsRequest_Link{Kind: int32(identity.Alias), From: from, To: f.deps.Knowledge.Aliases[from]})
	}

	links, err := f.deps.Store.Links(tenant.FromContext(ctx))
	if err != nil {
		return nil, fmt.Errorf("read identity links: %w", err)
	}

	for _, l := range links {
		req.Links = append(req.Links, &evidencev1.ReadAlertsRequest_Link{Kind: int32(l.GetKind()), From: l.GetFrom(), To: l.GetTo()})
	}

	// Nobody waits for the result of a finite input, and a slow machine must not change it.
	if f.deps.InputEnd == nil {
		var cancel context.CancelFunc

		ctx, cancel = context.WithTimeout(ctx, readTimeout)
		defer cancel()
	}

	out, err := f.deps.Loops.ReadAlerts(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("read alerts: %w", err)
	}

	return out, nil
}

// reportFailure counts a failure, and logs the first of a sequence.
func (f *Follower) reportFailure(ctx context.Context, wasFailing bool, err error) {
	if ctx.Err() != nil {
		return
	}

	f.failures.Add(ctx, 1)

	if !wasFailing {
		f.deps.Log.Warn("failed to update incidents", "error", err)
	}
}
