// Package absence detects periodic metrics that stop arriving.
//
// It tracks each metric name of each entity, so attribute values may come and go. Metrics of an
// entity that stop together are one absence. An entity that is replaced by a new one is not absent.
//
// Times are event times in Unix nanoseconds. Fields are exported for encoding/gob. Nothing is safe
// for concurrent use.
package absence

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	// maxOverlap is how long before an entity stops its replacement may start.
	maxOverlap = int64(10 * time.Minute)
	// Missing metrics are considered removed after partialTTL if the service still sends others, and
	// after totalTTL if it does not.
	partialTTL, totalTTL = int64(time.Hour), int64(24 * time.Hour)
)

// Key identifies an entity within a service.
type Key struct{ Instance, Host, Cluster, Namespace, Pod, Container string }

// Entity is a sender of metrics.
type Entity struct {
	Key         Key
	Metrics     map[string]*Metric
	First, Last int64
	// Delay is the longest silence that late data has filled. Shorter ones are not reported while
	// they last, because the sender exports in batches.
	Delay         int64
	ReplacedAt    int64 // first point of the replacement, or 0
	IsReplacement bool

	checked   int64 // last watermark
	nextCheck int64 // no metric has a gap before this watermark
}

// Absence is an interval in which metrics of an entity were missing.
type Absence struct {
	Entity Key
	// Start is when the first missing point was due, and Detect is the end of the timeout. End is 0
	// while metrics are missing.
	Start, Detect, End int64
	Period             time.Duration
	Metrics            int    // number of missing metrics
	Example            string // name of the first
}

// Service tracks the entities of one service. The zero value is empty.
type Service struct {
	Entities []*Entity // in order of arrival
	byKey    map[Key]*Entity
}

// Acquire returns the tracker of a metric, which is kept until it is released.
func (s *Service) Acquire(key Key, name string) *Metric {
	if s.byKey == nil {
		s.byKey = map[Key]*Entity{}
		for _, e := range s.Entities {
			s.byKey[e.Key] = e
		}
	}

	e := s.byKey[key]
	if e == nil {
		e = &Entity{Key: key, Metrics: map[string]*Metric{}}
		s.Entities, s.byKey[key] = append(s.Entities, e), e
	}

	m := e.Metrics[name]
	if m == nil {
		m = &Metric{}
		e.Metrics[name] = m
	}

	m.entity = e
	m.references++
	return m
}

// Check returns the absences as of a watermark. It returns an ended absence once. An open absence that
// is no longer returned has been ended by late points. outageEnd
// returns the end of the last downtime of the
// receiver that overlaps [from, to], or 0. Timeouts restart after it. A timeout must also have passed on
// the wall clock, now, so that a sender that lags behind the watermark is not absent.
func (s *Service) Check(watermark, now int64, outageEnd func(from, to int64) int64) (all []Absence) {
	var latest int64
	for _, e := range s.Entities {
		latest = max(latest, e.Last)
	}

	for _, e := range s.Entities {
		e.checked = watermark
		if watermark < e.nextCheck {
			continue
		}

		for gaps := e.gaps(now); len(gaps) > 0; {
			n := 1
			for n < len(gaps) && gaps[n].From < gaps[0].deadline() {
				n++
			}

			a := s.merge(e, gaps[:n], max(gaps[0].From, outageEnd(gaps[0].From, gaps[0].deadline())), latest)
			endedBeforeDetection := a.End != 0 && a.End <= a.Detect
			if a.Detect <= watermark && !endedBeforeDetection {
				all = append(all, a)
			}

			gaps = gaps[n:]
		}
	}

	for _, e := range s.Entities {
		if len(e.Metrics) == 0 {
			delete(s.byKey, e.Key)
		}
	}

	s.Entities = slices.DeleteFunc(s.Entities, func(e *Entity) bool { return len(e.Metrics) == 0 })
	return all
}

type namedGap struct {
	Gap
	name string
}

// gaps opens the gaps that are due, removes unused metrics and returns all gaps, oldest first.
func (e *Entity) gaps(now int64) (all []namedGap) {
	e.nextCheck = math.MaxInt64
	for name, m := range e.Metrics {
		switch g, ok := m.next(); {
		case ok && g.deadline() <= e.checked && now-m.Received >= g.Timeout+e.Delay:
			m.Gaps = append(m.Gaps, g)
		case m.references == 0 && len(m.Gaps) == 0:
			delete(e.Metrics, name)
		case ok:
			e.nextCheck = min(e.nextCheck, g.deadline())
		}

		for _, g := range m.Gaps {
			all = append(all, namedGap{g, name})
			e.nextCheck = 0
		}
	}

	slices.SortFunc(all, compareGaps)
	return all
}

// compareGaps orders gaps by start and then by metric name.
func compareGaps(a, b namedGap) int {
	if c := cmp.Compare(a.From, b.From); c != 0 {
		return c
	}
	return cmp.Compare(a.name, b.name)
}

// merge returns the absence for gaps that began together, and removes them if it has ended. Its
// timeout starts at since. latest is the time of the last point of the service.
func (s *Service) merge(e *Entity, gaps []namedGap, since, latest int64) Absence {
	first := gaps[0]
	a := Absence{
		Entity: e.Key, Start: first.From + first.Period, Detect: since + first.Timeout,
		Period: time.Duration(first.Period), Metrics: len(gaps), Example: first.name,
	}

	removed := a.Detect + totalTTL
	if e.Last < a.Detect && s.findReplacement(e) {
		removed = e.ReplacedAt
	} else if latest > a.Detect {
		removed = a.Detect + max(partialTTL, first.Timeout)
	}

	for _, g := range gaps {
		end := g.To
		if end == 0 { // the gap is open
			end = removed
		}

		a.End = max(a.End, end)
	}
	if a.End > e.checked {
		a.End = 0
	}

	if a.End != 0 {
		for _, g := range gaps {
			m := e.Metrics[g.name]
			m.Gaps = slices.DeleteFunc(m.Gaps, func(other Gap) bool { return other == g.Gap })
			if g.To == 0 {
				m.Regularity = 0
			}
		}
	}
	return a
}

// findReplacement reports whether a new entity has replaced e, which is silent. Each entity replaces
// at most one other.
func (s *Service) findReplacement(e *Entity) bool {
	earliest := max(e.Last-maxOverlap, e.First+(e.Last-e.First)/2)
	if e.ReplacedAt >= earliest {
		return true
	}

	for _, other := range s.Entities {
		if !other.IsReplacement && other.First >= earliest && other.Last > e.Last {
			e.ReplacedAt, other.IsReplacement = other.First, true
			return true
		}
	}
	return false
}
