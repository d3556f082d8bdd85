// Package profile learns what is normal for an operation: its durations, its errors and its calls.
//
// A profile is small, and is kept for weeks. It is usable after half a minute. Its memory grows with its age, up
// to a few days. Its fields are exported so that it can be stored, and it is not safe for concurrent use.
package profile

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// Lifetime is how long an operation without requests keeps its profile. It covers monthly jobs.
const Lifetime = 35 * 24 * time.Hour

const (
	// The weight of a request falls by the factor e in half of the age of its profile, within these limits.
	minMemory, maxMemory = time.Minute, 72 * time.Hour
	// minRetained is the number of requests below which a profile forgets nothing.
	minRetained = 500
	// minWeight is the number of requests below which a charge is forgotten.
	minWeight = 0.01
	// refreshGrowth is the share of new requests after which Profile.Latency is computed again.
	refreshGrowth = 0.02
	// maxCharges limits the charges of a profile. It is the limit of the ledger.
	maxCharges = 200
	// outlierFactor times the 90th percentile is the longest mean duration that a window contributes.
	outlierFactor = 3
	// markRequests is the number of requests between the times in Profile.Marks.
	markRequests = 10
	// The durations in the first startTime of an operation are forgotten if their mean is slowStartFactor times the
	// mean of the later ones. A new JVM or a cold cache is at least that much slower.
	startTime, slowStartFactor = time.Minute, 2
	// That is decided once the operation has settledAge, and settledRequests later requests.
	settledAge, settledRequests = 90 * time.Second, 20
)

// Operation identifies an entry of the request ledger, or one that is derived from a request metric.
type Operation struct {
	Service, Name string
	Kind          uint8
	// Metric is as in evidence.Entry.
	Metric string
}

// OperationOf returns the operation of e.
func OperationOf(e *evidence.Entry) Operation {
	return Operation{Service: e.Entity, Name: e.Operation, Kind: e.Kind, Metric: e.Metric}
}

// Profile describes the normal requests of one operation. The zero value is empty.
type Profile struct {
	// Since and Seen are the ends of the first and the last window with requests.
	Since, Seen evidence.Time
	// Usual has the normal requests. Held has those that may be the beginning of a fault.
	Usual, Held Sums
	// AfterStart has the usual requests that followed startTime, until IsSettled is set.
	AfterStart Sums
	IsSettled  bool
	// Latency summarizes Usual.Durations.
	Latency Latency
	// Weight is the number of requests that one trace stands for after upstream sampling. It is at least 1.
	Weight float64
	// Divisor is the common divisor of the counts in the last window.
	Divisor float64

	// Refreshed is the time of Latency, and Unsummarized the number of later requests.
	Refreshed    evidence.Time
	Unsummarized float64
	// Marks has two times at which requests were learned, with at least markRequests between them. Unmarked
	// counts the later ones.
	Marks    [2]evidence.Time
	Unmarked float64
	// Group has the latest requests, which are too few for a level.
	Group Group
	// Rate is the recent rate of the usual requests.
	Rate Rate
}

// Group is a number of consecutive requests, and the sum of the logarithms of their seconds.
type Group struct {
	Count, Sum float64
}

// Sums adds up requests. Older ones have less weight.
type Sums struct {
	// Requests and Timed are as in evidence.Entry.
	Requests, Timed float64
	Durations       Histogram
	Levels          Levels
	Charges         []Charge
}

// Charge adds up one charge of the ledger.
type Charge struct {
	Owner, Client string
	Part          evidence.Part
	// Calls and Seconds are those of the timed requests.
	Calls, Seconds float64
	// Harmed is parallel to harm.CountedKinds.
	Harmed [len(harm.CountedKinds)]float64
}

// Hold adds a window of an entry to the held requests. length is that of the window, in windows of the ledger.
func (p *Profile) Hold(e *evidence.Entry, window int, length float64) {
	p.Seen = e.Times[window]
	if p.Since == 0 {
		p.Since = p.Seen
	}

	held := &p.Held
	held.Requests += e.Requests[window]
	held.Timed += e.Timed[window]

	for _, b := range Durations(e, window) {
		held.Durations.add(b.Index, b.Count)
		p.Group.Count += b.Count
		p.Group.Sum += b.Count * Log(b.Index)
	}

	p.updateWeight(e, window)

	if p.Group.Count >= levelRequests*max(1, p.Weight) {
		level := p.Group.Sum / p.Group.Count

		// A long window stands for as many levels as the ledger would have had.
		n := min(length, math.Floor(p.Group.Count/levelRequests))
		held.Levels.add(Levels{Count: n, Sum: n * level, Squares: n * level * level, Noise: n * max(1, p.Weight) / p.Group.Count})

		p.Group = Group{}
	}

	// A few timeouts would otherwise dominate the mean.
	scale := 1.0
	if limit := outlierFactor * p.Latency.P90 * e.Timed[window]; limit > 0 {
		scale = min(1, limit/totalSeconds(e, window))
	}

	for i := range e.Charges {
		c := &e.Charges[i]
		add := Charge{Owner: c.Owner, Client: c.Client, Part: c.Part, Calls: c.Calls[window], Seconds: scale * c.Seconds[window]}

		for k, kind := range harm.CountedKinds {
			add.Harmed[k] = harm.Amount(e, kind, c, window)
		}

		if add.Calls > 0 || add.Harmed != (Charge{}).Harmed {
			held.addCharge(add, i)
		}
	}
}

