package detect

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/summary"
)

// Day is the time after which a lasting change of latency or traffic is taken as intended.
const Day = 24 * time.Hour

const windowsPerDay = float64(Day / eventtime.Step)

// service holds the healthy counts of a sender that belong to no operation.
type service struct {
	ID string
	// First and Last are its first and last window with any signal, and LastRequest the last one with a request.
	First, Last, LastRequest int64
	// LastHiddenFailure is the last window in which its calls failed unusually often without failing their requests.
	LastHiddenFailure int64
	// LastLostSpans is the last window in which it answered calls without sending any spans.
	LastLostSpans int64
	// SoleCallees caches window.soleCallees for the silence that began after the window SoleCalleesTime.
	SoleCallees     []string
	SoleCalleesTime int64
	// Clock counts its healthy windows, without the long gaps in all telemetry. Windows is discounted like other counts.
	Clock, Windows float64

	// Versions has the last window with a request of each version. Deployed is the first window of the latest new version.
	Versions map[string]int64
	Deployed int64

	Traffic  traffic
	Coverage coverage
	Replicas []*replica

	// Logs counts the windows with each warning or error, by its hash, and LogWindows the windows with any that was rare.
	Logs       map[uint64]float64
	LogWindows float64

	operations []*operation
}

// replica is a process of a service that handles requests.
type replica struct {
	Name        string
	First, Last int64
	Rhythm      rhythm
}

// serviceCounts holds what one window has of a service.
type serviceCounts struct {
	// served counts the requests for which a caller waits, and entries the part of them whose caller sends no spans.
	served, entries float64
	replicas        []keyedCount[string]
	// logs has the warnings and errors.
	logs []*summary.Sample
}

// rhythm describes in which healthy windows something is present. Its times are values of service.Clock.
type rhythm struct {
	// Present is the number of those windows, and Last the time of the latest.
	Present, Last float64
	// Gap is the time for which it was absent before it was first seen, until that is learned.
	Gap             float64
	LongestGap, Age float64
}

func (r *rhythm) learn(now float64, isPresent bool) {
	if !isPresent {
		return
	}

	gap := max(1, now-r.Last)
	if r.Present == 0 {
		gap = max(1, r.Gap)
	}

	r.Present++
	r.Last = now
	r.LongestGap = max(r.LongestGap, gap)
	r.Age += gap
}

func (r *rhythm) age(factor float64) {
	r.Present *= factor
	r.LongestGap *= factor
}

// isRegular reports whether the longest gap is known well enough to tell a longer one.
func (r *rhythm) isRegular() bool { return r.Present >= minGaps && r.Age >= minGaps*r.LongestGap }

// evidencePerWindow returns the evidence of one more window of absence. A gap exceeds the longest of n earlier ones with the
// probability 1/(n+1), and exceeds m times that with at most the mth power. This holds for timers and for random arrivals.
func (r *rhythm) evidencePerWindow() float64 {
	return min(math.Log(r.Present+1), Threshold/minGapFactor) / max(1, r.LongestGap)
}

func (w *window) serviceCounts(s *service) *serviceCounts {
	if w.services[s] == nil {
		w.services[s] = &serviceCounts{}
	}

	return w.services[s]
}

func (c *serviceCounts) addRequests(s *summary.Sample) {
	if s.Flags&summary.Background != 0 {
		return
	}

	c.served += s.Count
	c.replicas = addCount(c.replicas, s.Replica, s.Count)

	if s.Flags&summary.Entry != 0 {
		c.entries += s.Count
	}
}

// noteVersion records a request of a version.
func (s *service) noteVersion(version string, now int64) {
	allocate(&s.Versions)

	_, isKnown := s.Versions[version]
	if !isKnown && len(s.Versions) > 0 {
		s.Deployed = now
	}

	if isKnown || len(s.Versions) < maxKinds {
		s.Versions[version] = now
	}
}

// followsDeploy reports whether a new version of a service has just begun to run.
func (w *window) followsDeploy(service string) bool {
	s := w.profile.byService[service]
	return s != nil && s.Deployed != 0 && elapsed(s.Deployed, w.End) <= startTime
}

