package owner

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// majority is the part of the added time from which one owner accounts for a slowdown.
	majority = 0.6
	// minShared is the number of owners that do not slow down or fail together by coincidence. Consumers
	// do not depend on each other's speed, so fewer of them suffice.
	minShared, minConsumers = 3, 2
)

// commonCause stands for a host, a network or a broker that harms several owners at once.
type commonCause struct{ reason string }

// findCommonCauses assigns a common cause to some of the faults, which began together.
func (r *Relations) findCommonCauses(together []*Fault) {
	for _, f := range together {
		related := r.selectWithoutCause(together, func(other *Fault) bool { return r.relation(f, other) != "" })
		if r.common[f] != nil || countOwners(related) < minConsumers {
			continue
		}

		if stalled := countStalled(related); stalled > 0 {
			r.assign(related, commonCause{reason: fmt.Sprintf("%d related services slowed down together", stalled)})
			continue
		}

		slow := r.selectWithoutCause(related, func(slowdown *Fault) bool { return ownerOnlyAddsTime(slowdown.Owner, related) })
		if n := countOwners(slow); n >= minShared && !hasMajority(slow) {
			r.assign(slow, commonCause{reason: fmt.Sprintf("%d related services slowed down together", n)})
		}
	}

	consumers := r.selectWithoutCause(together, (*Fault).isStoppedConsumer)
	if n := countOwners(consumers); n >= minConsumers {
		r.assign(consumers, commonCause{reason: fmt.Sprintf("%d consumers stopped together", n)})
	}

	unreachable := r.selectWithoutCause(together, func(f *Fault) bool { return f.isUnreachable(r.snapshot) })

	// Only the network can be the cause for unrelated clients, and it delivers no answers.
	answers := map[*Fault]bool{}
	for _, f := range unreachable {
		answers[f] = len(unreachable) >= minShared && f.isAnswered(r.snapshot)
	}

	for _, f := range unreachable {
		edited := f.editedEntity(r.snapshot)

		// Owners with different known reasons have no common cause.
		related := r.selectWithoutCause(unreachable, func(other *Fault) bool {
			isRelated := r.relation(f, other) != "" || !answers[f] && !answers[other]
			return isRelated && other.editedEntity(r.snapshot) == edited
		})

		n := countOwners(related)

		reason := fmt.Sprintf("%d dependencies began to fail together", n)
		if edited != "" {
			reason += " after a change of " + entity.ServiceName(edited)
		}

		if n >= minShared {
			r.assign(related, commonCause{reason: reason})
		}
	}
}

func (r *Relations) selectWithoutCause(faults []*Fault, isSelected func(*Fault) bool) (selected []*Fault) {
	for _, f := range faults {
		if r.common[f] == nil && isSelected(f) {
			selected = append(selected, f)
		}
	}
	return selected
}

func (r *Relations) assign(faults []*Fault, cause commonCause) {
	for _, f := range faults {
		r.common[f] = &cause
	}
}

// countOwners counts the sidecars of several replicas as one owner.
func countOwners(faults []*Fault) int {
	owners := map[string]bool{}
	for _, f := range faults {
		owners[entity.ServiceName(f.Owner)] = true
	}
	return len(owners)
}

func ownerOnlyAddsTime(owner string, faults []*Fault) bool {
	return !slices.ContainsFunc(faults, func(f *Fault) bool { return f.Owner == owner && !f.onlyAddsTime() })
}

// hasMajority reports whether one of some slowdowns has most of their delay.
func hasMajority(slow []*Fault) bool {
	var total, longest float64
	for _, f := range slow {
		total += f.delay()
		longest = max(longest, f.delay())
	}
	return longest >= majority*total
}

// countStalled returns the number of services in the entries of some faults whose own work became much slower. It returns
// 0 unless these are most of the services, and none has most of that delay. A shortage on their host also makes requests
// time out, so the kinds of harm do not matter.
func countStalled(faults []*Fault) (stalled int) {
	delays := map[string]float64{}

	for _, f := range faults {
		for _, s := range f.Shares {
			for _, c := range harm.AllCharges(s.Entry) {
				if c.Part == evidence.PartSelf {
					delays[c.Owner] = max(delays[c.Owner], grossDelay(s.Harm, c))
				}
			}
		}
	}

	var total, longest float64

	for _, seconds := range delays {
		if seconds > 0 {
			stalled++
			total += seconds
			longest = max(longest, seconds)
		}
	}

	if stalled < minShared || 2*stalled <= len(delays) || longest >= majority*total {
		return 0
	}
	return stalled
}

// grossDelay returns the seconds that each call of a charge took longer during h, whether it failed or not.
// It returns 0 unless the calls took several times as long.
func grossDelay(h harm.Harm, c *evidence.Charge) float64 {
	if h.Kind == harm.Missing {
		return 0
	}

	e, fault := h.Entry, h.Window.Fault
	seconds := e.Sum(c.Seconds, fault) + e.Sum(c.FailedSeconds, fault)
	calls := e.Sum(c.Calls, fault) + e.Sum(c.FailedCalls, fault)

	before, during := h.UsualCallSeconds(c), seconds/max(1, calls)
	if during < max(baseline.GrossFactor*before, before+baseline.LatencyIncrease) {
		return 0
	}
	return during - before
}

func (f *Fault) isStoppedConsumer() bool {
	return f.hasOnly(harm.Unfinished) && f.Shares[0].LargestCharge().OwnerKind != evidence.Queue
}

// isUnreachable reports whether the calls to the owner of f fail before it handles them. An owner that answers nearly
// all requests is reachable.
func (f *Fault) isUnreachable(s *evidence.Snapshot) bool {
	const minShare = 0.1

	failed := f.Size(harm.Failed, "") + f.Size(harm.Degraded, "")
	if failed <= 0 || !f.isBacklog() {
		return false
	}

	var answered float64

	for i := range s.Entries {
		e := &s.Entries[i]

		var calls float64
		for j := range e.Charges {
			if c := &e.Charges[j]; c.Owner == f.Owner {
				calls = max(calls, e.Sum(c.Calls, f.Range))
			}
		}

		answered += min(calls, e.Sum(e.Timed, f.Range))
	}

	return failed >= minShare*answered
}

// isAnswered reports whether some sampled calls to the owner of f have failed, and all of these with an answer.
func (f *Fault) isAnswered(s *evidence.Snapshot) (hasFailures bool) {
	for _, t := range s.Traces {
		if !f.Range.Contains(t.Start) {
			continue
		}

		for i := range t.Spans {
			span := &t.Spans[i]
			if !span.Failed || span.Peer != f.Owner || span.Error == "" {
				continue
			}

			if symptom.IsUnprocessed(span.Error) || symptom.ResolverIn(span.Error) != "" {
				return false
			}

			hasFailures = true
		}
	}

	return hasFailures
}

// editedEntity returns the owner of f or its client if f began with an edit or a problem of it, and otherwise "".
func (f *Fault) editedEntity(s *evidence.Snapshot) string {
	onset := evidence.Range{Start: f.Range.Start.Add(-baseline.WarmUp), End: f.Range.Start.Add(baseline.Propagation)}
	for _, p := range s.Problems {
		if p.Entity == f.Owner && p.Object.Kind != "Node" && onset.Contains(p.Range.Start) {
			return f.Owner
		}
	}

	for _, id := range []string{f.Owner, f.Shares[0].LargestCharge().Client} {
		if isEdited(s, id, onset) {
			return id
		}
	}
	return ""
}
