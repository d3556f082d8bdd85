package silence

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/series"
)

// IsLost reports whether the spans of an entity are missing throughout r although it works. Their absence is then no
// evidence of unfinished work.
//
// That is so if metrics show that it handles its messages, or if the telemetry of its hosts is lost: each runs another
// service whose spans stopped at the same time, and whose callers still get answers. Failed calls to the entity, or
// failed scrapes of it, show that it is down nevertheless. prepared is the result of series.Prepare for s.
func IsLost(s *evidence.Snapshot, prepared []series.Prepared, entity string, r evidence.Range) bool {
	return spanLoss{snapshot: s, prepared: prepared, senders: baseline.NewSenders(s)}.covers(entity, r)
}

// spanLoss implements IsLost.
type spanLoss struct {
	snapshot *evidence.Snapshot
	prepared []series.Prepared
	senders  *baseline.Senders
}

func (l spanLoss) covers(id string, r evidence.Range) bool {
	own, ok := l.spanGap(id, r)
	if !ok {
		return false
	}

	if l.senders.FailsScrapes(id, own) || demandOf(l.snapshot, l.prepared, id, own) == failedDemand {
		return false
	}

	if l.keepsConsuming(id, own) {
		return true
	}

	hosts := l.hostsOf(id, own.Start)
	for _, host := range hosts {
		if !l.hasWorkingNeighbor(id, host, own) {
			return false
		}
	}
	return len(hosts) > 0
}

// spanGap returns the period without spans of an entity that covers r, up to the end of r. Each end may be off by
// the usual distance of those spans, and by a window for the work that was in progress.
func (l spanLoss) spanGap(id string, r evidence.Range) (evidence.Range, bool) {
	activity := l.senders.Activity(baseline.Sender{Entity: id}, evidence.Spans)
	tolerance := activity.Step + baseline.Resolution

	g := activity.Longest(r, r.Start.Sub(0))
	covers := g.Start.Sub(r.Start) <= tolerance && min(r.End, activity.End).Sub(g.End) <= tolerance
	return g, g.Duration() > tolerance && covers
}

// hostsOf returns the hosts of the instances of an entity that were running until t. An unknown host is "".
func (l spanLoss) hostsOf(id string, t evidence.Time) (hosts []string) {
	for _, e := range l.snapshot.Entities {
		if e.ID != id {
			continue
		}

		for _, i := range e.Instances {
			if i.Seen.Start <= t && t.Sub(i.Seen.End) <= maxLead {
				hosts = append(hosts, i.Host)
			}
		}
	}
	return hosts
}

// hasWorkingNeighbor reports whether another service on a host shares the silence of an entity, but answers calls.
// All instances of that service must be silent, because those on other hosts would also answer if the host failed.
func (l spanLoss) hasWorkingNeighbor(id, host string, silent evidence.Range) bool {
	if host == "" {
		return false
	}

	for _, e := range l.snapshot.Entities {
		if e.ID == id || !slices.Contains(l.hostsOf(e.ID, silent.Start), host) {
			continue
		}

		g, isSilent := l.spanGap(e.ID, silent)
		if !isSilent || !l.stoppedTogether(id, silent.Start, e.ID, g.Start) {
			continue
		}

		if demandOf(l.snapshot, l.prepared, e.ID, g) == metDemand {
			return true
		}
	}
	return false
}

// stoppedTogether reports whether the earlier of the last spans of two entities was not due again before the later.
func (l spanLoss) stoppedTogether(a string, lastOfA evidence.Time, b string, lastOfB evidence.Time) bool {
	earlier := a
	if lastOfB < lastOfA {
		earlier = b
	}
	return lastOfA.Sub(lastOfB).Abs() <= l.senders.Activity(baseline.Sender{Entity: earlier}, evidence.Spans).Step
}
