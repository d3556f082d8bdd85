package incident

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
)

// These numbers are guesses.
const (
	// pauseTime is the time without harm from which a firing alert may be about to resolve.
	pauseTime = 15 * time.Second
	// minTrafficShare is the part of the usual requests that must continue after the harm.
	minTrafficShare = 0.1
	// Harm is worse if it exceeds its earlier peak by worseFactor, in at least minWorseRequests. A share must also exceed it
	// by worseMargin.
	worseFactor      = 1.5
	worseMargin      = 0.05
	minWorseRequests = 8
	// recentTime is the time that the current value of a harm covers.
	recentTime = 30 * time.Second
)

// RecoveryState says whether some harm has ended. The states are in the order of their precedence.
type RecoveryState uint8

// The states of a recovery.
const (
	Recovered RecoveryState = iota
	// Unstable harm has paused, but its alert has not resolved or has not stayed so for long enough.
	Unstable
	// NoTraffic means that too few requests show whether the harm has ended.
	NoTraffic
	NotRecovered
)

// RecoveryCheck asks whether a fix has worked. It has if the harm of the alerts has ended, traffic continues, and no new alert fires.
// Times are event times in Unix milliseconds.
type RecoveryCheck struct {
	// Group is not empty. Others has the alerts of the other incidents.
	Group, Others Group
	// Updated is the time of the counts of Group, and Now the end of the latest judged window.
	Updated, Now int64
	// Since is the time of the fix, or 0.
	Since     int64
	StableFor time.Duration
}

// Recovery is the result of a RecoveryCheck.
type Recovery struct {
	State RecoveryState
	// Signals has one element for each harm, by descending State. It is not empty.
	Signals []Signal
	// IsImproved is true if the harm continues, but has lost at least half of its size since the fix.
	IsImproved bool
}

// Signal is the recovery of one harm.
type Signal struct {
	*Harm
	State RecoveryState
	// During is the value before the fix, and Current the latest one, as in detect.Tally.Value. Current requires HasCurrent.
	During, Current float64
	HasCurrent      bool
	// IsNew is true if the harm began after the fix. IsWorse is true if it clearly exceeds all such harm before the fix.
	IsNew, IsWorse bool
}

// Run returns the result of the check.
func (c RecoveryCheck) Run() (r Recovery) {
	c.Group = c.Group.addressed()

	harms := c.Group.Harms()
	slices.SortStableFunc(harms, func(a, b *Harm) int { return compareHarms(b, a) })

	for _, h := range harms {
		r.Signals = append(r.Signals, c.signal(h, harms))
	}

	for _, h := range c.newAlerts().Harms() {
		s := c.signal(h, harms)
		s.State = NotRecovered

		r.Signals = append(r.Signals, s)
	}

	worst := r.Signals[0]
	hasHalved := worst.HasCurrent && worst.Current-worst.Usual() <= (worst.During-worst.Usual())/2
	hasNewHarm := slices.ContainsFunc(r.Signals, func(s Signal) bool { return s.State == NotRecovered && (s.IsNew || s.IsWorse) })

	slices.SortStableFunc(r.Signals, func(a, b Signal) int { return int(b.State) - int(a.State) })

	r.State = r.Signals[0].State
	r.IsImproved = r.State == NotRecovered && c.Since != 0 && worst.CountsRequests() && hasHalved && !hasNewHarm

	return r
}

// addressed returns the deciding alerts that a fix must end. An error log of another service may only have begun at the same time.
// The error log of a caller also has its ordinary failures, so its requests decide.
func (g Group) addressed() Group {
	isLog := func(a *alert.Alert) bool { return a.Kind == detect.NewErrorLog }

	others := slices.DeleteFunc(slices.Clone(g.Deciding()), isLog)
	if len(others) == 0 {
		return g.Deciding()
	}

	return slices.DeleteFunc(slices.Clone(g.Deciding()), func(a *alert.Alert) bool {
		return isLog(a) && (!others.hasParty(a.ServiceID) || others.isOnlyCaller(a.ServiceID))
	})
}

// isOnlyCaller reports whether an alert counts the requests of a service, and none has that service as its owner.
func (g Group) isOnlyCaller(id string) bool {
	isCounted := slices.ContainsFunc(g, func(a *alert.Alert) bool { return a.ServiceID == id && countsRequests(a) })
	isOwner := slices.ContainsFunc(g, func(a *alert.Alert) bool { return a.OwnerID == id })

	return isCounted && !isOwner
}

func (g Group) hasParty(id string) bool {
	return slices.ContainsFunc(g, func(a *alert.Alert) bool { return slices.Contains(a.Parties(), id) })
}

// newAlerts returns the alerts of other incidents that page for harm to the same entities, which began after the fix.
func (c RecoveryCheck) newAlerts() (found Group) {
	// Without a fix, only the return of the harm counts.
	_, since := c.Group.Range()
	if c.Since != 0 {
		since = c.Since
	}

	for _, a := range c.Others {
		// A shared caller may wait for another fault, but the calls of a repaired service show what the fix has done.
		isCallOfOwner := slices.ContainsFunc(c.Group, func(own *alert.Alert) bool { return a.ClientID != "" && own.OwnerID == a.ClientID })
		isRelated := isCallOfOwner || c.Group.hasParty(a.OwnerID) || a.IsSymptom() && c.Group.hasParty(a.ServiceID)

		if a.Pages() && a.IsFiring() && a.Start >= since && isRelated {
			found = append(found, a)
		}
	}

	return found
}

