package facts

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const (
	// maxOnsetAge is the longest time between the start of a fault and its alert. It allows a rule with a window of 5 minutes
	// and "for: 30m".
	maxOnsetAge = 35 * time.Minute
	// A fault is sought in the shortProbe before its alert, and then in the longProbe. A rule with that window may fire after
	// its fault has ended.
	shortProbe = time.Minute
	longProbe  = 5 * time.Minute
	// defaultLead is the time before an alert that its facts cover if no fault is found.
	defaultLead = 2 * time.Minute
)

// FaultPeriod returns the period of the fault in a scope for which an alert of another system has fired. The period ends no later than
// until. If nothing differs before the alert, it is the time around the alert. symptom is as in diff.NewEpisodeSearch.
func (r *Reader) FaultPeriod(ctx context.Context, scope diff.Scope, symptom diff.Tone, fired, until time.Time) (evidence.Range, error) {
	if until.Before(fired) {
		fired = until
	}

	for _, probe := range []time.Duration{shortProbe, longProbe} {
		var found summary.Range

		err := r.run(ctx, func(ctx context.Context, in *reading) (err error) {
			found, err = in.findEpisode(ctx, Request{Start: fired.Add(-probe), End: fired, Scope: scope, mayWiden: true, isAlerted: true, seeksOnset: true}, symptom, until)
			return err
		})
		if err != nil && status.Code(err) != codes.NotFound {
			return evidence.Range{}, err
		}

		if found.Duration() > 0 {
			end := min(max(found.End, found.Start+minIncidentPeriod.Milliseconds()), until.UnixMilli())
			return evidence.Range{Start: evidence.Time(found.Start), End: evidence.Time(end)}, nil
		}
	}

	return evidence.Range{Start: evidence.TimeOf(fired.Add(-defaultLead)), End: evidence.TimeOf(until)}, nil
}

// findEpisode returns the time in which the main difference of a request has lasted, or the zero range.
func (in *reading) findEpisode(ctx context.Context, req Request, symptom diff.Tone, until time.Time) (summary.Range, error) {
	facts, _, err := in.compare(ctx, req)
	if err != nil || len(in.Baseline) == 0 || hasLostServices(req.Scope, in.Scope.Services) {
		return summary.Range{}, err
	}

	search := diff.NewEpisodeSearch(&in.Input, facts, symptom, align(summary.Range{End: until.UnixMilli()}).End)
	if search == nil {
		return summary.Range{}, nil
	}

	if err := in.draw(ctx, &search.Chart); err != nil {
		return summary.Range{}, err
	}

	return search.Episode(), nil
}

// onsetLimit returns the earliest time at which the fault of an alert may have begun. With little telemetry, the first quarter
// is taken as the baseline.
func (in *reading) onsetLimit() int64 {
	limit := max(in.Period.End-maxOnsetAge.Milliseconds(), in.first+(in.Period.End-in.first)/4)

	return align(summary.Range{End: limit}).End
}

// hasLostServices reports whether a comparison has widened a scope of services to the whole system.
func hasLostServices(requested diff.Scope, compared []string) bool {
	return len(requested.Services) > 0 && len(compared) == 0
}

// ForAlert is like Nearest for the period of a fault, but never has the facts of unrelated services.
func (r *Reader) ForAlert(ctx context.Context, scope diff.Scope, period evidence.Range) *diagnosisv1.Difference {
	found := r.Nearest(ctx, Request{Start: period.Start.UTC(), End: period.End.UTC(), Scope: scope, isIncident: true, isAlerted: true})

	if found.GetPeriod() != nil && hasLostServices(scope, found.GetServices()) {
		return unavailable(errors.New("the entity has no telemetry in the period or its baseline"))
	}

	return found
}
