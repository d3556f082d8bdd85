// Package owner answers the second question of a diagnosis: where does the harm arise?
//
// It divides each harm among the owners that the request ledger charges for it. The shares of one owner
// form a fault. Faults are joined only where one of them explains the other, so an unrelated fault changes
// neither the owner nor the size of another. All functions are deterministic and safe for concurrent use.
package owner

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

const (
	// minShare is the part of a harm below which an owner is ignored, unless its own charges stand out.
	minShare = 0.1
	// corroboration is the weight of a second harm, which is not independent of the first.
	corroboration = 0.5
)

// Share is the part of a harm that one owner is charged for.
type Share struct {
	harm.Harm
	Owner string
	// Charges has the charges of the entry to Owner.
	Charges []*evidence.Charge
	// whole is the harm that the share is a part of.
	whole *harm.Harm
}

// Fault is the harm that arises in one place during one period.
type Fault struct {
	// Owner is empty if several owners rose together and none of them explains the others.
	Owner string
	// Shares is not empty, and sorted by descending severity. In an ongoing fault, the kinds of harm that
	// have ended come last. It includes the shares of other owners that follow from the fault.
	Shares  []Share
	Range   evidence.Range
	Ongoing bool
	// FaultyDependency is an owner that Owner depends on and that had a fault when this one began, if any.
	FaultyDependency string
	// Stalled is the number of services whose own work became much slower together, if that joined the fault.
	Stalled int

	// longestPause is the longest time after which the harm has returned, or 0.
	longestPause time.Duration
}

// Find returns the faults in the ledger of a snapshot, sorted by start. dismissed has the times at which
// users resolved an incident. A recurrence after one of them is a new fault.
func Find(s *evidence.Snapshot, f *harm.Finder, dismissed []evidence.Time) []Fault {
	byOwner := map[string][]Share{}
	for _, h := range f.Find() {
		for _, share := range divide(f, h) {
			byOwner[share.Owner] = append(byOwner[share.Owner], share)
		}
	}

	var faults []Fault
	for _, id := range slices.Sorted(maps.Keys(byOwner)) {
		faults = append(faults, faultsOf(id, byOwner[id])...)
	}

	// A change just before the harm returns may be a new cause. An earlier one was an attempt to end it.
	interrupts := func(owner string, pause evidence.Range) bool {
		onset := evidence.Range{Start: max(pause.Start, pause.End.Add(-baseline.Propagation)), End: pause.End.Add(baseline.Propagation)}
		sinceLast := evidence.Range{Start: pause.Start.Add(-baseline.Recurrence), End: pause.End}
		return isEdited(s, owner, onset) || slices.ContainsFunc(dismissed, sinceLast.Contains)
	}

	var significant []Fault
	for _, fault := range join(s, faults) {
		threshold := f.Threshold()
		if fault.failsSinceEdit(s) {
			threshold = baseline.EditThreshold
		}

		if fault.significance() >= threshold {
			significant = appendOrContinue(significant, fault, interrupts)
		}
	}

	for i := range significant {
		fault := &significant[i]
		fault.sortShares()

		// An edit since the last return may be the fix.
		sinceLast := evidence.Range{Start: fault.Range.End.Add(-time.Minute), End: s.Range.End}
		if baseline.MayRecur(fault.longestPause, s.Range.End.Sub(fault.Range.End)) && !isEdited(s, fault.Owner, sinceLast) {
			fault.Ongoing = true
		}
	}
	return significant
}

// appendOrContinue adds a fault to the earlier ones, or to the one that it is a recurrence of.
func appendOrContinue(earlier []Fault, f Fault, interrupts func(owner string, pause evidence.Range) bool) []Fault {
	for i := range earlier {
		e := &earlier[i]
		pause := evidence.Range{Start: e.Range.End, End: f.Range.Start}
		if e.Owner == f.Owner && pause.Duration() <= baseline.Recurrence && e.resembles(&f) && !interrupts(f.Owner, pause) {
			e.add(f.Shares...)
			e.longestPause = max(e.longestPause, pause.Duration())
			return earlier
		}
	}
	return append(earlier, f)
}

// resembles reports whether the worst harms of two faults have the same kind and arise in the same part.
func (f *Fault) resembles(other *Fault) bool {
	a, b := slices.MinFunc(f.Shares, bySeverity), slices.MinFunc(other.Shares, bySeverity)
	return a.Kind == b.Kind && a.LargestCharge().Part == b.LargestCharge().Part
}

// LargestCharge returns the charge with the largest part of s. For missing requests, it has only an owner.
func (s Share) LargestCharge() *evidence.Charge {
	if len(s.Charges) == 0 {
		return &evidence.Charge{Owner: s.Owner}
	}
	return slices.MaxFunc(s.Charges, func(a, b *evidence.Charge) int { return cmp.Compare(s.Excess(a), s.Excess(b)) })
}

