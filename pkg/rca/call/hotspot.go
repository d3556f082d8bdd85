package call

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Span is the kind of a Part that is an internal span of the callee.
const Span Kind = "span"

// Part is an operation or an internal span, with its sampled calls before and during a fault.
type Part struct {
	Kind Kind
	Name string
	// Tally counts the calls during the fault, and Earlier those of the baseline.
	Tally
	Earlier float64
	// Retries counts the calls during the fault that repeat a failed one.
	Retries float64
	// Before and During are the mean charged times. For a span, they are those of its self time in a request.
	Before, During time.Duration
	// PerTraceBefore and PerTraceDuring are the mean numbers of calls in the traces that reach the callee.
	PerTraceBefore, PerTraceDuring float64
}

// WorstOperation returns the operation that has most of the harmed calls or, for delays, of the added time. It returns
// nil if none has.
func (c *Comparison) WorstOperation() *Part {
	sizes := map[string]float64{}

	// If other operations work, the harmed ones hold the connections for which calls wait.
	isConfined := c.ByOperation() != nil

	for _, j := range c.during {
		switch {
		case !j.isHarmed, isConfined && j.Kind == Connect:
		case c.harm == Delays, c.harm == FailuresAndDelays:
			sizes[j.Operation] += j.excess.Seconds()
		default:
			sizes[j.Operation]++
		}
	}

	name, hasMost := majority(sizes, 0)
	if !hasMost {
		return nil
	}
	return c.operation(name)
}

// MostRepeated returns the operation that has most of the calls that a trace makes beyond its usual ones, or nil.
func (c *Comparison) MostRepeated() *Part {
	added := map[string]float64{}
	before, during := countTraces(c.before), countTraces(c.rowsDuring())

	for _, j := range c.during {
		added[j.Operation] += 1 / during
	}

	for _, r := range c.before {
		added[r.Operation] -= 1 / before
	}

	name, hasMost := majority(added, 0)
	if !hasMost {
		return nil
	}
	return c.operation(name)
}

// SlowestSpan returns the internal span of the callee that has most of the added time, or nil.
func (c *Comparison) SlowestSpan() *Part {
	var total float64

	isHarmed := map[string]bool{}
	harmed := c.Harmed()

	for _, j := range c.during {
		if j.isHarmed {
			total += j.excess.Seconds() / float64(len(harmed))
			isHarmed[j.Operation] = true
		}
	}

	var earlier []*Row

	for _, r := range c.before {
		if isHarmed[r.Operation] {
			earlier = append(earlier, r)
		}
	}

	before, during := meanSelfTimes(earlier), meanSelfTimes(harmed)

	added := map[string]float64{}
	for name, seconds := range during {
		added[name] = seconds - before[name]
	}

	name, hasMost := majority(added, total)
	if !hasMost {
		return nil
	}

	return &Part{
		Kind: Span, Name: name, Tally: Tally{Calls: float64(len(harmed)), Harmed: float64(len(harmed))}, Earlier: float64(len(earlier)),
		Before: time.Duration(before[name] * float64(time.Second)), During: time.Duration(during[name] * float64(time.Second)),
	}
}

// Stalled returns the statement whose calls have ceased to end while others went on, or nil. It also returns the number
// of the requests with those others. A call that is blocked has no span, so this is the only sign of a locked table.
func (c *Comparison) Stalled() (stalled *Part, others float64) {
	// requests has the answered statements of each trace, in the order of the first ones.
	var requests [][]string

	position := map[*evidence.Trace]int{}
	counts, last := map[string]float64{}, map[string]int{}

	for _, r := range append(slices.Clone(c.before), c.rowsDuring()...) {
		if r.Kind != Statement || r.Ending != Answered {
			continue
		}

		at, isKnown := position[r.Trace]
		if !isKnown {
			at = len(requests)
			position[r.Trace] = at
			requests = append(requests, nil)
		}

		if !slices.Contains(requests[at], r.Operation) {
			requests[at] = append(requests[at], r.Operation)
			counts[r.Operation]++
			last[r.Operation] = max(last[r.Operation], at+1)
		}
	}

	// end is the number of requests up to the last one with the statement whose absence is the least likely.
	end, lowest := 0, maxChance/float64(len(last))

	for _, name := range slices.Sorted(maps.Keys(last)) {
		share := counts[name] / float64(last[name]+1)

		if chance := math.Pow(1-share, float64(len(requests)-last[name])); chance < lowest {
			end = last[name]
			lowest = chance
		}
	}

	if end == 0 {
		return nil, 0
	}

	// The statements after a blocked one cease too, so the blocked one is the first in its requests.
	firsts := map[string]float64{}
	hasCeased := func(name string) bool { return 2*(last[name]-end) < len(requests)-end }

	for _, statements := range requests[:end] {
		if i := slices.IndexFunc(statements, hasCeased); i >= 0 {
			firsts[statements[i]]++
		}
	}

	name, _ := majority(firsts, 0)
	return c.operation(name), float64(len(requests) - last[name])
}

