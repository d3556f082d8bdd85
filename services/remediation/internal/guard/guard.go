// Package guard decides whether it is safe to start a plan.
package guard

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const (
	// rateWindow is the period of Limits.MaxRunsPerHour.
	rateWindow = time.Hour
	// repeatWindow is how long an action that did not help stays blocked for other incidents.
	repeatWindow = time.Hour
)

// Limits configures the guards.
type Limits struct {
	Cooldown        time.Duration `name:"cooldown" default:"10m" help:"Minimum time between runs on the same target (0s to 1d)."`
	MaxRunsPerHour  int           `name:"max-runs-per-hour" default:"10" help:"Maximum runs that a tenant can start in any hour (1 to 1000)."`
	MinHealthyShare float64       `name:"min-healthy-share" default:"0.5" help:"A step must not reduce the share of ready replicas to less than this (0 to 1)."`
	MaxEvidenceAge  time.Duration `name:"max-evidence-age" default:"5m" help:"A plan cannot start if the latest symptom of its incident is older than this (30s to 1h)."`
}

// Input is the state that the guards examine. It is not modified.
type Input struct {
	Limits
	Now time.Time
	// Plan has not started. Its steps have their current blast radius.
	Plan *remediationv1.Remediation
	// History contains the plans of the same tenant, in any order.
	History []*remediationv1.Remediation
	// LastSymptom is the time of the latest abnormal data of the incident.
	LastSymptom time.Time
	// Recovered is true if the signals of the incident are already normal.
	Recovered       bool
	Stopped         bool
	AllowsNamespace func(tenant, namespace string) bool
	// SendersErr is set if the telemetry that caused the plan may come from a stranger.
	SendersErr error
}

// Evaluate returns the result of each guard that applies to the plan. The results do not include the
// current time, so they can be compared to detect a change.
func Evaluate(in Input) []*remediationv1.GuardResult {
	var results []*remediationv1.GuardResult
	add := func(name string, err error, passed string) {
		r := &remediationv1.GuardResult{Name: name, Passed: err == nil, Detail: passed, Overridable: CheckOverridable(name) == nil}
		if err != nil {
			r.Detail = err.Error()
		}

		results = append(results, r)
	}
	add("stop_switch", in.checkStopSwitch(), "remediation is enabled")
	add("fresh_evidence", in.CheckEvidence(), fmt.Sprintf("the incident had symptoms in the last %v", in.MaxEvidenceAge))
	if in.SendersErr != nil && len(changes(in.Plan)) > 0 {
		add("authenticated_senders", in.SendersErr, "")
	}
	if !IsFix(in.Plan) {
		return results
	}
	add("allowed_namespace", in.checkNamespaces(), "no target is outside the allowed namespaces")
	add("lease", in.checkIdle(), "no other plan of the tenant is running on the target")
	add("cooldown", in.checkCooldown(), "the target is not in a cooldown period")
	add("rate_limit", in.checkRate(), fmt.Sprintf("fewer than %d runs started in the last hour", in.MaxRunsPerHour))
	add("min_healthy_share", in.CheckHealthyShare(), fmt.Sprintf("no step is known to reduce the working replicas to less than %.3g%%", 100*in.MinHealthyShare))
	add("no_repeat", in.CheckRepeat(), "the action has not recently failed to help")
	return results
}

// CheckOverridable returns an error unless an approver can override the named guard. The others
// enforce decisions of an administrator, or the exclusion of concurrent runs.
func CheckOverridable(name string) error {
	names := []string{"fresh_evidence", "cooldown", "rate_limit", "min_healthy_share", "no_repeat"}
	if !slices.Contains(names, name) {
		return fmt.Errorf("must be one of %s, got %q", strings.Join(names, ", "), name)
	}
	return nil
}

// Err returns an error that lists the failed guards of p that are not overridden, or nil.
func Err(p *remediationv1.Remediation) error {
	var failed []string
	for _, r := range p.GetGuards() {
		overridden := r.GetOverridable() && slices.Contains(p.GetOverriddenGuards(), r.GetName())
		if !r.GetPassed() && !overridden {
			failed = append(failed, fmt.Sprintf("guard %s failed: %s", r.GetName(), r.GetDetail()))
		}
	}
	if failed == nil {
		return nil
	}
	return errors.New(strings.Join(failed, "; "))
}

// IsFix reports whether p is intended to end an incident. Other plans only collect evidence, and
// never prevent a fix.
func IsFix(p *remediationv1.Remediation) bool { return p.GetVerification() != nil }

// Unsuccessful reports whether p ran and either failed or did not help.
func Unsuccessful(p *remediationv1.Remediation) bool {
	return p.GetState() == plan.NotRecovered || p.GetState() == plan.Failed
}

func (in Input) checkStopSwitch() error {
	if in.Stopped {
		return errors.New("remediation is stopped for all tenants")
	}
	return nil
}

// CheckEvidence returns an error if the incident may be over. It does not use in.Plan.
func (in Input) CheckEvidence() error {
	if in.Now.Sub(in.LastSymptom) > in.MaxEvidenceAge {
		return fmt.Errorf("the latest symptom is older than %v", in.MaxEvidenceAge)
	}
	if in.Recovered {
		return errors.New("the signals of the incident have already recovered")
	}
	return nil
}

