package rca

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// maxRecovery is the time in which a client reconnects and closes its circuit breakers.
const maxRecovery = time.Minute

// share is the part of the harm to an operation for which the ledger charges one owner.
type share struct {
	harm.Harm
	owner string
	// charges has the charges of the entry to the owner.
	charges []*evidence.Charge
	// grade is the severity of its alert, and ownGrade is the severity of the harm to its operation alone.
	grade, ownGrade harm.Severity
	// since is the onset of the harm to its operation, which may have joined the alert long after the others.
	since evidence.Time
}

// period returns the time of the alert of s, unless the operation joined long after its start.
func (s share) period() evidence.Range {
	period := s.Window.Fault
	if s.since.Sub(period.Start) > baseline.MaxSpread && s.since < period.End {
		period.Start = s.since
	}

	return period
}

// largestCharge returns the charge with the largest part of s. For missing requests, it has only an owner.
func (s share) largestCharge() *evidence.Charge {
	if len(s.charges) == 0 {
		return &evidence.Charge{Owner: s.owner}
	}

	return slices.MaxFunc(s.charges, func(a, b *evidence.Charge) int { return cmp.Compare(s.Excess(a), s.Excess(b)) })
}

// fault is the harm in the ledger of one alert, or of all alerts of an incident.
type fault struct {
	owner string
	// shares is not empty, and sorted by descending severity. In an ongoing fault, the kinds of harm that have ended come last.
	shares  []share
	period  evidence.Range
	ongoing bool
	// alert is nil for absent requests. Of several alerts, it is the first.
	alert *detect.Alert
}

// measureFaults returns one fault for each alert of the ledger and for each period of absent requests, sorted by start.
func (d *Detection) measureFaults() (faults []*fault) {
	finder := d.newFinder()

	for _, a := range d.State.Alerts {
		if f := d.measureAlert(finder, a); f != nil {
			faults = append(faults, f)
		}
	}

	for _, h := range finder.Missing(d.State) {
		s := share{Harm: h, owner: cmp.Or(h.Stopped, h.Entry.Entity), grade: h.Severity(), ownGrade: h.Severity()}
		faults = append(faults, &fault{owner: s.owner, shares: []share{s}, period: h.Window.Fault, ongoing: h.Ongoing})
	}

	slices.SortStableFunc(faults, func(a, b *fault) int { return cmp.Compare(a.period.Start, b.period.Start) })

	return slices.DeleteFunc(faults, func(f *fault) bool { return d.isShutdown(f) || isLostTelemetry(finder, f) })
}

// isShutdown reports whether f is the end of the requests to a service that was stopped on purpose.
func (d *Detection) isShutdown(f *fault) bool {
	worst := f.shares[0]
	return worst.Stopped == worst.Entry.Entity && d.states.wasStopped(d.snapshot, worst.Stopped, f.period)
}

// isLostTelemetry reports whether all harm of f is inferred from the absence of spans that were lost.
func isLostTelemetry(finder *harm.Finder, f *fault) bool {
	for _, s := range f.shares {
		isAbsence := s.Kind == harm.Unfinished || s.Kind == harm.Missing
		if !isAbsence || !finder.IsTelemetryLost(s.owner, s.Window.Fault) {
			return false
		}
	}

	return true
}

// measureSince measures the part of a fault from a time on. It returns f unless that has returned after a pause.
func (d *Detection) measureSince(f *fault, start evidence.Time) *fault {
	if f.returned() == 0 || start <= f.period.Start {
		return f
	}

	a := *f.alert
	a.Range.Start = start

	return cmp.Or(d.measureAlert(d.newFinder(), &a), f)
}