// updateWeight estimates the count of a single trace. It divides all counts of the latest two windows. The smallest
// count alone would be too high for an operation whose requests all take about the same time.
func (p *Profile) updateWeight(e *evidence.Entry, window int) {
	const growth = 1.05 // per window, in case the sampling ratio was lowered

	if len(e.Durations) == 0 || e.Metric != "" { // metrics are not sampled
		return
	}

	var divisor float64
	for _, b := range e.Durations[window] {
		divisor = commonDivisor(divisor, b.Count)
	}

	for i := range e.Charges {
		divisor = commonDivisor(divisor, e.Charges[i].Failed[window])
	}

	if divisor == 0 {
		return
	}

	weight := commonDivisor(divisor, p.Divisor)
	if p.Weight > 0 {
		weight = min(weight, growth*p.Weight)
	}

	p.Weight = max(1, weight)
	p.Divisor = divisor
}

// commonDivisor returns the greatest common divisor of two counts, of which either may be 0. An adaptive sampler gives
// fractional counts that have none. It then returns the smaller one.
func commonDivisor(a, b float64) float64 {
	if isFractional := a != math.Trunc(a) || b != math.Trunc(b); isFractional && a > 0 && b > 0 {
		return min(a, b)
	}

	for b > 0 {
		a, b = b, math.Mod(a, b)
	}

	return a
}

// Discard forgets the held requests.
func (p *Profile) Discard() {
	p.Group = Group{}
	p.Rate.Time = p.Seen
	p.clearHeld()
}

func (p *Profile) clearHeld() {
	p.Held = Sums{Durations: Histogram{Counts: p.Held.Durations.Counts[:0]}, Charges: p.Held.Charges[:0]}
}

// Learn makes the held requests usual.
func (p *Profile) Learn() {
	usual, held := &p.Usual, &p.Held
	usual.add(held)
	p.Rate.add(p.Seen, held.Requests)

	if !p.IsSettled && p.Seen.Sub(p.Since) >= startTime {
		p.settle()
	}

	p.Unmarked += held.Requests
	if p.Unmarked >= markRequests {
		p.Marks = [2]evidence.Time{p.Marks[1], p.Seen}
		p.Unmarked = 0
	}

	p.Unsummarized += held.Requests
	if p.Unsummarized >= refreshGrowth*usual.Requests {
		p.refresh()
	}

	p.clearHeld()
}

// settle adds the held requests to AfterStart. Once these suffice, it forgets the durations of a slow start.
func (p *Profile) settle() {
	// A profile of an older version may be weeks old.
	const maxAge = time.Hour

	usual, later := &p.Usual, &p.AfterStart
	later.add(&p.Held)

	age := p.Seen.Sub(p.Since)
	isYoung := age < maxAge

	if isYoung && (age < settledAge || later.Timed < settledRequests*max(1, p.Weight)) {
		return
	}

	startTimed := usual.Timed - later.Timed
	startSeconds := usual.seconds() - later.seconds()

	if isYoung && startTimed >= 1 && startSeconds/startTimed >= slowStartFactor*later.seconds()/later.Timed {
		usual.replaceDurations(later)
		p.refresh()
	}

	p.AfterStart = Sums{}
	p.IsSettled = true
}

func (s *Sums) seconds() (seconds float64) {
	for i := range s.Charges {
		seconds += s.Charges[i].Seconds
	}
	return seconds
}

// replaceDurations gives s the timed requests of a part of it, which must not be used afterward.
func (s *Sums) replaceDurations(part *Sums) {
	s.Timed = part.Timed
	s.Durations = part.Durations
	s.Levels = part.Levels

	for i := range s.Charges {
		c := &s.Charges[i]

		var own Charge
		if at := part.find(c.Owner, c.Client, c.Part, i); at >= 0 {
			own = part.Charges[at]
		}

		c.Calls = own.Calls
		c.Seconds = own.Seconds
	}
}

func (p *Profile) refresh() {
	if p.Refreshed != 0 && p.Usual.Requests > minRetained {
		p.Usual.scale(keptShare(p.Usual.Requests, p.Seen.Sub(p.Since), p.Seen.Sub(p.Refreshed)))
	}

	p.Latency = p.Usual.Durations.summary()
	p.Latency.Drift = p.Usual.Levels.deviation(p.Latency.Deviation)
	p.Refreshed = p.Seen
	p.Unsummarized = 0
}