func (in Input) checkNamespaces() error {
	for _, s := range in.Plan.GetSteps() {
		if ns := s.GetTarget().GetNamespace(); ns != "" && !in.AllowsNamespace(in.Plan.GetTenant(), ns) {
			return fmt.Errorf("namespace %q is not allowed for the tenant", ns)
		}
	}
	return nil
}

// checkIdle makes a conflict visible before approval. The Raft lease enforces the exclusion.
func (in Input) checkIdle() error {
	for p := range in.runs {
		if !plan.IsFinal(p.GetState()) && shareTarget(p, in.Plan) {
			return fmt.Errorf("plan %s is running on the same target", p.GetId())
		}
	}
	return nil
}

func (in Input) checkCooldown() error {
	var (
		end  time.Time
		last string
	)

	for p := range in.runs {
		// A user may try another fix for the same incident without waiting.
		exempt := Unsuccessful(p) && p.GetIncidentId() == in.Plan.GetIncidentId() && in.Plan.GetMode() != remediationv1.Mode_MODE_AUTOMATIC
		if exempt || !plan.IsFinal(p.GetState()) {
			continue
		}

		t := p.GetUpdateTime().AsTime().Add(in.Cooldown)
		if t.After(end) && shareTarget(p, in.Plan) {
			end = t
			last = p.GetId()
		}
	}

	if in.Now.Before(end) {
		return fmt.Errorf("plan %s has recently changed the target or an object that it uses, and the cooldown ends at %s", last, end.Format(time.RFC3339))
	}
	return nil
}

func (in Input) checkRate() error {
	n := 0
	for p := range in.runs {
		if in.Now.Sub(p.GetStartTime().AsTime()) < rateWindow {
			n++
		}
	}
	if n >= in.MaxRunsPerHour {
		return fmt.Errorf("the limit of %d runs per hour is reached", in.MaxRunsPerHour)
	}
	return nil
}

// CheckHealthyShare returns an error if too few replicas would remain ready. It limits only the loss
// that a step causes, so a workload that is already down can be fixed.
func (in Input) CheckHealthyShare() error {
	if in.Plan.GetCauseKind() == diagnosisv1.CauseKind_CAUSE_KIND_DOWN && len(in.Plan.GetInstances()) == 0 && !in.Plan.GetSilenceOnly() {
		return nil // calls to the ready replicas fail
	}

	for _, s := range in.Plan.GetSteps() {
		b := s.GetBlastRadius()
		if b.GetStalled() {
			continue
		}

		left, total := b.GetMinReadyReplicas(), b.GetTotalReplicas()
		if total > 0 && left < b.GetReadyReplicas() && float64(left)/float64(total) < in.MinHealthyShare {
			return fmt.Errorf("only %d of %d replicas would remain ready, and the minimum is %.3g%%", left, total, 100*in.MinHealthyShare)
		}
	}
	return nil
}

// CheckRepeat returns an error if the same action did not help in this incident, or recently for
// the same fault.
func (in Input) CheckRepeat() error {
	for p := range in.runs {
		if p.GetState() != plan.NotRecovered {
			continue
		}

		recent := in.Now.Sub(p.GetUpdateTime().AsTime()) < repeatWindow
		sameFault := p.GetFaultType() == in.Plan.GetFaultType() && p.GetVersion() == in.Plan.GetVersion()
		sameIncident := p.GetIncidentId() == in.Plan.GetIncidentId()
		isRecurrence := recent && sameFault
		if !sameIncident && !isRecurrence {
			continue
		}
		if sameAction(p, in.Plan) {
			return fmt.Errorf("the same action did not help in plan %s", p.GetId())
		}
	}
	return nil
}

// runs yields the fixes that have started.
func (in Input) runs(yield func(*remediationv1.Remediation) bool) {
	for _, p := range in.History {
		isStartedFix := IsFix(p) && p.GetStartTime() != nil
		if !isStartedFix || p.GetId() == in.Plan.GetId() {
			continue
		}
		if !yield(p) {
			return
		}
	}
}

// changes returns the steps of p that change the monitored system.
func changes(p *remediationv1.Remediation) []*remediationv1.Step {
	var steps []*remediationv1.Step
	for _, s := range p.GetSteps() {
		if s.GetKind() != remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST {
			steps = append(steps, s)
		}
	}
	return steps
}

func shareTarget(a, b *remediationv1.Remediation) bool {
	for _, s := range changes(a) {
		for _, t := range changes(b) {
			if s.GetTarget().GetLease() == t.GetTarget().GetLease() {
				return true
			}
		}
	}
	return false
}

// sameAction ignores the parameters within one playbook, because templates make them vary.
func sameAction(a, b *remediationv1.Remediation) bool {
	samePlaybook := a.GetPlaybook() == b.GetPlaybook()
	sameStep := func(s, t *remediationv1.Step) bool {
		if s.GetKind() != t.GetKind() || s.GetTarget().GetLease() != t.GetTarget().GetLease() {
			return false
		}
		return samePlaybook || sameParameters(s, t)
	}
	return a.GetEdit() == b.GetEdit() && slices.EqualFunc(changes(a), changes(b), sameStep)
}

// sameParameters reports whether two steps have equal parameters apart from the message.
func sameParameters(s, t *remediationv1.Step) bool {
	x := maps.Clone(s.GetParameters())
	y := maps.Clone(t.GetParameters())
	delete(x, "message")
	delete(y, "message")
	return maps.Equal(x, y)
}