// measureAlert returns nil if the ledger of the snapshot has no harm of the alert.
func (d *Detection) measureAlert(finder *harm.Finder, a *detect.Alert) *fault {
	f := &fault{owner: a.Owner, period: a.Range, alert: a}
	isOpen := a.Status != detect.Resolved

	if a.Kind == harm.Missing {
		if h, ok := finder.Shortfall(a.Owner, evidence.Window{Fault: a.Range}, a.Requests, a.Harmed); ok {
			h.Window = h.WindowOf(a.Range, nil)
			h.Ongoing = isOpen
			f.add(share{Harm: h, owner: a.Owner, grade: a.Severity, ownGrade: a.Severity})
		}
	}

	for i := range d.snapshot.Entries {
		e := &d.snapshot.Entries[i]
		op := profile.OperationOf(e)

		member := slices.IndexFunc(a.Members, func(m detect.Member) bool { return m.Operation == op })
		if len(e.Times) == 0 || member < 0 {
			continue
		}

		// Only the operation's own alerts are left out of its baseline.
		var abnormal []evidence.Range

		for _, other := range d.State.Alerts {
			if other.Severity > harm.Info && other.Covers(op) {
				abnormal = append(abnormal, other.Range)
			}
		}

		h := harm.Harm{Entry: e, Kind: a.Kind, Normal: d.State.NormalBefore(a, e), Ongoing: isOpen}
		h.Window = harm.Harm{Entry: earliestOfRoute(d.snapshot, e), Kind: a.Kind}.WindowOf(a.Range, abnormal)

		charges := slices.DeleteFunc(harm.AllCharges(e), func(c *evidence.Charge) bool { return c.Owner != a.Owner })
		if h, ok := finder.Measure(h, charges); ok {
			f.add(share{Harm: h, owner: a.Owner, charges: charges, grade: a.Severity, ownGrade: a.SeverityOf(h), since: a.Members[member].Since})
		}
	}

	if len(f.shares) == 0 {
		return nil
	}

	return f
}

// earliestOfRoute returns the entry that begins first, among a route and its named GraphQL operations. These are the
// baseline of the route.
func earliestOfRoute(s *evidence.Snapshot, route *evidence.Entry) *evidence.Entry {
	earliest := route

	for i := range s.Entries {
		e := &s.Entries[i]
		hasRoute := e.Entity == route.Entity && e.Kind == route.Kind && spanclass.EntryRoute(e.Operation) == route.Operation

		if hasRoute && len(e.Times) > 0 && e.Times[0] < earliest.Times[0] {
			earliest = e
		}
	}

	return earliest
}

func (f *fault) isChronic() bool { return f.alert != nil && f.alert.Chronic }

// isBackgroundOf reports whether f is minor harm that began long before another fault.
func (f *fault) isBackgroundOf(later *fault) bool {
	return f.isChronic() || f.severity() == harm.Info && later.period.Start.Sub(f.period.Start) > baseline.MaxSpread
}

// returned returns incident.Incident.Returned.
func (f *fault) returned() evidence.Time {
	if f.alert == nil || f.alert.Pause == 0 {
		return 0
	}

	return f.alert.Burst
}

// severity returns the highest severity of the alerts of f.
func (f *fault) severity() (severity harm.Severity) {
	for _, s := range f.shares {
		grade := s.grade
		if s.IsScaled {
			grade = min(grade, s.Severity())
		}

		severity = max(severity, grade)
	}

	return severity
}

// during returns the part of f whose shares overlap r, or f if there is none.
func (f *fault) during(r evidence.Range) *fault {
	shares := slices.DeleteFunc(slices.Clone(f.shares), func(s share) bool { return !s.Window.Fault.Overlaps(r) })
	if len(shares) == 0 {
		return f
	}

	part := &fault{owner: f.owner, period: shares[0].Window.Fault, alert: f.alert}
	part.add(shares...)

	return part
}

func (f *fault) add(shares ...share) {
	for _, s := range shares {
		f.shares = append(f.shares, s)
		f.period.Start = min(f.period.Start, s.Window.Fault.Start)
		f.period.End = max(f.period.End, s.Window.Fault.End)
		f.ongoing = f.ongoing || s.Ongoing
	}

	isCurrent := map[harm.Kind]bool{}

	for _, s := range f.shares {
		if !f.ongoing || s.Ongoing || f.period.End.Sub(s.Window.Fault.End) <= maxRecovery {
			isCurrent[s.Kind] = true
		}
	}

	slices.SortStableFunc(f.shares, func(a, b share) int {
		return cmp.Or(cmp.Compare(oneIf(isCurrent[b.Kind]), oneIf(isCurrent[a.Kind])), cmp.Compare(b.grade, a.grade), harm.WorstFirst(a.Harm, b.Harm))
	})
}

