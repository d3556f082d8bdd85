package history

import (
	"slices"

	"github.com/triflow/triflow/pkg/spanseries"
)

const (
	// sendingTimeout is the minimum time after its last write until a service is considered stopped.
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
	if service := l[spanseries.Service]; service != "" {
		return service
	}
	return l[spanseries.Client]
}

// progress describes the latest data of a sender.
type progress struct {
	latest  int64 // event time
	updated int64 // wall-clock time of the last write
	// period is the export interval, or 0. It is the shortest interval of any series, because
	// sparse series are not part of every export.
	period int64
}

func (p progress) with(s *series) progress {
	p.latest, p.updated = max(p.latest, lastTime(s)), max(p.updated, s.GetUpdateTime())
	if period := s.GetUpdateInterval(); period > 0 && (p.period == 0 || period < p.period) {
		p.period = period
	}
	return p
}

// delayed reports whether a sender exports periodically, and either late or in long batches. This
// excludes a punctual instance that has just stopped, and the past instances of a recording.
func (p progress) delayed() bool {
	return p.period > 0 && p.updated-p.latest+p.period > incomplete
}

// ends returns the bounds of the times at which the sender's range may end, both inclusive.
func (p progress) ends(now int64) interval {
	current := roundUp(now, step)
	ends := interval{current, max(current, p.latest)}
	if now-p.updated <= max(sendingTimeout, p.period+incomplete) && now-p.latest <= maxLateness {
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
	progress    map[sender]progress
}

// presentEnd returns the current time, or the latest complete window of a steady, delayed sender.
func (al aligner) presentEnd(key sender, a activity) int64 {
	current, earliest := roundUp(al.now, step), al.progress[key].ends(al.now).start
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

func instanceOf(s *series) sender { return sender{senderOf(s), s.GetLabels()[spanseries.Instance]} }

// rangeOf returns the range of a sender, and whether it is an instance that lags its service.
func (al aligner) rangeOf(key sender, activities map[sender]activity) (in interval, lags bool) {
	service := sender{service: key.service}
	present := al.presentEnd(service, activities[service])
	if own := al.presentEnd(key, activities[key]); own < present && al.progress[key].delayed() {
		present, lags = own, true
	}

	end := al.end(activities[key], present)
	return interval{end - al.length, end}, lags
}

// trim removes the increments outside the range of their sender. Series without an instance use the
// range of their service, or are apportioned if one of its instances lags.
func (al aligner) trim(all []*series) {
	activities := activitiesOf(all)
	ranges, lagging := make(map[sender]interval), make(map[string]bool)
	for _, s := range all {
		key := instanceOf(s)
		if _, ok := ranges[key]; !ok {
			in, lags := al.rangeOf(key, activities)
			ranges[key], lagging[key.service] = in, lagging[key.service] || lags
		}
	}

	included := make(shares)
	for _, s := range all {
		if s.GetName() == spanseries.InstanceRequests && lagging[senderOf(s)] {
			included.add(s, ranges[instanceOf(s)])
		}
	}

	for _, s := range all {
		in := ranges[instanceOf(s)]
		if s.GetName() != spanseries.InstanceRequests && lagging[senderOf(s)] {
			included.apportion(s, in)
		} else {
			s.Increments = slices.DeleteFunc(s.Increments, func(inc *increment) bool { return !in.contains(inc.GetTime()) })
		}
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
