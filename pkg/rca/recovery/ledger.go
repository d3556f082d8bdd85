package recovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/gauge"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

const (
	// faultShare is the part of the smallest relevant deviation from which a signal shows a known fault.
	faultShare = 0.25
	// trafficPeriod is the last part of a fault, whose traffic is expected to continue.
	trafficPeriod = 5 * time.Minute
)

// isCharged reports whether s is harm that the request ledger charges to an owner.
func (s Subject) isCharged() bool { return s.Harm != "" && s.Harm != harm.Missing }

// ownerReferences returns the harm that the owner of s is charged for.
func (c *checker) ownerReferences(s Subject) (all []reference) {
	for i := range c.Snapshot.Entries {
		e := &c.Snapshot.Entries[i]
		if e.Entity != s.Entity || e.Operation != s.Operation {
			continue
		}

		charges := slices.DeleteFunc(harm.AllCharges(e), func(c *evidence.Charge) bool { return c.Owner != s.Peer })
		if len(charges) == 0 {
			continue
		}

		if r, ok := c.ledgerReference(harm.Harm{Entry: e, Kind: s.Harm, Normal: c.normal(e)}, charges); ok {
			all = append(all, r)
		}
	}
	return all
}

// entryRegressions returns a signal for the failures and for the durations of the entries of a service, if those of any
// entry are far above its profile. It ignores the calls that the service makes outside its requests.
func (c *checker) entryRegressions(service string) (found []Signal) {
	for _, kind := range []harm.Kind{harm.Failed, harm.Slow} {
		for i := range c.Snapshot.Entries {
			e := &c.Snapshot.Entries[i]
			if e.Entity != service || e.Kind == otlp.KindClient && !c.isSubject(e) {
				continue
			}

			r, ok := c.ledgerReference(harm.Harm{Entry: e, Kind: kind, Normal: c.normal(e)}, c.withoutOtherFaults(e, kind))
			if lacksProfile := kind == harm.Slow && r.baseline == 0; !ok || lacksProfile {
				continue
			}

			if signal := c.judge(Subject{Kind: kind.Symptom(), Entity: service}, r.forRegression()); signal.State == NotRecovered {
				found = append(found, signal)
				break
			}
		}
	}
	return found
}

// withoutOtherFaults returns the charges of an entry, except those in which another fault began before the action.
func (c *checker) withoutOtherFaults(e *evidence.Entry, kind harm.Kind) []*evidence.Charge {
	action := cmp.Or(c.Effect.Start, c.after.Start)
	isFaulty := map[string]bool{}

	for _, a := range c.detection().Alerts {
		spansAction := action.Sub(a.Range.Start) > baseline.Resolution && a.Range.End > action
		if spansAction && a.Kind == kind && !c.isOwn(a) && a.Covers(profile.OperationOf(e)) {
			isFaulty[a.Owner] = true
		}
	}

	return slices.DeleteFunc(harm.AllCharges(e), func(c *evidence.Charge) bool { return isFaulty[c.Owner] })
}

// isOwn reports whether an alert belongs to the incident.
func (c *checker) isOwn(a *detect.Alert) bool {
	isSubject := slices.ContainsFunc(c.Subjects, func(s Subject) bool { return s.Harm == a.Kind && s.Peer == a.Owner })
	return isSubject && a.Range.Overlaps(c.Window.Fault)
}

func (c *checker) isSubject(e *evidence.Entry) bool {
	return slices.ContainsFunc(c.Subjects, func(s Subject) bool {
		return s.isCharged() && s.Entity == e.Entity && s.Operation == e.Operation
	})
}

// normal returns the profile that an entry had before the incident, or its current one if no alert of the incident
// covers it.
func (c *checker) normal(e *evidence.Entry) harm.Normal {
	state := c.detection()

	for _, a := range state.Alerts {
		if c.isOwn(a) && a.Covers(profile.OperationOf(e)) {
			return state.NormalBefore(a, e)
		}
	}
	return state.Normal(e)
}

// ledgerReference compares the harm of h in some charges with the profile. ok is false if the entry has no requests.
func (c *checker) ledgerReference(h harm.Harm, charges []*evidence.Charge) (r reference, ok bool) {
	settled := c.settledSeries(h, charges)
	if len(settled.Times) == 0 {
		return r, false
	}

	m := newMeasure(gauge.OfRequests(&settled))
	during := m.sample(c.Window.Fault)
	periodRequests := during.weight() / float64(max(1, len(during))) * max(1, c.StableFor.Seconds()/m.step.Seconds())

	usual := h.UsualRange(periodRequests, charges)
	r = newReference(m, usual.Mean, usual.High, during)

	isChance := h.Kind != harm.Slow && r.during <= h.UsualRange(r.events, charges).High
	r.showsFault = r.during-r.baseline > faultShare*r.effect && !isChance

	// A long fault may end at a quieter time than it began, and retries may have added to its traffic.
	last := evidence.Range{Start: max(c.Window.Fault.Start, c.Window.Fault.End.Add(-trafficPeriod)), End: c.Window.Fault.End}
	before, faulty := h.Normal.RequestsPerSecond(), m.rate(last)
	r.expectedRate = min(cmp.Or(before, faulty), cmp.Or(faulty, before))

	return r, true
}

// settledSeries is like harm.Harm.Series, without the windows that later spans may still revise.
func (c *checker) settledSeries(h harm.Harm, charges []*evidence.Charge) evidence.Series {
	s := *h.Series(charges)

	var wait time.Duration
	for _, charge := range charges {
		wait = max(wait, c.detection().SettlingTime(h.Kind, charge.Owner))
	}

	if wait > 0 {
		_, n := s.Bounds(evidence.Range{End: c.Snapshot.LedgerEnd().Add(-wait)})
		s.Times = s.Times[:n]
		s.Values = s.Values[:n]
		s.Counts = s.Counts[:n]
	}
	return s
}

// rate returns the events per second in r.
func (m *measure) rate(r evidence.Range) float64 {
	return m.sample(r).weight() / max(r.Duration(), m.step).Seconds()
}