// failsSinceEdit reports whether f consists of failures that began with an edit of its owner. Delays do not
// count, because a new process is slow at first.
func (f *Fault) failsSinceEdit(s *evidence.Snapshot) bool {
	onset := evidence.Range{Start: f.Range.Start.Add(-baseline.WarmUp), End: f.Range.Start.Add(baseline.Resolution)}
	return f.hasOnly(harm.Failed, harm.Degraded) && isEdited(s, f.Owner, onset)
}

// isEdited reports whether the code or the configuration of an entity was changed in r.
func isEdited(s *evidence.Snapshot, id string, r evidence.Range) bool {
	for _, c := range s.Changes {
		isEdit := c.Kind == evidence.Deploy || c.Kind == evidence.Config || c.Kind == evidence.Flag
		if isEdit && c.Entity == id && r.Contains(c.Time) {
			return true
		}
	}
	return false
}

// divide returns the shares of h that matter.
func divide(f *harm.Finder, h harm.Harm) []Share {
	if h.Kind == harm.Missing {
		return []Share{{Harm: h, Owner: cmp.Or(h.Stopped, h.Entry.Entity), whole: &h}}
	}

	if len(h.Via) > 0 {
		return []Share{{Harm: h, Owner: h.Via[0].Owner, Charges: h.Via, whole: &h}}
	}

	var shares []Share
	for _, charges := range harm.ByOwner(h.Entry) {
		for _, part := range f.Part(h, charges) {
			standsOut := part.Significance > 0 && part.Size() > 0
			if standsOut || part.Size() >= minShare*h.Size() {
				shares = append(shares, Share{Harm: part, Owner: charges[0].Owner, Charges: charges, whole: &h})
			}
		}
	}
	return shares
}

// faultsOf joins the shares of an owner that overlap or follow each other closely.
func faultsOf(owner string, shares []Share) []Fault {
	slices.SortStableFunc(shares, func(a, b Share) int { return cmp.Compare(a.Window.Fault.Start, b.Window.Fault.Start) })

	var faults []Fault
	for _, s := range shares {
		last := len(faults) - 1
		if last < 0 || s.Window.Fault.Start.Sub(faults[last].Range.End) > baseline.Propagation {
			faults = append(faults, Fault{Owner: owner, Range: s.Window.Fault})
			last++
		}

		faults[last].add(s)
	}
	return faults
}

// Absorb adds the shares of another fault, which follows from f, if the two began together. It reports
// whether they did.
func (f *Fault) Absorb(effect *Fault) bool {
	if !beganTogether(f, effect) {
		return false
	}

	f.add(effect.Shares...)
	f.sortShares()
	return true
}

// Extend adds the shares of another fault if that began during f or as f ended. It reports whether it did.
func (f *Fault) Extend(later *Fault) bool {
	if later.Range.Start < f.Range.Start || later.Range.Start.Sub(f.Range.End) > baseline.Resolution {
		return false
	}

	f.add(later.Shares...)
	f.sortShares()
	return true
}

// During returns the part of f whose shares overlap r, or f if there is none.
func (f *Fault) During(r evidence.Range) Fault {
	part := Fault{Owner: f.Owner, FaultyDependency: f.FaultyDependency, Stalled: f.Stalled}
	for _, s := range f.Shares {
		if !s.Window.Fault.Overlaps(r) {
			continue
		}
		if len(part.Shares) == 0 {
			part.Range = s.Window.Fault
		}

		part.add(s)
	}
	if len(part.Shares) == 0 {
		return *f
	}
	return part
}

func (f *Fault) add(shares ...Share) {
	for _, s := range shares {
		f.Shares = append(f.Shares, s)
		f.Range.Start = min(f.Range.Start, s.Window.Fault.Start)
		f.Range.End = max(f.Range.End, s.Window.Fault.End)
		f.Ongoing = f.Ongoing || s.Ongoing
	}
}

// significance combines the two most significant harms of f. A share counts with its whole harm if f has
// most of that harm, although no single owner stands out.
func (f *Fault) significance() float64 {
	type harmKey struct {
		entry *evidence.Entry
		kind  harm.Kind
	}

	sizes := map[*harm.Harm]float64{}
	for _, s := range f.Shares {
		sizes[s.whole] += s.Size()
	}

	byHarm := map[harmKey]float64{}
	for _, s := range f.Shares {
		key := harmKey{s.Entry, s.Kind}
		significance := s.Significance

		if hasMost := sizes[s.whole] >= s.whole.Size()/2; f.Owner == "" && hasMost {
			significance = s.whole.Significance
		}

		byHarm[key] = max(byHarm[key], significance)
	}

	all := slices.Sorted(maps.Values(byHarm))
	if len(all) == 1 {
		return all[0]
	}
	return all[len(all)-1] + corroboration*all[len(all)-2]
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

func bySeverity(a, b Share) int { return harm.WorstFirst(a.Harm, b.Harm) }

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
		h.SkipsWork = h.SkipsWork || s.SkipsWork
		h.Ongoing = h.Ongoing || s.Ongoing

		if len(s.Via) == 0 {
			h.Via = nil
		}
		if isSameTime {
			h.Requests = max(h.Requests, s.Requests)
		} else {
			h.Requests += s.Requests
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
