package facts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// The facts of an incident cover between minIncidentPeriod and maxIncidentPeriod from its start.
	minIncidentPeriod = 30 * time.Second
	maxIncidentPeriod = 30 * time.Minute
	// refreshGrowth is the factor by which that period must grow or shrink before the facts are counted again.
	refreshGrowth = 1.5
	// maxIncidentFacts limits the facts of an incident. Beyond DefaultLimit, it has only notable ones.
	maxIncidentFacts = 50
)

// ForIncident returns the facts for the next version of an incident. stored is the previous version, or nil. It keeps
// the stored facts if they are still current, or cannot be replaced. routes may be empty. until, if set, is the end of the
// telemetry to use. The result is never nil.
func (r *Reader) ForIncident(ctx context.Context, stored, next *diagnosisv1.Incident, routes []string, until time.Time) *diagnosisv1.Difference {
	old := stored.GetDifference()
	oldStart, oldEnd := old.GetPeriod().GetStartTime().AsTime(), old.GetPeriod().GetEndTime().AsTime()
	start, last := next.GetStartTime().AsTime(), next.GetLastTime().AsTime()

	// The message about a recurrence must not repeat the facts of the first occurrence.
	if isReopened := stored.GetEndTime() != nil && next.GetEndTime() == nil; isReopened {
		start = last.Add(-minIncidentPeriod)
	} else if oldStart.Sub(start) > time.Minute {
		start = oldStart
	}

	length := min(max(last.Sub(start), minIncidentPeriod), maxIncidentPeriod)
	growth := length.Seconds() / oldEnd.Sub(start).Seconds()
	hasJustEnded := stored.GetEndTime() == nil && next.GetEndTime() != nil

	// Another cause has other calls on its path.
	hasSameScope := len(old.GetServices()) == 0 || slices.Equal(old.GetServices(), next.GetServiceIds())

	isCurrent := hasSameScope && start.Sub(oldStart).Abs() <= incidentMargin && growth < refreshGrowth && growth > 1/refreshGrowth
	isComplete := !oldEnd.Before(start.Add(min(last.Sub(start), length)))

	if isCurrent && (!hasJustEnded || isComplete && growth >= 1) {
		return old
	}

	found := r.Nearest(ctx, Request{
		Start: start, End: start.Add(length), Remember: true, until: until, isIncident: true,
		Scope: diff.Scope{Services: next.GetServiceIds(), Routes: routes, Environment: next.GetEnvironment()},
	})
	if found.GetPeriod() == nil && old != nil {
		return old
	}

	return found
}

// withNotable returns some listed facts, followed by the notable ones among the others.
func withNotable(listed, others []*diff.Finding) []*diff.Finding {
	listed = slices.Clone(listed)

	for _, f := range others {
		if f.Notable && len(listed) < maxIncidentFacts {
			listed = append(listed, f)
		}
	}

	return listed
}

// extendToFirstSign moves the start of the period to the first sign of its fault, and returns the table of the new period.
func (in *reading) extendToFirstSign(ctx context.Context, table *identity.Table) (*identity.Table, error) {
	lookback := summary.Range{Start: max(in.first, in.Period.Start-diff.SignLookback.Milliseconds()), End: in.Period.Start}
	if len(in.Baseline) == 0 || in.Baseline[len(in.Baseline)-1].End > lookback.Start {
		return table, nil
	}

	earlier, err := in.readRows(ctx, summary.Ranges{lookback})
	if err != nil {
		return nil, err
	}

	first := diff.FirstSign(in.Input, earlier, table)
	if first == in.Period.Start {
		return table, nil
	}

	in.Period.Start = first

	if err := in.readPeriod(ctx); err != nil {
		return nil, err
	}

	return in.identify()
}

// Nearest is like Diff, but widens a scope that matches nothing, and ends with the facts of other routes. It reports a failure
// in a result without a period, because an incident or an alert must be stored with or without its facts.
func (r *Reader) Nearest(ctx context.Context, req Request) (out *diagnosisv1.Difference) {
	defer func() {
		if p := recover(); p != nil {
			out = unavailable(status.Errorf(codes.Internal, "the comparison panicked: %v", p))
		}
	}()

	req.mayWiden = true

	out, err := r.Diff(ctx, req)
	if err != nil {
		return unavailable(err)
	}

	return out
}

func unavailable(err error) *diagnosisv1.Difference {
	return &diagnosisv1.Difference{Summary: "The facts are unavailable: " + status.Convert(err).Message() + "."}
}

// DeleteSummaries deletes the summaries of the tenant, which quote its spans and logs.
func (r *Reader) DeleteSummaries(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	// Each deletion is its own source, so that no sequence has to be stored.
	source := fmt.Sprintf("deletion-%d", r.deps.Now().UnixNano())
	_, err := r.deps.Increments.AddIncrements(ctx, &anomalyv1.AddIncrementsRequest{Source: source, Sequence: 1, DeleteSummaries: true})
	r.latest.forget(tenant.FromContext(ctx))

	return err
}
