package history

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/spanseries"
)

const (
	// sendingTimeout is how long after its last write a sender is considered to have stopped. SDKs
	// export every 5 s, and Collectors may batch for longer.
	sendingTimeout = 4 * step
	// incomplete is the length of a sender's newest data that may have been exported only in part.
	incomplete = 2 * step
	// minAheadShare is the share of a sender's current requests that a range ending in the future
	// must have. Below it, the future timestamps are outliers rather than the sender's clock.
	minAheadShare = 0.75
)

// senderOf returns the ID of the service whose clock determines the windows of s.
func senderOf(s *series) string {
	l := s.GetLabels()
	if l[spanseries.ClientKind] != "" {
		return l[spanseries.Server]
	}
	return cmp.Or(l[spanseries.Service], l[spanseries.Client])
}

// progress describes the latest data of a service.
type progress struct {
	latest  int64 // event time
	updated int64 // wall-clock time of the last write
}

// ends returns the bounds of the times at which the service's range may end, both inclusive.
func (p progress) ends(now int64) interval {
	current := roundUp(now, step)
	ends := interval{current, max(current, p.latest)}
	if now-p.updated <= sendingTimeout && now-p.latest <= maxLateness {
		ends.start = min(current, p.latest) - incomplete
	}
	return ends
}

// activity counts a sender's requests and calls by time.
type activity map[int64]float64

func (a activity) sum(end, length int64) (count float64) {
	for t, n := range a {
		if (interval{end - length, end}).contains(t) {
			count += n
		}
	}
	return count
}

// latest returns the last time with activity in an interval, or false if there is none.
func (a activity) latest(in interval) (last int64, ok bool) {
	for t, n := range a {
		if n > 0 && in.contains(t) {
			last, ok = max(last, t), true
		}
	}
	return last, ok
}

// steady reports whether there is activity in each of the newest windows up to last.
func (a activity) steady(last int64) bool { return a[last-step] > 0 && a[last-incomplete] > 0 }

// complete returns the end, between earliest and last, that leaves out partly exported windows. It
// leaves a window out only if the older one that replaces it has more activity, so the requests of a
// sender that has just started are all counted.
func (a activity) complete(earliest, last, length int64) int64 {
	best := last
	for end := last - step; end >= max(earliest, last-incomplete) && a.steady(last); end -= step {
		if a.sum(end, length) > a.sum(best, length) {
			best = end
		}
	}
	return best
}

// aligner chooses the end of a relative range for each sender.
type aligner struct {
	now, length int64
	progress    map[string]progress // by service ID
}

// presentEnd returns the current time, or the latest complete window of a steady, delayed service.
func (al aligner) presentEnd(service string, a activity) int64 {
	current, earliest := roundUp(al.now, step), al.progress[service].ends(al.now).start
	if last, ok := a.latest(interval{earliest, current}); ok && a.steady(last) {
		return a.complete(earliest, last, al.length)
	}
	return current
}

// end returns the latest window of a sender whose clock is ahead, and present for any other.
func (al aligner) end(a activity, present int64) int64 {
	current := roundUp(al.now, step)
	if last, ok := a.latest(interval{current, current + maxSkew}); ok {
		if end := a.complete(current, last, al.length); a.sum(end, al.length) >= minAheadShare*a.sum(present, al.length) {
			return end
		}
	}
	return present
}

// sender is a service, or one of its instances.
type sender struct{ service, instance string }

// trim removes the increments outside the range of their sender. Series without an instance use the
// range of their service.
func (al aligner) trim(all []*series) {
	activities := activitiesOf(all)
	ends := make(map[sender]int64)
	for _, s := range all {
		key := sender{senderOf(s), s.GetLabels()[spanseries.Instance]}
		end, ok := ends[key]
		if !ok {
			end = al.end(activities[key], al.presentEnd(key.service, activities[sender{service: key.service}]))
			ends[key] = end
		}
		in := interval{end - al.length, end}
		s.Increments = slices.DeleteFunc(s.Increments, func(inc *increment) bool { return !in.contains(inc.GetTime()) })
	}
}

func activitiesOf(all []*series) map[sender]activity {
	activities := make(map[sender]activity)
	for _, s := range all {
		if s.GetName() != spanseries.InstanceRequests && s.GetName() != spanseries.EdgeClient {
			continue
		}
		service := senderOf(s)
		for _, key := range slices.Compact([]sender{{service, ""}, {service, s.GetLabels()[spanseries.Instance]}}) {
			if activities[key] == nil {
				activities[key] = make(activity)
			}
			for _, inc := range s.GetIncrements() {
				activities[key][inc.GetTime()] += inc.GetCount()
			}
		}
	}
	return activities
}
