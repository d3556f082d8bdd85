package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/alert"
	causeexplain "github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/kube"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/bundle"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// explainTimeout is how long the messages of a live update wait for explanations.
	explainTimeout = 10 * time.Second
	// An incident that pages is explained again after firstInterval, and then after intervals that grow by intervalFactor, up
	// to scheduledExplanations in all. Only a new harm causes further explanations. A notice has the same limits, but needs a new
	// harm each time. These are guesses.
	firstInterval         = 30 * time.Second
	intervalFactor        = 2
	scheduledExplanations = 5
	// rejectionExplanations limits the explanations, one for each firstInterval, while Kubernetes rejects pods.
	rejectionExplanations = 120
	// retryInterval is the time after which an incident that still lacks a cause is explained again.
	retryInterval = 10 * time.Minute
	// maxQuickRetries limits the explanations that follow a transient failure without waiting for an update. Each can
	// take explainTimeout, so together they outlast several consecutive failovers.
	maxQuickRetries = 5
)

// The warnings of an incident whose explanation has failed.
const (
	slowWarning   = "The cause is not known yet, because the diagnosis is taking too long."
	failedWarning = "The cause is not known yet, because the diagnosis has failed."
)

// explainDue explains the incidents that need it, the pages first. They share one deadline. A failed explanation is no error.
func (s *step) explainDue(ctx context.Context) error {
	ctx, cancel := s.withDeadline(ctx, explainTimeout)
	defer cancel()

	isFirstPage := func(c *change) bool { return c.alerts.Pages() && !c.hadPaged }

	// A first page may join another incident, which is then explained once.
	for _, c := range s.active {
		if !isFirstPage(c) || !s.isDue(c) {
			continue
		}

		c.record.Group.Explanations = 0

		if err := s.joinSameFault(c, s.explain(ctx, c)); err != nil {
			return err
		}
	}

	for _, pages := range []bool{true, false} {
		for _, c := range s.active {
			if c.alerts.Pages() == pages && s.isDue(c) {
				s.explain(ctx, c)
			}
		}
	}

	return nil
}

// isDue reports whether an incident needs an explanation.
func (s *step) isDue(c *change) bool {
	if !c.isTouched || len(c.alerts) == 0 || report.IsTelemetryLost(c.alerts) {
		return false
	}

	state := c.record.GetGroup()
	elapsed := since(state.GetExplanationTime(), s.Time)
	_, last := c.alerts.Range()

	switch {
	case lifecycle.IsPinned(c.record) && (c.hadPaged || !c.alerts.Pages()): // a user or a plan has acted on the cause
		return false
	case c.hasGrown, state.GetExplanations() == 0:
		return true
	case !c.alerts.Pages():
		hasWaited := elapsed >= interval(state.GetExplanations()) || !c.alerts.IsOpen()
		return hasWaited && state.GetExplanations() < scheduledExplanations && hasNewKindOfHarm(c.alerts, state.GetExplanationTime())
	case !c.alerts.IsOpen(): // the spans of requests that hang, and the recovery of a version, show only at the end
		return elapsed > 0 && report.IsOpen(c.before.GetIncident())
	case report.FirstCause(c.incident()) == nil:
		return elapsed >= min(interval(state.GetExplanations()), retryInterval)
	}

	hasNewHarm := last > state.GetExplanationTime()

	// The next step changes when a user removes the policy, because the controller then still waits for its next attempt.
	if isRejection(report.FirstCause(c.incident()).GetProblem()) && state.GetExplanations() < rejectionExplanations {
		return hasNewHarm && elapsed >= firstInterval
	}

	return hasNewHarm && state.GetExplanations() < scheduledExplanations && elapsed >= interval(state.GetExplanations())
}

// isRejection reports whether a Kubernetes problem is that pods cannot be created.
func isRejection(problem string) bool {
	return slices.Contains([]kube.Reason{kube.RejectedPod, kube.ExceededQuota, kube.MissingServiceAccount}, kube.Reason(problem))
}

// hasNewKindOfHarm reports whether an alert has fired after a time, and no earlier alert has its owner and its kind of harm.
func hasNewKindOfHarm(alerts incident.Group, after int64) bool {
	for _, a := range alerts {
		isKnown := func(other *alert.Alert) bool {
			return other.Fired <= after && other.OwnerID == a.OwnerID && incident.ClassOf(other) == incident.ClassOf(a)
		}

		if a.Fired > after && !slices.ContainsFunc(alerts, isKnown) {
			return true
		}
	}

	return false
}

// interval returns the time that follows a number of explanations.
func interval(explanations int32) time.Duration {
	wait := firstInterval
	for range min(explanations, scheduledExplanations+1) - 1 {
		wait *= intervalFactor
	}

	return wait
}