// HaveCeased reports whether the calls had several statements, and none has been answered since the start of the fault.
func (c *Comparison) HaveCeased() bool {
	statements := map[string]bool{}

	for _, r := range c.before {
		if r.Kind == Statement {
			statements[r.Operation] = true
		}
	}

	isAnswered := func(j judged) bool { return j.Ending == Answered && j.Start >= c.onset.Add(baseline.Resolution) }
	return len(statements) > 1 && !slices.ContainsFunc(c.during, isAnswered)
}

// AroundFirstRetry returns the median times in which the callee handled the slow calls that timed out: for those that began
// before the first retry, and for the later ones. Each is 0 if there are none.
func (c *Comparison) AroundFirstRetry() (before, after time.Duration) {
	var earlier, later []*Row

	for _, j := range c.during {
		switch {
		case !j.isSlow || j.Ending != TimedOut || j.Span().Entity != j.Callee.Entity:
		case j.Attempt > 1 || len(later) > 0:
			later = append(later, j.Row)
		default:
			earlier = append(earlier, j.Row)
		}
	}
	return usualOf(earlier).median, usualOf(later).median
}

func (c *Comparison) rowsDuring() (rows []*Row) {
	for _, j := range c.during {
		rows = append(rows, j.Row)
	}
	return rows
}

func (c *Comparison) operation(name string) *Part {
	p := &Part{Name: name}

	for _, r := range c.before {
		if r.Operation == name {
			p.Kind = r.Kind
			p.Earlier++
			p.Before += r.Charged
		}
	}

	for _, j := range c.during {
		if j.Operation == name {
			p.Kind = j.Kind
			p.Tally = p.Plus(j.tally())
			p.During += j.Charged
			p.Retries += float64(min(j.Attempt-1, 1))
		}
	}

	p.Before /= time.Duration(max(p.Earlier, 1))
	p.During /= time.Duration(max(p.Calls, 1))
	p.PerTraceBefore = p.Earlier / countTraces(c.before)
	p.PerTraceDuring = p.Calls / countTraces(c.rowsDuring())

	return p
}

// countTraces returns the number of traces that some rows belong to, and at least 1.
func countTraces(rows []*Row) float64 {
	ids := map[string]bool{}
	for _, r := range rows {
		ids[r.Trace.ID] = true
	}
	return float64(max(len(ids), 1))
}

// meanSelfTimes returns the mean seconds per request of the internal spans of some rows, by name.
func meanSelfTimes(rows []*Row) map[string]float64 {
	seconds := map[string]float64{}

	for _, r := range rows {
		if r.Span().Entity == r.Callee.Entity {
			newTree(r.Trace).selfTimes(r.span, seconds)
		}
	}

	for name := range seconds {
		seconds[name] /= float64(len(rows))
	}
	return seconds
}

// majority returns the name that has over half of a total, which is at least the sum of the positive sizes.
func majority(sizes map[string]float64, total float64) (name string, hasMost bool) {
	var sum float64

	for i, candidate := range slices.Sorted(maps.Keys(sizes)) {
		sum += max(0, sizes[candidate])

		if i == 0 || sizes[candidate] > sizes[name] {
			name = candidate
		}
	}
	return name, sizes[name] > 0 && 2*sizes[name] > max(sum, total)
}
