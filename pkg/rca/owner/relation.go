package owner

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
)

const (
	// maxRecovery is the time in which a client reconnects and closes its circuit breakers.
	maxRecovery = time.Minute
	// An owner only shares a machine with the slowest one if it adds less than sideEffect of the time, and
	// less than maxSchedulingDelay, the default period of a CPU quota.
	sideEffect, maxSchedulingDelay = 0.2, 100 * time.Millisecond
)

// callGraph has the pairs of a client and an owner that it waits for.
type callGraph map[[2]string]bool

func newCallGraph(s *evidence.Snapshot) callGraph {
	g := callGraph{}
	for i := range s.Entries {
		for _, c := range s.Entries[i].Charges {
			if c.Client != "" && c.Part != evidence.PartQueue {
				g[[2]string{c.Client, c.Owner}] = true
			}
		}
	}
	return g
}

// dependsOn reports whether a client waits for an owner, directly or through others.
func (g callGraph) dependsOn(client, owner string) bool {
	reached := map[string]bool{client: true}
	for grew := true; grew && !reached[owner]; {
		grew = false
		for edge := range g {
			if reached[edge[0]] && !reached[edge[1]] {
				reached[edge[1]] = true
				grew = true
			}
		}
	}
	return client != owner && reached[owner]
}

// Relations tells which faults of a snapshot follow from others. It is immutable.
type Relations struct {
	snapshot *evidence.Snapshot
	faults   []*Fault
	calls    callGraph
	topology incident.Graph
	// common has the faults that began together with enough others to suggest a cause without spans.
	common map[*Fault]*commonCause
}

// NewRelations returns the relations among some faults. It sorts them.
func NewRelations(s *evidence.Snapshot, topology incident.Graph, faults []*Fault) *Relations {
	slices.SortStableFunc(faults, byStart)

	r := &Relations{snapshot: s, faults: faults, calls: newCallGraph(s), topology: topology, common: map[*Fault]*commonCause{}}

	for first := 0; first < len(faults); {
		end := first + 1
		for end < len(faults) && BeganTogether(faults[first], faults[end]) {
			end++
		}

		r.findCommonCauses(faults[first:end])
		first = end
	}

	return r
}

// Follows returns a clause that says why a fault follows from another one, or "".
func (r *Relations) Follows(effect, cause *Fault) string {
	switch name := entity.ServiceName(cause.Owner); {
	case effect.continues(r.snapshot, cause):
		return "the harm also arises in " + name
	case r.common[effect] != nil && r.common[effect] == r.common[cause]:
		return r.common[effect].reason
	case r.calls.explains(cause, effect):
		return "the harmed requests involve both " + name + " and " + entity.ServiceName(effect.Owner)
	case r.isSideEffect(effect, cause):
		return "a minor delay began with the slowdown of " + name + ", and " + r.relation(effect, cause)
	}

	return ""
}

func (r *Relations) relation(a, b *Fault) string {
	return r.topology.Relation(a.Shares[0].Entry.Entity, b.Shares[0].Entry.Entity)
}

// isSideEffect reports whether a fault adds only as much time as sharing a machine with a far slower one does.
func (r *Relations) isSideEffect(minor, major *Fault) bool {
	if !minor.onlyAddsTime() || !major.onlyAddsTime() || !BeganTogether(minor, major) || r.relation(minor, major) == "" {
		return false
	}

	isMinor := minor.delay() < min(sideEffect*(minor.delay()+major.delay()), maxSchedulingDelay.Seconds())
	outlasts := minor.Range.End.Sub(major.Range.End) > baseline.Propagation

	return isMinor && !outlasts
}

func byStart(a, b *Fault) int { return cmp.Compare(a.Range.Start, b.Range.Start) }

// BeganTogether reports whether two faults began within the time in which one would cause the other.
func BeganTogether(a, b *Fault) bool {
	if a.closedBefore(b) || b.closedBefore(a) {
		return false
	}
	return a.Chronic == b.Chronic && a.Range.Overlaps(b.Range) && a.Range.Start.Sub(b.Range.Start).Abs() <= baseline.Propagation
}

// hasOnly reports whether all shares of f have one of the given kinds.
func (f *Fault) hasOnly(kinds ...harm.Kind) bool {
	for _, s := range f.Shares {
		if !slices.Contains(kinds, s.Kind) {
			return false
		}
	}
	return true
}

// onlyAddsTime reports whether f is a slowdown whose place is known.
func (f *Fault) onlyAddsTime() bool { return f.hasOnly(harm.Slow) && !f.isMostly(isOpaque) }

// isOpaque reports whether c is the time of a service that sent no spans for it, as without trace
// context. It includes the time of that service's own dependencies.
func isOpaque(c *evidence.Charge) bool {
	return c.Part == evidence.PartDependency && c.OwnerKind == evidence.Service
}

// delay returns the most seconds that f adds to the mean duration of an entry. Unlike the total, it does
// not grow with the traffic of an owner.
func (f *Fault) delay() (seconds float64) {
	for _, h := range f.Harms() {
		seconds = max(seconds, h.AddedSeconds/h.Requests)
	}
	return seconds
}

