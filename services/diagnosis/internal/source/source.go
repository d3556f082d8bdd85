// Package source builds the input of an analysis from telemetry, reported changes, stored incidents
// and feedback.
package source

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/anomalies"
	"github.com/triflow/triflow/services/diagnosis/internal/checkpoint"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// history is the time before a range in which changes and unfinished incidents are relevant.
	history = 24 * time.Hour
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
	Anomaly     anomalies.Client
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

// Reading is what has been read for one analysis.
type Reading struct {
	// Input has the neighborhood of the suspects.
	analysis.Input
	// Whole also has what detection needs of the omitted services. It is Input.Snapshot if there are none.
	Whole *evidence.Snapshot
	// Suspects is empty unless services are omitted. A request that names them is read faster.
	Suspects rca.Suspects
	// Detection is the state at the end of Whole. It is nil unless services are omitted.
	Detection *detect.State
}

// AdHoc calls use with the input for a user's request, which bypasses the cache.
func (s *Source) AdHoc(ctx context.Context, r evidence.Range, service string, use func(analysis.Input) error) error {
	req := collect.Request{Range: r, AttributesSince: collect.AllTraces, Fresh: true}
	if service != "" {
		req.Causes = []string{service}
	}
	return s.withInput(ctx, req, use)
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

	r, err := s.Read(ctx, req, s.deps.Store.View(tenant.FromContext(ctx)))
	if err != nil {
		return status.Convert(err).Err()
	}

	r.Snapshot = r.Whole
	r.Facts = analysis.NewFacts(func(q rca.Query) *rca.Comparison {
		found, _ := s.deps.Facts.Compare(ctx, q, time.Time{}) // a diagnosis without them has the charges
		return found
	})

	return use(r.Input)
}

// Read returns the input for req. Incidents that began within its range are left for the analysis to
// find again, so that a result from partial data does not affect later results.
func (s *Source) Read(ctx context.Context, req collect.Request, view store.View) (Reading, error) {
	in := analysis.Input{Knowledge: s.deps.Files}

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
			req.Causes = append(req.Causes, e.Cause)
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

	r, err := s.collect(ctx, req, in)
	if err != nil || r.Detection == nil {
		return r, err
	}

	if lacksSuspects(req, r.Suspects) {
		req.Causes = slices.Concat(r.Suspects.Causes, req.Causes)
		req.Services = slices.Concat(r.Suspects.Others, req.Services)

		if req.AttributesSince == 0 && !req.Replay {
			req.AttributesSince = firstBaselineStart(r.Detection)
		}

		if r, err = s.collect(ctx, req, in); err != nil || r.Detection == nil {
			return r, err
		}
	}

	r.Snapshot, err = rca.Neighborhood(r.Whole, r.Detection)

	return r, err
}

// lacksSuspects reports whether req must be repeated, because it has read a suspect only as far as detection needs it.
// While requests are harmed, live data is read again only for a further cause. The next analysis reads the other suspects.
func lacksSuspects(req collect.Request, found rca.Suspects) bool {
	if isUrgent := req.AttributesSince > collect.AllTraces && !req.Replay; isUrgent {
		found.Others = nil
	}

	requested := rca.Suspects{Causes: req.Causes, Others: req.Services}

	return !requested.Includes(found)
}

// firstBaselineStart returns collect.Request.AttributesSince for the first diagnosis of the open alerts, or 0.
func firstBaselineStart(state *detect.State) (start evidence.Time) {
	for _, a := range state.Alerts {
		if own := a.Range.Start.Add(-collect.HarmBaseline); a.Status != detect.Resolved {
			start = min(cmp.Or(start, own), own)
		}
	}
	return start
}

// collect adds a snapshot to in. If that omits services, it also runs detection and finds the suspects.
func (s *Source) collect(ctx context.Context, req collect.Request, in analysis.Input) (r Reading, err error) {
	if in.Snapshot, err = s.Collect(ctx, req); err != nil {
		return r, err
	}

	reported, err := s.deps.Store.ChangesUntil(tenant.FromContext(ctx), req.Range.End, maxChanges)
	addChanges(in.Snapshot, reported, s.deps.Knowledge.Aliases)

	r = Reading{Input: in, Whole: in.Snapshot}
	if err != nil || len(r.Whole.Omitted) == 0 {
		return r, err
	}

	r.Detection = detect.Resume(r.Whole)
	r.Detection.Advance(r.Whole, req.Range.End, incident.Dismissals(in.Known))
	r.Suspects = rca.FindSuspects(r.Whole, r.Detection, rca.Model{Knowledge: s.deps.Knowledge})

	anomalous, err := anomalies.Suspects(ctx, s.deps.Anomaly, s.deps.Knowledge.Metrics, req.Range)
	if err != nil { // harm to requests must not wait for them
		r.Whole.Warnings = append(r.Whole.Warnings, fmt.Sprintf("Anomalies are incomplete: %v.", err))
	}

	r.Suspects.Others = append(r.Suspects.Others, anomalous...)

	return r, nil
}

func withHistory(r evidence.Range) evidence.Range {
	return evidence.Range{Start: r.Start.Add(-history), End: r.End}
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
