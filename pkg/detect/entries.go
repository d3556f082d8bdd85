package detect

import (
	"cmp"
	"math"
	"strings"

	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/summary"
)

func (w *window) countEntry(s *summary.Sample) {
	op := w.profile.operation(Operation{Class: Entry, Service: s.Service, Name: s.Name, Detail: s.Detail}, w.End)
	if op != nil {
		w.countCharge(op, s)
	}
}

// countCharge adds a row of the measure summary.Charged to an entry.
func (w *window) countCharge(op *operation, s *summary.Sample) {
	owner := cmp.Or(s.Charge.Owner, s.Service)

	// Without the spans of its backend, a failure has another name and another owner. It is not new if its path has always failed.
	if s.Outcome == summary.Failed {
		if chronic, usualOwner := op.chronicWithSamePath(); chronic != nil {
			op = chronic
			owner = usualOwner
		}
	}

	w.add(op, s)

	switch s.Outcome {
	case summary.Failed:
		w.addHarm(op, Harm{Kind: Failed, Owner: owner}, s, s.Count, s.Seconds)
		return
	case summary.Rejected:
		if op.isServed() {
			w.addHarm(op, Harm{Kind: Rejected, Owner: owner, Variant: s.Status}, s, s.Count, 0)
		}

		return
	case summary.Warning:
		w.addHarm(op, Harm{Kind: Degraded, Owner: owner}, s, s.Count, 0)
	default:
	}

	if s.Flags&summary.Waits == 0 {
		w.countDurations(op, s, owner)
	}
}

// isServed reports whether an entry has healthy requests. That is false for the paths that a scanner tries.
func (op *operation) isServed() bool {
	// A route with a template stands for all of its paths.
	if op.Total.Count > 0 || op.Key.Detail != "" && hasRoute(op.Key.Name) && op.wider.Total.Count > 0 {
		return true
	}

	return op.withSamePath() != nil
}

// withSamePath returns a healthy entry with the path of another one, or nil. A request that ends before it is routed, or before
// its backend answers, has another name.
func (op *operation) withSamePath() *operation {
	if op.Key.Detail == "" {
		return nil
	}

	for _, other := range op.service.operations {
		if other.Key.Class == Entry && other.Key.Detail == op.Key.Detail && other.Total.Count > 0 {
			return other
		}
	}

	return nil
}

// chronicWithSamePath returns the entry with the path of another one whose requests nearly always fail, and the owner of those
// failures. It returns nil unless the profile has no requests of op.
func (op *operation) chronicWithSamePath() (chronic *operation, owner string) {
	if op.Key.Detail == "" || op.Requests > 0 {
		return nil, ""
	}

	for _, other := range op.service.operations {
		if other.Key.Class != Entry || other.Key.Detail != op.Key.Detail || other.Requests < minSamples || methodOf(other) != methodOf(op) {
			continue
		}

		for h, count := range other.Harmed {
			if h.Kind == Failed && count >= maxShare*other.Requests {
				return other, h.Owner
			}
		}
	}

	return nil, ""
}

// methodOf returns the first word of the name of an entry, which is the method of an HTTP request.
func methodOf(op *operation) string {
	method, _, _ := strings.Cut(op.Key.Name, " ")
	return method
}

func hasRoute(name string) bool {
	for i := range len(name) - 1 {
		if name[i] == '/' && name[i+1] != '*' {
			return true
		}
	}

	return false
}

// countDurations compares each entry of a sample with its usual duration.
func (w *window) countDurations(op *operation, s *summary.Sample, owner string) {
	durations := logMean{Count: s.Count, Seconds: s.Seconds}
	for seconds, count := range buckets(&s.Histogram) {
		durations.LogSeconds += count * math.Log(seconds)
	}

	reference := op
	if op.usualSeconds(owner) == 0 {
		reference = cmp.Or(op.withSamePath(), op)
	}

	usual := reference.usualSeconds(owner)
	timed := reference.compare(durations, usual)

	for level := op; level != nil; level = level.wider {
		c := w.countsOf(level)
		if c.timed == nil {
			c.timed = new(Tally)
		}

		c.timed.Add(timed, 1)
		c.addDurations(s, owner, durations)
	}

	if usual == 0 {
		return
	}

	var margin float64
	if s.Flags&summary.Background != 0 {
		margin = backgroundMarginSeconds
	}

	for _, level := range slowLevels {
		count, added := countAbove(&s.Histogram, level.factor*usual+level.marginSeconds+margin, usual)
		w.addHarm(op, Harm{Kind: Slow, Owner: owner, Variant: level.variant}, s, count, added)
	}

	// A proxy without client spans may report success although it could not reach its backend.
	lacksBackend := s.Flags&summary.Origin != 0 && s.Role == summary.Call && s.Callee.Service == "" && s.Peer == summary.Peer{}
	if requests := w.profile.byKey[Operation{Class: Request, Service: s.Service}]; lacksBackend && requests != nil && requests.Callees[owner] > 0 {
		usualCount, _ := countAbove(&s.Histogram, reference.timed().Total.geometric()/slowFactor, 0)
		w.addHarm(op, Harm{Kind: Unanswered, Owner: owner}, s, s.Count-usualCount, 0)
	}
}

var slowLevels = []struct {
	variant               string
	factor, marginSeconds float64
}{
	{Delayed, delayFactor, delayMarginSeconds},
	{"", slowFactor, slowMarginSeconds},
	{Stalled, stallFactor, stallMarginSeconds},
}

// compare returns the timed part of a tally for some entries. It is zero if they have no usual duration.
func (op *operation) compare(durations logMean, usualSeconds float64) Tally {
	if usualSeconds == 0 {
		return Tally{}
	}

	op = op.timed()

	return Tally{
		Timed: durations.Count, Seconds: durations.Seconds,
		UsualSeconds: durations.Count * ratio(op.Total.Seconds, op.Total.Count),
		LogFactor:    durations.LogSeconds - durations.Count*ratio(op.Total.LogSeconds, op.Total.Count),
		Drift:        durations.Count * op.Levels.deviation(),
	}
}

func (c *counts) addDurations(s *summary.Sample, owner string, durations logMean) {
	c.durations.Scale = summary.Scale
	c.durations.Merge(&s.Histogram)

	for i := range c.owners {
		if o := &c.owners[i]; o.owner == owner {
			o.logMean = o.plus(durations, 1)
			return
		}
	}

	c.owners = append(c.owners, ownerDurations{owner, durations})
}

// buckets yields the geometric center in seconds and the count of each bucket. A count may be negative.
func buckets(h *exphist.Histogram[float64]) func(yield func(seconds, count float64) bool) {
	return func(yield func(seconds, count float64) bool) {
		for i, count := range h.Buckets {
			if count != 0 && !yield(math.Exp2((float64(h.First+i)+0.5)/(1<<summary.Scale)), count) {
				return
			}
		}
	}
}

// countAbove returns the number of durations above a limit, and their time beyond the usual one, all in seconds.
func countAbove(h *exphist.Histogram[float64], limit, usual float64) (total, added float64) {
	for seconds, count := range buckets(h) {
		if seconds > limit {
			total += count
			added += count * (seconds - usual)
		}
	}

	return total, added
}
