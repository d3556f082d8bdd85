// Package owner answers the second question of a diagnosis: where does the harm arise?
//
// It measures the share of each operation in the alerts of package detect, and tells which of these faults follow
// from others. All functions are deterministic and safe for concurrent use.
package owner

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Share is the part of a harm that one owner is charged for.
type Share struct {
	harm.Harm
	Owner string
	// Charges has the charges of the entry to Owner.
	Charges []*evidence.Charge
	// Grade is the severity of its alert, and OwnGrade that of the harm to its operation alone.
	Grade, OwnGrade harm.Severity
	// opened and closed are those of its alert, or 0 if it has none.
	opened, closed evidence.Time
	// since is the onset of the harm to its operation, which may have joined the alert long after the others.
	since evidence.Time
}

// Fault is the harm that arises in one place during one period.
type Fault struct {
	Owner string
	// Shares is not empty, and sorted by descending severity. In an ongoing fault, the kinds of harm that
	// have ended come last. It includes the shares of other owners that follow from the fault.
	Shares  []Share
	Range   evidence.Range
	Ongoing bool
	// Returned is as in incident.Incident.
	Returned evidence.Time
	// Chronic and Adopted are as in detect.Alert.
	Chronic, Adopted bool

	alert *detect.Alert
}

// Measure returns one fault for each alert of a state and for each period of absent requests in a snapshot, sorted by start.
func Measure(s *evidence.Snapshot, f *harm.Finder, state *detect.State) (faults []*Fault) {
	for _, a := range state.Alerts {
		if fault := measureAlert(s, f, state, a); fault != nil {
			faults = append(faults, fault)
		}
	}

	for _, h := range f.Missing(state) {
		share := Share{Harm: h, Owner: cmp.Or(h.Stopped, h.Entry.Entity), Grade: h.Severity(), OwnGrade: h.Severity()}
		faults = append(faults, &Fault{Owner: share.Owner, Shares: []Share{share}, Range: h.Window.Fault, Ongoing: h.Ongoing})
	}

	slices.SortStableFunc(faults, byStart)

	return faults
}

// Since measures the part of a fault from a time on. It returns fault unless that has returned after a pause.
func Since(s *evidence.Snapshot, f *harm.Finder, state *detect.State, fault *Fault, start evidence.Time) *Fault {
	if fault.Returned == 0 || start <= fault.Range.Start {
		return fault
	}

	a := *fault.alert
	a.Range.Start = start

	return cmp.Or(measureAlert(s, f, state, &a), fault)
}

// measureAlert returns nil if the snapshot has no harm of the alert.
func measureAlert(s *evidence.Snapshot, f *harm.Finder, state *detect.State, a *detect.Alert) *Fault {
	shares := sharesOf(s, f, state, a)
	if len(shares) == 0 {
		return nil
	}

	fault := &Fault{Owner: a.Owner, Range: a.Range, Chronic: a.Chronic, Adopted: a.Adopted, alert: a}
	if a.Pause > 0 {
		fault.Returned = a.Burst
	}

	fault.Add(shares...)

	return fault
}

