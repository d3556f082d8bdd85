package watermark

import (
	"cmp"
	"slices"
	"time"
)

// maxStall is how long a silent replica of an active service is expected to catch up.
const maxStall = int64(6 * time.Minute)

// Marks holds the watermarks of one signal of a service.
type Marks struct {
	// Lead is the time up to which the most punctual replica has delivered its data.
	Lead int64
	// Complete is the time up to which all replicas that are not silent have. It is at most Lead.
	Complete int64
	// Slowest is the position of the slowest replica that is not silent. Unlike Complete, it advances
	// between the exports of a replica. It is at most Lead.
	Slowest int64
	// Unaligned holds the intervals around recent changes of replicas in which clock offsets distort
	// the sum of their rates.
	Unaligned Intervals

	active  int
	stalled []int64 // latest event time of each silent replica
}

// Delivered returns the fraction of replicas whose data up to the given time is stored or
// still arriving.
func (m Marks) Delivered(at int64) float64 {
	missing := 0
	for _, latest := range m.stalled {
		if latest < at {
			missing++
		}
	}
	return 1 - float64(missing)/float64(max(1, m.active+len(m.stalled)))
}

// service holds the senders of one signal.
type service struct {
	senders    []*sender // oldest first; never empty
	byInstance map[string]*sender
}

// typicalReplicas is the number of replicas for which marks allocates no memory.
const typicalReplicas = 8

// replica is a sender as of a frontier.
type replica struct {
	Report
	at       int64 // position
	silent   bool
	realTime bool
}

func (s *service) appendReplicas(all []replica, frontier int64) []replica {
	for _, sender := range s.senders {
		if r, ok := sender.asOf(frontier); ok {
			all = append(all, replica{r, r.position(frontier), frontier-r.Received > sender.silenceTimeout(), sender.realTime()})
		}
	}
	return all
}

// marks returns the watermarks as of a frontier. tenant is the watermark of the service's tenant.
func (s *service) marks(frontier, tenant int64) Marks {
	all := s.appendReplicas(make([]replica, 0, typicalReplicas), frontier)
	if len(all) == 0 {
		return Marks{}
	}

	current := prefer(all, func(r replica) bool { return !r.silent })
	current = prefer(current, func(r replica) bool { return !r.Tentative })
	first := slices.MaxFunc(current, func(a, b replica) int { return cmp.Compare(a.at, b.at) })
	slowest := first.at
	complete := first.at
	for _, r := range current {
		if min(first.at, frontier-Grace)-r.at <= maxLateness {
			slowest = min(slowest, r.at)
			complete = min(complete, r.at, r.Latest)
		}
	}

	// The watermark passes the wall clock only if all replicas are steadily ahead.
	m := Marks{Lead: min(first.at, max(slowest, frontier-Grace)), Complete: complete, active: len(current)}
	if first.Tentative || !first.realTime {
		m.Lead = min(m.Lead, frontier-Grace)
	}
	if !first.Tentative {
		m.Unaligned = s.unaligned(frontier)
	}
	if !anyLive(current, frontier) {
		m.Lead = max(m.Lead, tenant) // the service has stopped within a recording
	}
	if first.silent {
		return Marks{Lead: m.Lead, Complete: m.Lead, Slowest: m.Lead}
	}

	m.Complete = min(m.Complete, m.Lead)
	m.Slowest = min(slowest, m.Lead)
	for _, r := range all {
		if r.silent && m.Complete-r.Latest <= maxStall {
			m.stalled = append(m.stalled, r.Latest)
		}
	}
	return m
}

// anyLive reports whether a replica sends in real time or has reported within minSilence.
func anyLive(replicas []replica, frontier int64) bool {
	for _, r := range replicas {
		if r.realTime || frontier-r.Received <= minSilence {
			return true
		}
	}
	return false
}

// prefer returns the replicas that satisfy ok, or all of them if none does. It reorders all.
func prefer(all []replica, ok func(replica) bool) []replica {
	n := 0
	for i, r := range all {
		if ok(r) {
			all[n], all[i] = r, all[n]
			n++
		}
	}
	if n == 0 {
		return all
	}
	return all[:n]
}

// newest returns the sender that reported last.
func (s *service) newest() *sender {
	newest := s.senders[0]
	for _, sender := range s.senders[1:] {
		if sender.last.Received > newest.last.Received {
			newest = sender
		}
	}
	return newest
}

// removeIdle removes the senders whose last report precedes a receive time, except for the newest.
func (s *service) removeIdle(before int64) {
	newest := s.newest()
	s.senders = slices.DeleteFunc(s.senders, func(sender *sender) bool {
		isIdle := sender != newest && sender.last.Received < before
		if isIdle {
			delete(s.byInstance, sender.instance)
		}
		return isIdle
	})
}
