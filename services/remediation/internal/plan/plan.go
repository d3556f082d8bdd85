// Package plan defines the lifecycle of a remediation plan, its hash and the limits on proposals.
//
//	PROPOSED ─► APPROVED ─► RUNNING ─► SUCCEEDED
//	   │                       └─────► FAILED
//	   ├─► REJECTED
//	   └─► EXPIRED
//
// The package reads no clock and does no I/O.
package plan

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Short names for the plan states.
const (
	Proposed  = remediationv1.RemediationState_REMEDIATION_STATE_PLANNED
	Approved  = remediationv1.RemediationState_REMEDIATION_STATE_APPROVED
	Running   = remediationv1.RemediationState_REMEDIATION_STATE_EXECUTING
	Succeeded = remediationv1.RemediationState_REMEDIATION_STATE_COMPLETED
	Failed    = remediationv1.RemediationState_REMEDIATION_STATE_FAILED
	Rejected  = remediationv1.RemediationState_REMEDIATION_STATE_REJECTED
	Expired   = remediationv1.RemediationState_REMEDIATION_STATE_EXPIRED
)

// IsTerminal reports whether s is a terminal state.
func IsTerminal(s remediationv1.RemediationState) bool {
	return s == Succeeded || s == Failed || s == Rejected || s == Expired
}

// Name returns the display name of s.
func Name(s remediationv1.RemediationState) string {
	return strings.TrimPrefix(s.String(), "REMEDIATION_STATE_")
}

// CheckTransition returns an error if a state change is not allowed.
func CheckTransition(from, to remediationv1.RemediationState) error {
	legal := false
	switch from {
	case Proposed:
		legal = to == Approved || to == Rejected || to == Expired
	case Approved:
		legal = to == Running
	case Running:
		legal = to == Succeeded || to == Failed
	}
	if !legal {
		return fmt.Errorf("plan is %s and cannot become %s", Name(from), Name(to))
	}
	return nil
}

// AfterEvent returns the state after an audit event, or false for an unknown event.
func AfterEvent(event string) (remediationv1.RemediationState, bool) {
	switch event {
	case "proposed":
		return Proposed, true
	case "approved":
		return Approved, true
	case "step_started", "step_succeeded", "step_failed":
		return Running, true
	case "succeeded":
		return Succeeded, true
	case "failed":
		return Failed, true
	case "rejected":
		return Rejected, true
	case "expired":
		return Expired, true
	}
	return 0, false
}

// Reached reports whether the audited state is at or beyond the stored state. Events are audited
// first, so this holds unless the audit log is truncated.
func Reached(audited, stored remediationv1.RemediationState) bool {
	return audited == stored || progress(stored) < progress(audited)
}

func progress(s remediationv1.RemediationState) int {
	switch s {
	case Proposed:
		return 1
	case Approved:
		return 2
	case Running:
		return 3
	case Succeeded, Failed, Rejected, Expired:
		return 4
	}
	return 0
}

// Hash returns the hex SHA-256 of the steps' kinds and parameters, each length-prefixed to avoid
// ambiguity.
func Hash(steps []*remediationv1.Step) string {
	h := sha256.New()
	write := func(s string) {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(s))))
		h.Write([]byte(s))
	}
	for _, s := range steps {
		write(s.GetKind().String())
		keys := slices.Sorted(maps.Keys(s.GetParameters()))
		write(fmt.Sprint(len(keys)))
		for _, k := range keys {
			write(k)
			write(s.GetParameters()[k])
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// Limits restricts new proposals.
type Limits struct {
	// Cooldown is the minimum time between plans for a service.
	Cooldown time.Duration
	// Pending is the maximum number of unfinished plans.
	Pending int
}

// CheckProposal returns an error if next would violate limits, overlap another plan for its service,
// or repeat a plan for the same incident, service and playbook. A superseded plan may be repeated
// after the cooldown. All plans must belong to one tenant.
func CheckProposal(plans []*remediationv1.Remediation, next *remediationv1.Remediation, now time.Time, limits Limits) error {
	pending := 0
	for _, p := range plans {
		if !IsTerminal(p.GetState()) {
			pending++
		}
		same := p.GetIncidentId() == next.GetIncidentId()
		inCooldown := now.Sub(p.GetUpdateTime().AsTime()) < limits.Cooldown
		switch {
		case p.GetServiceId() != next.GetServiceId():
		case !IsTerminal(p.GetState()):
			return fmt.Errorf("plan %s for %s is %s", p.GetId(), p.GetService(), Name(p.GetState()))
		case same && p.GetState() == Expired && p.GetCauseKind() != next.GetCauseKind():
		case inCooldown:
			return fmt.Errorf("plan %s for %s ended less than %v ago", p.GetId(), p.GetService(), limits.Cooldown)
		case same && p.GetPlaybook() == next.GetPlaybook() && !superseded(plans, p):
			return fmt.Errorf("plan %s was for the same incident, service and playbook", p.GetId())
		}
	}
	if pending >= limits.Pending {
		return fmt.Errorf("too many pending plans: %d, limit %d", pending, limits.Pending)
	}
	return nil
}

// superseded reports whether p expired and was replaced by a later plan for its incident.
func superseded(plans []*remediationv1.Remediation, p *remediationv1.Remediation) bool {
	return p.GetState() == Expired && slices.ContainsFunc(plans, func(q *remediationv1.Remediation) bool {
		return q.GetIncidentId() == p.GetIncidentId() && q.GetId() > p.GetId()
	})
}