// harms returns one harm per entry and kind, which adds up the shares of all owners and periods of f.
func (f *fault) harms() (harms []harm.Harm) {
	for _, s := range f.shares {
		i := slices.IndexFunc(harms, func(h harm.Harm) bool { return h.Entry == s.Entry && h.Kind == s.Kind })
		if i < 0 {
			harms = append(harms, s.Harm)
			continue
		}

		h := &harms[i]
		isSameTime := h.Window.Fault.Overlaps(s.Window.Fault)
		h.Window.Fault.Start = min(h.Window.Fault.Start, s.Window.Fault.Start)
		h.Window.Fault.End = max(h.Window.Fault.End, s.Window.Fault.End)
		h.AddedSeconds += s.AddedSeconds
		h.Ongoing = h.Ongoing || s.Ongoing

		if isSameTime {
			h.Requests = max(h.Requests, s.Requests)
			h.Abandoned = max(h.Abandoned, s.Abandoned)
		} else {
			h.Requests += s.Requests
			h.Abandoned += s.Abandoned
		}

		h.Harmed = min(h.Harmed+s.Harmed, h.Requests)
	}

	return harms
}

// owners returns the sorted owners of the shares of f.
func (f *fault) owners() (owners []string) {
	for _, s := range f.shares {
		owners = append(owners, s.owner)
	}

	slices.Sort(owners)

	return slices.Compact(owners)
}

// describe returns the incident of f, without a cause.
func (f *fault) describe(usual []evidence.Range) incident.Incident {
	out := incident.Of(f.harms())
	out.Window = evidence.Window{Fault: f.period, Baseline: usual}
	out.Severity = incident.Severity(f.severity().String())
	out.Chronic = f.isChronic()
	out.Adopted = f.alert != nil && f.alert.Adopted && !f.ongoing
	out.Ongoing = f.ongoing

	for _, s := range f.shares {
		out.Episodes = addEpisode(out.Episodes, s)
		out.AddOperation(s.Harm, s.ownGrade)
		out.Impact.Add(entity.Identified(s.owner))

		if c := s.largestCharge(); c.Client != "" && c.Part != evidence.PartQueue {
			out.Impact.Add(c.Client)
		}
	}

	return out
}

// addEpisode keeps one episode for each entry, kind of harm and owner.
func addEpisode(episodes []incident.Episode, s share) []incident.Episode {
	isMinor := min(s.grade, s.Severity()) == harm.Info

	for i := range episodes {
		e := &episodes[i]
		if e.Entity == s.Entry.Entity && e.Operation == s.Entry.Operation && e.Harm == string(s.Kind) && e.Peer == s.owner {
			e.Range.Start = min(e.Range.Start, s.period().Start)
			e.Range.End = max(e.Range.End, s.Window.Fault.End)
			e.Ongoing = e.Ongoing || s.Ongoing
			e.Minor = e.Minor && isMinor

			return episodes
		}
	}

	return append(episodes, incident.Episode{
		Kind: s.Kind.Symptom(), Entity: s.Entry.Entity, Peer: s.owner, Harm: string(s.Kind), Operation: s.Entry.Operation,
		Range: s.period(), Ongoing: s.Ongoing, Minor: isMinor,
	})
}

// baselineOf returns the time before f outside the faults that have an owner or a harmed service in common with it.
func (d *Detection) baselineOf(f *fault) []evidence.Range {
	own := map[string]bool{}

	for _, s := range f.shares {
		own[s.owner] = true
		own[s.Entry.Entity] = true
	}

	var abnormal []evidence.Range

	for _, other := range d.faults {
		isRelated := slices.ContainsFunc(other.shares, func(s share) bool { return own[s.owner] || own[s.Entry.Entity] })
		isLastingBackground := other.isBackgroundOf(f) && other.period.Overlaps(f.period)

		if isRelated && !isLastingBackground {
			abnormal = append(abnormal, other.period)
		}
	}

	return baseline.Before(f.period, firstTime(d.snapshot), abnormal)
}

// firstTime returns a time before all series of s.
func firstTime(s *evidence.Snapshot) evidence.Time {
	first := s.Range.End

	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 0 {
			first = min(first, times[0].Add(-baseline.Resolution))
		}
	}

	return first
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}

	return 0
}