// signal measures a harm. own has the harms of the incident.
func (c RecoveryCheck) signal(h *Harm, own []*Harm) Signal {
	s := Signal{Harm: h, State: c.stateOf(h), IsNew: c.Since != 0 && h.Start >= c.Since}

	end := h.Last
	if c.Since > h.Start {
		end = min(end, c.Since)
	}

	during := h.between(h.Start, end)
	s.During, _ = during.Value(h.Kind)

	from := max(c.Since, c.Updated-recentTime.Milliseconds())
	if h.Resolved != 0 {
		from = h.Last
	}

	recent := h.between(from, c.Now)
	s.Current, s.HasCurrent = recent.Value(h.Kind)

	if c.Since != 0 && h.Resolved == 0 && h.CountsRequests() && recent.Harmed >= minWorseRequests {
		s.IsWorse = s.exceeds(c.peakBefore(h, own))
	}

	return s
}

// exceeds reports whether the current value is clearly above a peak. A slowdown is no worse than earlier harm of another kind.
func (s Signal) exceeds(peak float64) bool {
	if s.Kind == detect.Slow {
		return peak > 0 && s.Current > worseFactor*peak
	}

	return s.Current > worseFactor*peak+worseMargin
}

// peakBefore returns the highest value that any harm in the unit of h has had before the fix.
func (c RecoveryCheck) peakBefore(h *Harm, own []*Harm) (peak float64) {
	for _, earlier := range own {
		// Nothing is worse than an outage.
		if isOutage := earlier.Kind == detect.Silence && earlier.Start < c.Since; isOutage && h.Kind != detect.Slow {
			return 1
		}
		if earlier.Unit() != h.Unit() || !earlier.CountsRequests() {
			continue
		}

		for _, p := range earlier.Main.Points {
			if value, _ := p.Value(earlier.Kind); earlier.Start < p.Time && p.Time <= c.Since {
				peak = max(peak, value)
			}
		}
	}

	return peak
}

func (c RecoveryCheck) stateOf(h *Harm) RecoveryState {
	isAdopted := slices.ContainsFunc(h.Alerts, func(a *alert.Alert) bool { return a.Adopted })
	isCurrent := h.Last > c.Since && c.Updated-h.Last < h.longestPause().Milliseconds()

	// A fix explains why a burst has ended, so it does not wait for an alert that is only held.
	hasEnded := h.Resolved != 0 || c.Since != 0 && h.isHeld()

	switch {
	case isAdopted, h.Resolved == 0 && isCurrent:
		return NotRecovered
	case !h.hasTraffic(c.Updated):
		return NoTraffic
	case !hasEnded, c.Now-max(h.Last, c.Since) < c.StableFor.Milliseconds():
		return Unstable
	}

	return Recovered
}

// isHeld reports whether all deciding alerts that still fire are only held.
func (h *Harm) isHeld() bool {
	return !slices.ContainsFunc(h.Alerts.Deciding(), func(a *alert.Alert) bool { return a.IsFiring() && !a.IsHeld })
}

// longestPause returns the time without harm that is ordinary while the harm continues.
func (h *Harm) longestPause() time.Duration {
	const meanPauses = 3

	if !h.CountsRequests() {
		return pauseTime
	}

	return max(pauseTime, time.Duration(meanPauses*float64(h.Main.Duration())/max(1, h.Main.Total.Harmed)))
}

// hasTraffic reports whether the requests have continued after the harm. Harm also ends when they stop.
func (h *Harm) hasTraffic(now int64) bool {
	if !h.CountsRequests() || len(h.Main.Points) == 0 {
		return true
	}

	end := now
	if h.Main.Resolved != 0 {
		end = h.Main.Resolved
	}

	// Retries raise the rate of the requests during a fault.
	rate := min(h.Main.Total.UsualRequests, h.Main.Total.Requests) / float64(max(1, h.Main.Last-h.Main.Start))
	after := h.between(h.Main.Last, end)

	return after.Requests > 0 && after.Requests >= minTrafficShare*rate*float64(end-h.Main.Last)
}

// between adds up the points of the range (from, to].
func (h *Harm) between(from, to int64) (total detect.Tally) {
	for _, p := range h.Main.Points {
		if from < p.Time && p.Time <= to {
			total.Add(p.Tally, 1)
		}
	}

	return total
}

// EndedOutside returns the end of the harm of a group, and whether that is outside the time in which a fix can have ended it.
func (g Group) EndedOutside(start, end int64) (last int64, isOutside bool) {
	_, last = g.addressed().Range()
	pause := g.Impact().Worst.longestPause()

	return last, last < start-pause.Milliseconds() || last > end
}
