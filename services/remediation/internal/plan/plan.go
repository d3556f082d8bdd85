// Package plan defines the state transitions and the hash of a plan.
package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Short names for the states.
const (
	Planned      = remediationv1.RemediationState_REMEDIATION_STATE_PLANNED
	Approved     = remediationv1.RemediationState_REMEDIATION_STATE_APPROVED
	Executing    = remediationv1.RemediationState_REMEDIATION_STATE_EXECUTING
	Verifying    = remediationv1.RemediationState_REMEDIATION_STATE_VERIFYING
	Undoing      = remediationv1.RemediationState_REMEDIATION_STATE_UNDOING
	Recovered    = remediationv1.RemediationState_REMEDIATION_STATE_RECOVERED
	NotRecovered = remediationv1.RemediationState_REMEDIATION_STATE_NOT_RECOVERED
	Inconclusive = remediationv1.RemediationState_REMEDIATION_STATE_INCONCLUSIVE
	Completed    = remediationv1.RemediationState_REMEDIATION_STATE_COMPLETED
	Failed       = remediationv1.RemediationState_REMEDIATION_STATE_FAILED
	Rejected     = remediationv1.RemediationState_REMEDIATION_STATE_REJECTED
	Expired      = remediationv1.RemediationState_REMEDIATION_STATE_EXPIRED
	Void         = remediationv1.RemediationState_REMEDIATION_STATE_VOID
	Refused      = remediationv1.RemediationState_REMEDIATION_STATE_REFUSED
)

var successors = map[remediationv1.RemediationState][]remediationv1.RemediationState{
	remediationv1.RemediationState_REMEDIATION_STATE_UNSPECIFIED: {Planned, Refused},

	Planned:   {Approved, Rejected, Expired, Void},
	Approved:  {Executing, Rejected, Expired, Void},
	Executing: {Verifying, Completed, Inconclusive, Undoing},
	Verifying: {Recovered, Inconclusive, Undoing},
	Undoing:   {NotRecovered, Failed},
}

// IsFinal reports whether a plan cannot leave s.
func IsFinal(s remediationv1.RemediationState) bool { return len(successors[s]) == 0 }

// Name returns the name of s in the audit log, such as "not_recovered".
func Name(s remediationv1.RemediationState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "REMEDIATION_STATE_"))
}

// CheckTransition returns an error if a change is not allowed. An unfinished plan can keep its state.
func CheckTransition(from, to remediationv1.RemediationState) error {
	keepsUnfinishedState := from == to && !IsFinal(from)
	if keepsUnfinishedState || slices.Contains(successors[from], to) {
		return nil
	}
	return fmt.Errorf("plan is %s and cannot become %s", Name(from), Name(to))
}

// Hash returns the hex SHA-256 of the parts of p that an approval covers. A run does not change it.
func Hash(p *remediationv1.Remediation) string {
	h := sha256.New()
	write := func(fields ...any) { fmt.Fprintf(h, "%q\n", fields) } // fmt sorts map keys
	write(p.GetTenant(), p.GetId(), p.GetIncidentId(), p.GetServiceId(), p.GetCauseKind(), p.GetFaultType(), p.GetVersion(), p.GetInstances(), p.GetNode())
	write(p.GetVerification().GetStableFor().AsDuration(), p.GetVerification().GetTimeout().AsDuration())

	for _, s := range p.GetSteps() {
		t := s.GetTarget()
		write(s.GetKind(), s.GetParameters(), t.GetKind(), t.GetNamespace(), t.GetName(), t.GetLease(),
			s.GetDryRun(), fmt.Sprint(s.GetUndoable()), s.GetUndo(), s.GetSnapshot())

		for _, d := range s.GetDiff() {
			write(d.GetPath(), d.GetBefore(), d.GetAfter())
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}
