// Package source builds the input of an analysis from telemetry, reported changes, stored incidents
// and feedback.
package source

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// lookback is the time before a range in which changes and unfinished incidents are relevant.
	lookback = 24 * time.Hour
	// The limits of one input. The latest elements are used.
	maxChanges, maxExamples, maxKnown, maxBaselines = 500, 500, 100, 8
	// maxAdHoc limits the snapshots that requests hold in memory. Further requests wait.
	maxAdHoc = 2
	// faultSample is how much of each end of a long incident Latest reads.
	faultSample = 15 * time.Minute
)

// Collector is implemented by collect.Collector.
type Collector interface {
	Collect(context.Context, collect.Request) (*evidence.Snapshot, error)
	Ledger(context.Context, collect.Request) (*evidence.Snapshot, error)
	Series(context.Context, collect.Request) (*evidence.Snapshot, error)
	Extent(context.Context) (evidence.Range, error)
	Updates(ctx context.Context, cursor uint64) (map[string][]evidence.Range, uint64, error)
	Forget(tenant string)
}

// Comparer is implemented by facts.Reader.
type Comparer interface {
	Compare(ctx context.Context, q rca.Query, until time.Time) (*rca.Comparison, error)
}

// Deps holds the dependencies of a Source.
type Deps struct {
	Collector   Collector
	Store       *store.Store
	Checkpoints *checkpoint.Store
	Facts       Comparer
	// Knowledge is the result of loading Files.
	Knowledge *knowledge.Base
	Files     []knowledge.File
}

// Source is safe for concurrent use. Its methods are scoped to the tenant of their context.
type Source struct {
	Collector
	deps  Deps
	slots chan struct{}
}

// New returns a Source.
func New(deps Deps) *Source {
	return &Source{Collector: deps.Collector, deps: deps, slots: make(chan struct{}, maxAdHoc)}
}

// AdHoc calls use with the input for a user's request.
func (s *Source) AdHoc(ctx context.Context, r evidence.Range, service string, use func(analysis.Input) error) error {
	return s.withInput(ctx, collect.Request{Range: r, Services: []string{service}, AttributesSince: collect.AllTraces, IsAdHoc: true}, use)
}

// Latest calls use with a snapshot that has the baseline of an incident, its symptoms and at least
// the latest period of the telemetry before now.
func (s *Source) Latest(ctx context.Context, record *diagnosisv1.IncidentRecord, period time.Duration, now time.Time, use func(*evidence.Snapshot) error) error {
	extent, err := s.Extent(ctx)
	if err != nil {
		return status.Convert(err).Err()
	}

	w := lifecycle.Known(record).Window
	end := max(w.Fault.End, min(extent.End, evidence.TimeOf(now)))
	req := collect.Request{Range: evidence.Range{Start: w.Fault.Start, End: end}, Services: slices.Clone(record.GetIncident().GetServiceIds())}
	if start := end.Add(-period - faultSample); start > w.Fault.Start {
		req.Range.Start = start
		req.Baselines = append(w.Baseline, evidence.Range{Start: w.Fault.Start, End: min(w.Fault.End, w.Fault.Start.Add(faultSample))})
	}
	return s.withInput(ctx, req, func(in analysis.Input) error { return use(in.Snapshot) })
}

func (s *Source) withInput(ctx context.Context, req collect.Request, use func(analysis.Input) error) error {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}

	resumed, err := s.deps.Checkpoints.For(tenant.FromContext(ctx), req.Range)
	if err != nil {
		return status.Convert(err).Err()
	}

	req.Checkpoint = resumed.State
	req.CheckpointTime = resumed.Time

	in, err := s.Read(ctx, req, s.deps.Store.View(tenant.FromContext(ctx)))
	if err != nil {
		return status.Convert(err).Err()
	}

	in.Facts = analysis.NewFacts(func(q rca.Query) *rca.Comparison {
		found, _ := s.deps.Facts.Compare(ctx, q, time.Time{}) // a diagnosis without them has the charges
		return found
	})

	return use(in)
}

// Read returns the input for req. Incidents that began within its range are left for the analysis to
// find again, so that a result from partial data does not affect later results.
func (s *Source) Read(ctx context.Context, req collect.Request, view store.View) (in analysis.Input, err error) {
	in.Knowledge = s.deps.Files

	for _, e := range slices.Backward(view.Entries) {
		if e.Example != nil && len(in.Examples) < maxExamples {
			in.Examples = append(in.Examples, *e.Example)
		}
		if len(in.Outcomes) < maxExamples {
			in.Outcomes = append(in.Outcomes, e.Outcomes...)
		}

		fault := e.Window.Fault
		mayContinue := e.Ongoing && fault.Overlaps(withHistory(req.Range))
		active := fault.Overlaps(req.Range) || mayContinue
		if active {
			req.Services = append(req.Services, e.Cause)
			req.Services = append(req.Services, e.Services...)
		}

		isFoundAgain := fault.Start >= req.Range.Start && e.Dismissed == 0
		exceedsLimit := !active && len(in.Known) >= maxKnown
		if isFoundAgain || exceedsLimit {
			continue
		}

		in.Known = append(in.Known, incident.Known{Window: e.Window, Ongoing: e.Ongoing && active, Entities: e.Entities, Dismissed: e.Dismissed})
		if active && len(req.Baselines) < maxBaselines {
			req.Baselines = append(req.Baselines, e.Window.Baseline...)
		}
	}

	if in.Snapshot, err = s.Collect(ctx, req); err != nil {
		return in, err
	}

	reported, err := s.deps.Store.ChangesUntil(tenant.FromContext(ctx), req.Range.End, maxChanges)
	addChanges(in.Snapshot, reported, s.deps.Knowledge.Aliases)

	return in, err
}

func withHistory(r evidence.Range) evidence.Range {
	return evidence.Range{Start: r.Start.Add(-lookback), End: r.End}
}

// addChanges adds each reported change to the entities that it names.
func addChanges(s *evidence.Snapshot, reported []*diagnosisv1.Change, aliases map[string]string) {
	for _, c := range reported {
		at := evidence.TimeOf(c.GetTime().AsTime())
		if !withHistory(s.Range).Contains(at) {
			continue
		}

		for _, service := range analysis.MatchEntities(s, resolveAlias(c.GetServiceId(), aliases)) {
			s.Changes = append(s.Changes, evidence.Change{
				Time: at, Kind: report.ChangeType(c.GetKind()), Entity: service,
				Version: c.GetVersion(), Previous: c.GetPreviousVersion(), Description: c.GetDescription(), Actor: c.GetActor(),
			})
		}
	}

	slices.SortStableFunc(s.Changes, func(a, b evidence.Change) int { return cmp.Compare(a.Time, b.Time) })
}

// resolveAlias returns the name or ID that id is an alias of, or id. An alias that is a name applies
// within each namespace and environment.
func resolveAlias(id string, aliases map[string]string) string {
	service := entity.ParseService(id)
	target := cmp.Or(aliases[id], aliases[service.Name])

	switch {
	case target == "":
		return id
	case aliases[id] != "", target != entity.ServiceName(target):
		return target
	}

	service.Name = target
	return service.ID()
}