// sharesOf measures the harm of an alert in each of its operations that the snapshot has.
func sharesOf(s *evidence.Snapshot, f *harm.Finder, state *detect.State, a *detect.Alert) (shares []Share) {
	isOpen := a.Status != detect.Resolved

	if a.Kind == harm.Missing {
		h, ok := f.Shortfall(a.Owner, symptom.Window{Fault: a.Range}, a.Requests, a.Harmed)
		if !ok {
			return nil
		}

		h.Window = h.WindowOf(a.Range, nil)
		h.Ongoing = isOpen
		return []Share{{Harm: h, Owner: a.Owner, Grade: a.Severity, OwnGrade: a.Severity}}
	}

	for i := range s.Entries {
		e := &s.Entries[i]
		op := profile.OperationOf(e)

		member := slices.IndexFunc(a.Members, func(m detect.Member) bool { return m.Operation == op })
		if len(e.Times) == 0 || member < 0 {
			continue
		}

		// Only the operation's own alerts are left out of its baseline.
		var abnormal []evidence.Range
		for _, other := range state.Alerts {
			if other.Severity > harm.Info && other.Covers(op) {
				abnormal = append(abnormal, other.Range)
			}
		}

		h := harm.Harm{Entry: e, Kind: a.Kind, Normal: state.NormalBefore(a, e), Ongoing: isOpen}
		h.Window = harm.Harm{Entry: earliestOfRoute(s, e), Kind: a.Kind}.WindowOf(a.Range, abnormal)

		charges := slices.DeleteFunc(harm.AllCharges(e), func(c *evidence.Charge) bool { return c.Owner != a.Owner })
		if h, ok := f.Measure(h, charges); ok {
			shares = append(shares, Share{
				Harm: h, Owner: a.Owner, Charges: charges, Grade: a.Severity, OwnGrade: a.SeverityOf(h),
				opened: a.Opened, closed: a.Closed, since: a.Members[member].Since,
			})
		}
	}
	return shares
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

// Severity returns the highest severity of the alerts of f.
func (f *Fault) Severity() (severity harm.Severity) {
	for _, s := range f.Shares {
		grade := s.Grade
		if s.IsScaled {
			grade = min(grade, s.Severity())
		}

		severity = max(severity, grade)
	}
	return severity
}

// IsBackgroundOf reports whether f is minor harm that began long before another fault. It then neither explains that
// fault nor hides it.
func (f *Fault) IsBackgroundOf(later *Fault) bool {
	return f.Chronic || f.Severity() == harm.Info && later.Range.Start.Sub(f.Range.Start) > baseline.MaxSpread
}

// Period returns the time of the harm to the operation of s. It is that of the alert, unless the operation joined long
// after its start.
func (s Share) Period() evidence.Range {
	period := s.Window.Fault
	if s.since.Sub(period.Start) > baseline.MaxSpread && s.since < period.End {
		period.Start = s.since
	}
	return period
}

// LargestCharge returns the charge with the largest part of s. For missing requests, it has only an owner.
func (s Share) LargestCharge() *evidence.Charge {
	if len(s.Charges) == 0 {
		return &evidence.Charge{Owner: s.Owner}
	}
	return slices.MaxFunc(s.Charges, func(a, b *evidence.Charge) int { return cmp.Compare(s.Excess(a), s.Excess(b)) })
}

// LacksSpans reports whether the traces of the worst harm of f end at its owner without showing what it did: the requests
// hang, they wait in vain for a service, or a proxy passes on an error.
func (f *Fault) LacksSpans(s *evidence.Snapshot) bool {
	worst := f.Shares[0]
	if worst.Kind == harm.Missing {
		return worst.Hanging
	}

	c := worst.LargestCharge()
	waits := worst.Kind == harm.Slow || worst.Entry.Sum(c.FailedSeconds, worst.Window.Fault) >= worst.Harmed*harm.NoticeableDelay.Seconds()/2

	// A request to a proxy has the route of its backend, so it has none without the span of that backend.
	hasRoute := func(e evidence.Entry) bool {
		return e.Entity == c.Owner && spanclass.IsRouteOf(worst.Entry.Operation, e.Operation) && e.Forwards()
	}
	isOfProxy := c.Owner == worst.Entry.Entity && spanclass.LacksRoute(worst.Entry.Operation) && slices.ContainsFunc(s.Entries, hasRoute)

	return isOpaque(c) && waits || isOfProxy
}

// isEdited reports whether the code or the configuration of an entity was changed in r.
func isEdited(s *evidence.Snapshot, id string, r evidence.Range) bool {
	for _, c := range s.Changes {
		if c.Kind.IsEdit() && c.Entity == id && r.Contains(c.Time) {
			return true
		}
	}
	return false
}

// continues reports whether f is further harm of the owner of an earlier fault, which it overlaps or follows closely.
// Detection has kept two alerts of one kind apart on purpose.
func (f *Fault) continues(s *evidence.Snapshot, earlier *Fault) bool {
	isAdjacent := f.Range.Start >= earlier.Range.Start && f.Range.Start.Sub(earlier.Range.End) <= baseline.Propagation
	if f.Owner != earlier.Owner || !isAdjacent || f.Chronic || earlier.IsBackgroundOf(f) || earlier.closedBefore(f) || f.closedBefore(earlier) {
		return false
	}

	kind := f.Shares[0].Kind
	isNews := kind != harm.Missing && earlier.Size(kind, "") > 0 && (kind == harm.Failed || !earlier.Range.Overlaps(f.Range))

	// Requests that fail at once hold nothing that other operations need.
	mayHaveSpread := earlier.mayHaveSpreadTo(f) && (!earlier.onlyFailsFast() || BeganTogether(earlier, f))
	isElsewhere := !mayHaveSpread && kind != harm.Missing && !earlier.sharesOperation(f) && !f.drainsBacklogOf(earlier)

	return !isNews && !isElsewhere && !f.interruptsSlowdown(s, earlier)
}

// mayHaveSpreadTo reports whether another fault began early enough to follow from f without further evidence. In
// another namespace, it must have begun together with f.
func (f *Fault) mayHaveSpreadTo(later *Fault) bool {
	limit := baseline.Propagation
	if f.SharesNamespace(later) {
		limit = baseline.MaxSpread
	}
	return later.Range.Start.Sub(f.Range.Start) <= limit
}

// sharesDuring returns the shares of f whose harm had begun by the end of another fault. Later ones do not relate the two.
func (f *Fault) sharesDuring(other *Fault) (shares []Share) {
	for _, s := range f.Shares {
		if s.since.Sub(other.Range.End) <= baseline.Propagation {
			shares = append(shares, s)
		}
	}
	return shares
}

// SharesNamespace reports whether two faults may harm the operations of one namespace.
func (f *Fault) SharesNamespace(other *Fault) bool {
	others := other.sharesDuring(f)

	for _, own := range f.sharesDuring(other) {
		if slices.ContainsFunc(others, func(s Share) bool { return incident.MayShareNamespace(own.Entry.Entity, s.Entry.Entity) }) {
			return true
		}
	}
	return false
}

// closedBefore reports whether users had been told of the end of f when another fault was detected. Mild harm is
// detected long after its onset, and must not reopen f.
func (f *Fault) closedBefore(other *Fault) bool {
	var closed evidence.Time

	for _, s := range f.Shares {
		if s.Ongoing || s.closed == 0 {
			return false
		}

		closed = max(closed, s.closed)
	}

	return !slices.ContainsFunc(other.Shares, func(s Share) bool { return s.opened.Sub(closed) <= baseline.Propagation })
}

// interruptsSlowdown reports whether f has failures that an established slowdown does not explain: they are no
// timeouts, or began with an edit.
func (f *Fault) interruptsSlowdown(s *evidence.Snapshot, earlier *Fault) bool {
	if !f.hasOnly(harm.Failed) || !earlier.hasOnly(harm.Slow) || f.Range.Start.Sub(earlier.Range.Start) <= baseline.MaxSpread {
		return false
	}

	onset := evidence.Range{Start: f.Range.Start.Add(-baseline.WarmUp), End: f.Range.Start.Add(baseline.Propagation)}
	if f.failsFast() || isEdited(s, f.Owner, onset) {
		return true
	}

	// The first failures of an outage include the slow requests that were in progress.
	var failed, seconds float64
	for _, share := range f.Shares {
		failed += share.Harmed
		seconds += share.Entry.Sum(share.LargestCharge().FailedSeconds, share.Window.Fault)
	}
	return 2*seconds < failed*earlier.delay()
}

// drainsBacklogOf reports whether f is the wait of the messages that an earlier fault left unhandled.
func (f *Fault) drainsBacklogOf(earlier *Fault) bool {
	return earlier.Size(harm.Unfinished, "") > 0 && f.isMostly(func(c *evidence.Charge) bool { return c.Part == evidence.PartQueue })
}

// sharesOperation reports whether two faults harm one operation.
func (f *Fault) sharesOperation(other *Fault) bool {
	others := other.sharesDuring(f)

	for _, own := range f.sharesDuring(other) {
		if slices.ContainsFunc(others, func(s Share) bool { return s.Entry == own.Entry }) {
			return true
		}
	}

	return false
}

// Reaches reports whether another fault began during f or as f ended. The operations of f may have had no request in a
// short time between the two.
func (f *Fault) Reaches(later *Fault) bool {
	if later.Range.Start < f.Range.Start || f.closedBefore(later) {
		return false
	}

	pause := evidence.Range{Start: f.Range.End, End: later.Range.Start}
	if pause.Duration() <= baseline.Resolution {
		return true
	}

	hasRequests := func(s Share) bool { return s.Entry.Sum(s.Entry.Requests, pause) > 0 }

	return pause.Duration() <= baseline.MaxSpread && !slices.ContainsFunc(f.Shares, hasRequests)
}

// During returns the part of f whose shares overlap r, or f if there is none.
func (f *Fault) During(r evidence.Range) *Fault {
	part := &Fault{Owner: f.Owner, Chronic: f.Chronic}
	for _, s := range f.Shares {
		if !s.Window.Fault.Overlaps(r) {
			continue
		}
		if len(part.Shares) == 0 {
			part.Range = s.Window.Fault
		}

		part.Add(s)
	}
	if len(part.Shares) == 0 {
		return f
	}
	return part
}

// Add adds shares to f.
func (f *Fault) Add(shares ...Share) {
	for _, s := range shares {
		f.Shares = append(f.Shares, s)
		f.Range.Start = min(f.Range.Start, s.Window.Fault.Start)
		f.Range.End = max(f.Range.End, s.Window.Fault.End)
		f.Ongoing = f.Ongoing || s.Ongoing
	}

	f.sortShares()
}

// sortShares puts first the share that the fault is described by.
func (f *Fault) sortShares() {
	isCurrent := map[harm.Kind]bool{}
	for _, s := range f.Shares {
		if !f.Ongoing || s.Ongoing || f.Range.End.Sub(s.Window.Fault.End) <= maxRecovery {
			isCurrent[s.Kind] = true
		}
	}

	slices.SortStableFunc(f.Shares, func(a, b Share) int {
		switch {
		case isCurrent[a.Kind] == isCurrent[b.Kind]:
			return bySeverity(a, b)
		case isCurrent[a.Kind]:
			return -1
		}
		return 1
	})
}

func bySeverity(a, b Share) int {
	return cmp.Or(cmp.Compare(b.Grade, a.Grade), harm.WorstFirst(a.Harm, b.Harm))
}

// Harms returns one harm per entry and kind, which adds up the shares of all owners and periods of f.
func (f *Fault) Harms() []harm.Harm {
	var harms []harm.Harm
	for _, s := range f.Shares {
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

// Owners returns the sorted owners of the shares of f.
func (f *Fault) Owners() []string {
	var owners []string
	for _, s := range f.Shares {
		owners = append(owners, s.Owner)
	}

	slices.Sort(owners)
	return slices.Compact(owners)
}

// Size returns the total size of the shares of one kind that are charged to an owner, or to all
// owners if it is empty.
func (f *Fault) Size(kind harm.Kind, owner string) (size float64) {
	for _, s := range f.Shares {
		if s.Kind == kind && (owner == "" || s.Owner == owner) {
			size += s.Size()
		}
	}
	return size
}