// WasNormalAfter reports whether several requests that ended after t were normal.
func (p *Profile) WasNormalAfter(t evidence.Time) bool { return p.Marks[0] > t }

// Harmed returns the number of requests with a counted kind of harm that an owner is responsible for. An
// empty owner stands for all.
func (s *Sums) Harmed(kind harm.Kind, owner string) (harmed float64) {
	k := slices.Index(harm.CountedKinds[:], kind)

	for i := range s.Charges {
		if c := &s.Charges[i]; owner == "" || c.Owner == owner {
			harmed += c.Harmed[k]
		}
	}
	return harmed
}

// Requests returns the number of usual requests that could have had a kind of harm.
func (p *Profile) Requests(kind harm.Kind) float64 {
	switch kind {
	case harm.Slow, harm.Unfinished:
		return p.Usual.Timed
	case harm.Rejected:
		return p.Usual.Requests + p.Usual.Harmed(harm.Rejected, "")
	}
	return p.Usual.Requests
}

// Seconds returns the usual time that a timed request spends in an owner. An empty owner stands for all.
func (p *Profile) Seconds(owner string) (seconds float64) {
	for i := range p.Usual.Charges {
		if c := &p.Usual.Charges[i]; owner == "" || c.Owner == owner {
			seconds += c.Seconds
		}
	}
	return seconds / max(p.Usual.Timed, 1)
}

// Calls implements harm.Normal.
func (p *Profile) Calls(c *evidence.Charge) float64 {
	if i := p.Usual.find(c.Owner, c.Client, c.Part, 0); i >= 0 {
		return p.Usual.Charges[i].Calls / max(p.Usual.Timed, 1)
	}
	return 0
}

// Amount implements harm.Normal.
func (p *Profile) Amount(kind harm.Kind, c *evidence.Charge) float64 {
	i := p.Usual.find(c.Owner, c.Client, c.Part, 0)
	if i < 0 {
		return 0
	}

	amount := p.Usual.Charges[i].Seconds
	if kind != harm.Slow {
		amount = p.Usual.Charges[i].Harmed[slices.Index(harm.CountedKinds[:], kind)]
	}
	return amount / max(p.Requests(kind), 1)
}

// Spread implements harm.Normal.
func (p *Profile) Spread() float64 { return p.Latency.Deviation }

// find returns the index of a charge, or -1. It begins at hint, because the order of charges rarely changes.
func (s *Sums) find(owner, client string, part evidence.Part, hint int) int {
	for n := range s.Charges {
		i := (hint + n) % len(s.Charges)
		if c := &s.Charges[i]; c.Owner == owner && c.Part == part && c.Client == client {
			return i
		}
	}
	return -1
}

func (s *Sums) add(o *Sums) {
	s.Requests += o.Requests
	s.Timed += o.Timed
	s.Levels.add(o.Levels)

	for i, count := range o.Durations.Counts {
		s.Durations.add(o.Durations.First+int32(i), count)
	}

	for i, c := range o.Charges {
		s.addCharge(c, i)
	}
}

func (s *Sums) addCharge(add Charge, hint int) {
	i := s.find(add.Owner, add.Client, add.Part, hint)
	if i < 0 {
		if len(s.Charges) < maxCharges {
			s.Charges = append(s.Charges, add)
		}
		return
	}

	c := &s.Charges[i]
	c.Calls += add.Calls
	c.Seconds += add.Seconds

	for k := range c.Harmed {
		c.Harmed[k] += add.Harmed[k]
	}
}

// scale multiplies all sums, and removes the charges that no longer occur.
func (s *Sums) scale(factor float64) {
	s.Requests *= factor
	s.Timed *= factor
	s.Levels.scale(factor)

	for i := range s.Durations.Counts {
		s.Durations.Counts[i] *= factor
	}

	kept := s.Charges[:0]
	for _, c := range s.Charges {
		c.Calls *= factor
		c.Seconds *= factor
		weight := c.Calls

		for k := range c.Harmed {
			c.Harmed[k] *= factor
			weight += c.Harmed[k]
		}

		if weight >= minWeight {
			kept = append(kept, c)
		}
	}

	s.Charges = kept
}

func totalSeconds(e *evidence.Entry, window int) (seconds float64) {
	for i := range e.Charges {
		seconds += e.Charges[i].Seconds[window]
	}
	return seconds
}

// keptShare returns the weight that the requests of a profile of some age have left after a time.
func keptShare(requests float64, age, elapsed time.Duration) float64 {
	if requests <= minRetained {
		return 1
	}

	memory := min(max(age/2, minMemory), maxMemory)

	return max(math.Exp(-elapsed.Seconds()/memory.Seconds()), minRetained/requests)
}