func (f *Fault) isInCallsFrom(client string) bool {
	return f.isMostly(func(c *evidence.Charge) bool { return c.Client == client && c.Part != evidence.PartQueue })
}

// explains reports whether the effect follows from the cause.
func (g callGraph) explains(cause, effect *Fault) bool {
	switch {
	case cause.Owner == effect.Owner, !cause.Range.Overlaps(effect.Range), cause.IsBackgroundOf(effect), effect.Chronic, cause.closedBefore(effect):
		return false
	case cause.stalls(effect):
		return true
	case effect.stalls(cause):
		return false
	case BeganTogether(cause, effect) && effect.waitsForMessagesOf(cause.Owner):
		return true
	}

	if !effect.isBacklog() && effect.isIndependentOf(cause) {
		return false
	}

	// A service that waits for a faulty dependency retries, holds its workers and lets requests queue. That
	// either begins with the fault of the dependency, or appears later as time in front of the service.
	isLaterBacklog := cause.Range.Start < effect.Range.Start && effect.isBacklog()
	if !g.dependsOn(effect.Owner, cause.Owner) || !BeganTogether(cause, effect) && !isLaterBacklog {
		return false
	}

	// A database may have many clients and a fault in one table, so timing alone suffices only nearby. Minor
	// harm to other clients explains nothing later.
	isMinor := cause.Severity() == harm.Info && !BeganTogether(cause, effect)
	isNear := !isMinor && cause.SharesNamespace(effect) && cause.mayHaveSpreadTo(effect)

	return isNear || cause.holdsUp(effect)
}

// holdsUp reports whether f harms requests in which the owner of another fault waits for that of f. Calls that fail at
// once occupy no workers, but messages queue while they are retried.
func (f *Fault) holdsUp(other *Fault) bool {
	isQueued := other.isMostly(func(c *evidence.Charge) bool { return c.Part == evidence.PartQueue })
	if f.onlyFailsFast() && !isQueued {
		return false
	}

	return slices.ContainsFunc(f.sharesDuring(other), func(s Share) bool { return slices.Contains(s.Entry.Reached(other.Owner), f.Owner) })
}

// isIndependentOf reports whether f cannot follow from the fault of a dependency. It continues long after that has ended, or
// it fails at its usual speed beside a mere slowdown, which began later or is too small to exhaust a limit.
func (f *Fault) isIndependentOf(dependency *Fault) bool {
	if outlasts := !dependency.Ongoing && f.Range.End.Sub(dependency.Range.End) > maxRecovery; outlasts {
		return true
	}

	if !f.failsFast() || !dependency.hasOnly(harm.Slow) {
		return false
	}
	return f.Range.Start < dependency.Range.Start || dependency.delay() < harm.NoticeableDelay.Seconds()
}

// failsFast reports whether f has failures, and the failed requests spend no unusual time in their owner.
func (f *Fault) failsFast() bool {
	for _, s := range f.Shares {
		c, e := s.LargestCharge(), s.Entry
		if s.Kind == harm.Failed && e.Sum(c.FailedSeconds, s.Window.Fault) <= baseline.GrossFactor*s.UsualSeconds*s.Harmed {
			return true
		}
	}
	return false
}

func (f *Fault) onlyFailsFast() bool { return f.hasOnly(harm.Failed) && f.failsFast() }

// stalls reports whether a dependency only appears slow because the owner of f reads its responses late.
// No other client finds it slow, and the owner became slow first or lost more time in its own work.
func (f *Fault) stalls(dependency *Fault) bool {
	if !f.hasOnly(harm.Slow) || !dependency.hasOnly(harm.Slow) || !dependency.isInCallsFrom(f.Owner) {
		return false
	}

	added := dependency.Size(harm.Slow, "")
	wasFirst := dependency.Range.Start.Sub(f.Range.Start) > 2*baseline.Resolution && f.Size(harm.Slow, "") > added
	return wasFirst || f.excessIn(evidence.PartSelf) > added
}

// waitsForMessagesOf reports whether most of the harm of f is the time since a producer created a message.
// With an outbox or a buffer, that includes the time until the producer sent it.
func (f *Fault) waitsForMessagesOf(producer string) bool {
	return f.isMostly(func(c *evidence.Charge) bool { return c.Part == evidence.PartQueue && c.Client == producer })
}

// isBacklog reports whether most of the harm of f arises before its owner starts to work.
func (f *Fault) isBacklog() bool {
	return f.isMostly(func(c *evidence.Charge) bool { return c.Part != evidence.PartSelf })
}

// isMostly reports whether the selected charges have most of each share of f.
func (f *Fault) isMostly(selected func(*evidence.Charge) bool) bool {
	for _, s := range f.Shares {
		var size float64
		for _, c := range s.Charges {
			if selected(c) {
				size += s.Excess(c)
			}
		}
		if 2*size <= s.Size() {
			return false
		}
	}
	return true
}

// excessIn returns the time that f adds in one part of its owner.
func (f *Fault) excessIn(part evidence.Part) (seconds float64) {
	for _, s := range f.Shares {
		for _, c := range s.Charges {
			if s.Kind == harm.Slow && c.Part == part && c.Owner == f.Owner {
				seconds += s.Excess(c)
			}
		}
	}
	return seconds
}