// countSenders records who has been heard. The rows must have been counted.
func (w *window) countSenders() {
	p := w.profile

	for _, sender := range w.Senders {
		if _, isKnown := p.Senders[sender]; isKnown || len(p.Senders) < maxSenders {
			p.Senders[sender] = w.End
		}

		if s := p.service(sender.Service.ID(), w.End); s != nil {
			s.Last = w.End
		}
	}

	for s, c := range w.services {
		if c.served > 0 {
			s.LastRequest = w.End
		}

		for _, served := range c.replicas {
			if r := s.replica(served.key, w.End); r != nil && served.count > 0 {
				r.Last = w.End
			}
		}
	}
}

// replica returns a replica, which it adds if necessary. It returns nil beyond the limit.
func (s *service) replica(name string, now int64) *replica {
	if i := slices.IndexFunc(s.Replicas, func(r *replica) bool { return r.Name == name }); i >= 0 {
		return s.Replicas[i]
	}
	if len(s.Replicas) >= maxKinds {
		return nil
	}

	r := &replica{Name: name, First: now}
	s.Replicas = append(s.Replicas, r)

	return r
}

// learn adds a healthy window.
func (s *service) learn(w *window, learning Learning) {
	windows := min(w.gap, float64(maxLearnedGap/eventtime.Step))
	s.Clock += windows
	s.Windows += windows

	c := cmp.Or(w.services[s], &serviceCounts{})
	if c.entries > 0 || len(s.Traffic.Hours) > 0 {
		s.Traffic.add(w.End, windows, max(0, c.entries))
	}

	for _, r := range s.Replicas {
		r.Rhythm.learn(s.Clock, countOf(c.replicas, r.Name) > 0)
	}

	s.learnLogs(c.logs, learning)
}

func (s *service) age(now int64, factor float64) {
	s.Windows *= factor
	s.LogWindows *= factor
	scale(s.Logs, factor)

	// The return of a version that was replaced an hour ago is a deploy.
	var latest int64
	for _, last := range s.Versions {
		latest = max(latest, last)
	}

	maps.DeleteFunc(s.Versions, func(_ string, last int64) bool { return elapsed(last, latest) > time.Hour })

	s.Replicas = slices.DeleteFunc(s.Replicas, func(r *replica) bool { return now-r.Last > time.Hour.Milliseconds() })
	for _, r := range s.Replicas {
		r.Rhythm.age(factor)
	}
}

// testServices runs the tests that need no request: those of absence and of logs.
func (w *window) testServices(watched []Subject) {
	isWatched := map[Subject]bool{}
	for _, s := range watched {
		isWatched[s] = true
	}

	report := func(o *Observation) {
		if o != nil && (o.IsBad || isWatched[o.Subject]) {
			w.observe(o)
		}
	}

	for _, s := range w.profile.Services {
		c := cmp.Or(w.services[s], &serviceCounts{})

		report(w.testLogs(s, c, ""))
		report(w.testLogs(s, c, Minor))
		report(w.testTraffic(s, c))

		for _, r := range s.Replicas {
			report(w.testReplica(s, r, c))
		}

		for _, op := range s.operations {
			// An operation is missed for as long as the profile has it, however old its rhythm has become.
			isMissed := w.End-op.Last > time.Hour.Milliseconds() && isWatched[op.silence()]

			if isMissed || op.isExpected(w.End) {
				for _, o := range w.testSilence(op) {
					report(o)
				}
			}
		}
	}
}

func nameOf(id string) string { return entity.ServiceName(id) }

func statementOfCalls(request, call Operation, perRequest, usual float64) string {
	calls := "calls"

	switch {
	case call.Peer.ID != "" && call.Name != "":
		calls += fmt.Sprintf(" of %s to %s", call.Name, nameOf(call.Peer.ID))
	case call.Peer.ID != "":
		calls += " to " + nameOf(call.Peer.ID)
	case call != Operation{}:
		calls += " of " + cmp.Or(call.Name, call.Peer.Address)
	}

	return fmt.Sprintf("Requests to %s (%s) make %.3g %s each, instead of %.3g.", nameOf(request.Service), request.Name, perRequest, calls, usual)
}