// explain replaces the diagnosis of an incident, and returns it. After a failure, it keeps the earlier one and returns nil.
func (s *step) explain(ctx context.Context, c *change) *explain.Result {
	i, state := c.incident(), c.record.GetGroup()

	state.Explanations++
	state.ExplanationTime = s.Time
	state.RetryDue = false
	c.hasGrown = false

	req := explain.Request{Group: c.alerts, Time: s.Time, Impact: i.GetImpact().GetSummary(), Model: s.view.Model(s.deps.Knowledge)}

	// Nobody has been told the cause of a notice.
	if c.hadPaged {
		req.Previous = report.FirstCause(i).GetServiceId()
	}

	for _, other := range s.active {
		if other == c || len(other.alerts) == 0 {
			continue
		}

		req.Others = append(req.Others, other.alerts)

		if cause := report.FirstCause(other.incident()); cause.GetVersion() != "" {
			req.Blamed = append(req.Blamed, causeexplain.Version{Entity: cause.GetServiceId(), Name: cause.GetVersion()})
		}
	}

	found, err := s.await(ctx, req)
	if err != nil {
		s.noteFailure(ctx, c, err)
		return nil
	}

	if c.mayReplaceCause(found.Diagnosis, s.Time) {
		report.SetDiagnosis(c.record, found.Scene, found.Diagnosis)
		s.describe(c)
		c.setOtherOrigins(found)

		c.bundle = &bundle.Bundle{Scene: found.Scene, Knowledge: s.deps.Files, Arguments: found.Arguments}
	}

	return found
}

// mayReplaceCause reports whether a diagnosis may replace the diagnosis of the incident. A named cause is not replaced by none, and an
// incident whose symptoms have ended keeps its more probable cause.
func (c *change) mayReplaceCause(d result.Diagnosis, now int64) bool {
	current := report.FirstCause(c.incident())

	switch {
	case current == nil:
		return true
	case len(d.Causes) == 0:
		return false
	}

	_, last := c.alerts.Range()
	isOngoing := c.alerts.IsOpen() && since(last, now) <= alert.Aftermath+c.alerts.Lead().Interval

	return isOngoing || d.Causes[0].Entity == current.GetServiceId() || d.Causes[0].Confidence > current.GetConfidence()
}

// await returns the result of an explanation, or fails when ctx ends. The goroutine of a slow explanation outlives the call,
// and changes no incident.
func (s *step) await(ctx context.Context, req explain.Request) (*explain.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	var (
		found *explain.Result
		err   error
	)

	done := make(chan struct{})

	go func() {
		defer close(done)
		defer recoverAsError(&err)

		found, err = s.deps.Explainer.Explain(ctx, req)
	}()

	select {
	case <-done:
		return found, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *step) noteFailure(ctx context.Context, c *change, err error) {
	i, state := c.incident(), c.record.GetGroup()

	// No further update may follow, so a failover or an overload would leave the incident without a cause.
	isTransient := ctx.Err() != nil || status.Code(err) == codes.Unavailable
	state.RetryDue = isTransient && report.FirstCause(i) == nil && state.GetExplanations() <= maxQuickRetries

	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}

	s.failures.Add(ctx, 1)
	s.deps.Log.Warn("failed to explain an incident", "tenant", s.tenant, "incident", i.GetId(), "error", err)

	if report.FirstCause(i) != nil {
		return
	}

	i.Warnings = []string{failedWarning}
	if ctx.Err() != nil {
		i.Warnings = []string{slowWarning}
	}
}

// joinSameFault moves the alerts of an incident that begins to page into an earlier incident of the same fault, if there is
// one. found is its explanation, or nil.
func (s *step) joinSameFault(c *change, found *explain.Result) error {
	cause := report.FirstCause(c.incident()).GetServiceId()
	if found == nil || cause == "" || c.wasSplit {
		return nil
	}

	remediated, err := s.findUndone(c, found.Scene)
	if err != nil {
		return err
	}

	if remediated != nil {
		s.merge(c, remediated, "the fault has returned after the remediation was undone.")
		return nil
	}

	for _, other := range s.active {
		isExplained := other.hadPaged || other.record.GetGroup().GetExplanationTime() == s.Time
		if other == c || !isExplained || !other.alerts.Pages() || !other.alerts.IsOpen() || other.record.GetManualEnd() != 0 {
			continue
		}

		if s.isSameFault(other, c) {
			s.merge(c, other, fmt.Sprintf("%s is also the cause of these symptoms.", entity.ServiceName(cause)))
			break
		}
	}

	return nil
}

// isSameFault reports whether two incidents have one cause. The ranking tends to blame a fault that is already there, so the cause
// must be able to reach the new symptoms, and a much later incident needs the same origin and the same fault type.
func (s *step) isSameFault(earlier, next *change) bool {
	if !report.SameEntity(earlier.incident(), next.incident()) {
		return false
	}

	start, _ := earlier.alerts.Range()
	nextStart, _ := next.alerts.Range()
	cause, lead := report.FirstCause(next.incident()), next.alerts.Lead()

	// The users of a host, a resolver or a store without spans may be unknown.
	isLikely := next.incident().GetVerdict() != diagnosisv1.Verdict_VERDICT_INCONCLUSIVE
	mayBeShared := isLikely && (lead.IsSymptom() || !s.Graph[cause.GetServiceId()].IsTraced)

	switch {
	case since(start, nextStart).Abs() > incident.SpreadTime:
		return cause.GetFaultType() == report.FirstCause(earlier.incident()).GetFaultType() && earlier.alerts.HasOrigin(lead.OwnerID)
	case lead.IsSymptom():
		return mayBeShared || earlier.alerts.IsConnected(next.alerts, s.Graph)
	default:
		return mayBeShared || s.Graph.Dependencies(lead.OwnerID)[cause.GetServiceId()]
	}
}

// merge moves all alerts of an incident into another one.
func (s *step) merge(from, to *change, link string) {
	for _, a := range from.alerts {
		to.add(a, link)
	}

	from.alerts = nil

	s.endEmpty(from)
	s.describe(to)
}
