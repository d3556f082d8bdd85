package detect

import (
	"maps"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/summary"
)

// Profile is the only definition of normal: the sum of all healthy windows, halved every two days. Its fields are exported
// only for encoding/gob. Each of its tables has a bound.
type Profile struct {
	// FirstOrdinaryLog is the first window with a log record that is no warning or error, or 0.
	FirstOrdinaryLog int64

	// Operations has each wider level before its narrower ones.
	Operations []*operation
	Services   []*service
	// Senders has the latest window of each resource and signal.
	Senders map[identity.Sender]int64
	Edges   edges
	// References has an element for each test of a share that has evidence.
	References map[Subject]reference

	byKey     map[Operation]*operation
	byService map[string]*service
}

// operation holds the healthy counts of an Operation.
type operation struct {
	Key Operation
	// First and Last are its first and last window, healthy or not, and LastSuccess the last one in which it worked.
	First, Last, LastSuccess int64

	Requests float64
	Harmed   map[Harm]float64
	// Background is the part of Requests for which no caller waits.
	Background float64
	// Rate is the number of successes per window in the last healthy minutes before RateTime, which is a value of service.Clock.
	Rate, RateTime float64
	Rhythm         rhythm
	// Streak is the number of consecutive windows in which all runs of a job have failed.
	Streak int

	// Durations has the successful entries. Total has them too, and ByOwner divides them by the owner of most of their time.
	Durations exphist.Histogram[float64]
	Total     logMean
	ByOwner   map[string]logMean
	Levels    levels
	// UsualSeconds is the usualQuantile of Durations.
	UsualSeconds float64

	// Callees counts the calls that each service has answered, or for requests and jobs, the calls without a client span.
	Callees map[string]float64
	// Calls counts the calls of the requests, by their operation without its statement, and again by its widest level.
	// The zero key has all of them.
	Calls map[Operation]float64

	// wider is nil at the widest level.
	wider   *operation
	service *service
	// current is nil unless the window that is being judged has the operation.
	current *counts
	// workedInBackground is the result of counts.worksInBackground for its last window before that one.
	workedInBackground bool
}

// callKey returns the key in operation.Calls for a key in counts.calls.
func callKey(call *operation) Operation {
	if call == nil {
		return Operation{}
	}

	return call.Key
}

// worksInBackground is like counts.worksInBackground for the latest window with the operation.
func (op *operation) worksInBackground() bool {
	if op.current != nil {
		return op.current.worksInBackground()
	}

	return op.workedInBackground
}

// logMean has the sums for a mean and a geometric mean of seconds.
type logMean struct{ Count, Seconds, LogSeconds float64 }

func (m logMean) plus(o logMean, factor float64) logMean {
	return logMean{m.Count + factor*o.Count, m.Seconds + factor*o.Seconds, m.LogSeconds + factor*o.LogSeconds}
}

func (m logMean) geometric() float64 { return math.Exp(ratio(m.LogSeconds, m.Count)) }

// levels describes groups of consecutive requests. The level of a group is the mean of the natural logarithm of its seconds.
// Real durations are autocorrelated, so levels vary more than those of independent requests would.
type levels struct {
	Count, Sum, Squares float64
	// Open is the group that is being filled.
	Open logMean
}

// close ends the open group if it is large enough.
func (l *levels) close() {
	if l.Open.Count < levelRequests {
		return
	}

	level := l.Open.LogSeconds / l.Open.Count

	l.Count++
	l.Sum += level
	l.Squares += level * level
	l.Open = logMean{}
}

func (l *levels) age(factor float64) {
	l.Count *= factor
	l.Sum *= factor
	l.Squares *= factor
}

// deviation returns the standard deviation of the levels. While there are few, it is near priorDrift.
func (l *levels) deviation() float64 {
	squares := max(0, l.Squares-ratio(l.Sum*l.Sum, l.Count))
	return math.Sqrt((squares + priorLevels*priorDrift*priorDrift) / (max(0, l.Count-1) + priorLevels))
}

// link builds the indexes, unless they exist.
func (p *Profile) link() {
	if p.byKey != nil {
		return
	}

	p.byKey = map[Operation]*operation{}
	p.byService = map[string]*service{}

	if p.Senders == nil {
		p.Senders = map[identity.Sender]int64{}
	}

	for _, s := range p.Services {
		p.byService[s.ID] = s
		s.operations = nil
	}

	for _, op := range p.Operations {
		p.index(op)
	}
}

func (p *Profile) index(op *operation) {
	if wider := op.Key.wider(); wider != op.Key {
		op.wider = p.byKey[wider]
	}

	op.service = p.byService[op.Key.Service]
	op.service.operations = append(op.service.operations, op)
	p.byKey[op.Key] = op
}

// wider returns the next wider level, or o itself. A call without a peer keeps its name, which is all that tells its target.
func (o Operation) wider() Operation {
	switch {
	case o.Detail != "":
		o.Detail = ""
	case o.Class != Call || o.Peer != summary.Peer{}:
		o.Name = ""
	}

	return o
}

// widest returns the widest level.
func (o Operation) widest() Operation { return o.wider().wider() }

func (o Operation) isWidest() bool { return o.wider() == o }

// operation returns an operation, which it adds if necessary. Beyond a limit, it returns a wider level or nil.
func (p *Profile) operation(key Operation, now int64) *operation {
	if op := p.byKey[key]; op != nil {
		return op
	}

	s := p.service(key.Service, now)
	if s == nil {
		return nil
	}

	var wider *operation
	if key.wider() != key {
		if wider = p.operation(key.wider(), now); wider == nil || wider.Key != key.wider() {
			return wider
		}
	}

	if len(p.Operations) >= maxOperations || len(s.operations) >= maxServiceOperations && wider != nil {
		return wider
	}

	// An operation that appears late has been absent until now. So a nightly job is not missed when it ends.
	absence := float64((now - p.Services[0].First) / stepMillis)
	op := &operation{Key: key, First: now, RateTime: s.Clock, Rhythm: rhythm{Gap: min(absence, windowsPerDay)}}
	p.Operations = append(p.Operations, op)
	p.index(op)

	return op
}

// service returns a service, which it adds if necessary. It returns nil beyond the limit.
func (p *Profile) service(id string, now int64) *service {
	if p.byService[id] == nil && len(p.Services) < maxSenders {
		p.byService[id] = &service{ID: id, First: now}
		p.Services = append(p.Services, p.byService[id])
	}

	return p.byService[id]
}

// known returns the narrowest level that has healthy requests, or else the widest one.
func (op *operation) known() *operation {
	for op.Requests == 0 && op.wider != nil {
		op = op.wider
	}

	return op
}

// timed returns the narrowest level that has a usual duration, or else the widest one.
func (op *operation) timed() *operation {
	for op.Total.Count < minSamples && op.wider != nil {
		op = op.wider
	}

	return op
}

// named returns the level without a path or a statement.
func (op *operation) named() *operation {
	if op.Key.Detail != "" && op.wider != nil {
		return op.wider
	}

	return op
}

func (op *operation) widest() *operation {
	for op.wider != nil {
		op = op.wider
	}

	return op
}

// harmShare returns the share of the healthy requests that have a harm.
func (op *operation) harmShare(h Harm) float64 { return (op.Harmed[h] + priorHarm) / (op.Requests + 1) }

// isBackground reports whether no caller usually waits for the operation.
func (op *operation) isBackground() bool { return op.Background > usualShare*op.Requests }

// usualCallee returns the service that answers most of the calls, or "".
func (op *operation) usualCallee() string {
	for id, count := range op.Callees {
		if count > usualShare*op.Requests {
			return id
		}
	}

	return ""
}

// usualSeconds returns the usual duration of the entries whose time is mostly that of an owner, or 0 if it is unknown. One
// route may serve cheap and expensive features, which differ in that owner.
func (op *operation) usualSeconds(owner string) float64 {
	switch {
	case op.Key.Name == "" && op.Total.Count <= 1: // one request may have been a cache hit
		return 0
	case op.Key.Name == "":
		return op.UsualSeconds
	case op.Total.Count == 0 && op.Key.Detail == "":
		return 0
	case op.Total.Count < minSamples:
		if wider := op.wider.usualSeconds(owner); wider > 0 {
			return max(op.UsualSeconds, wider)
		}

		return 0
	}

	if own := op.ByOwner[owner]; own.Count >= max(minSamples, minOwnerShare*op.Total.Count) {
		return max(op.UsualSeconds, own.geometric())
	}

	return op.UsualSeconds
}

// recentRate returns the number of successful requests per window in the last healthy minutes.
func (op *operation) recentRate() float64 {
	clock := op.service.Clock
	if clock == 0 {
		return 0
	}

	// The divisor corrects for the time before the first window.
	return op.Rate * math.Pow(1-rateForgetting, clock-op.RateTime) / (1 - math.Pow(1-rateForgetting, clock))
}

// learn adds the counts of a healthy window. The clock of its service must include that window.
func (op *operation) learn(c *counts, learning Learning) {
	op.Rate = op.Rate*math.Pow(1-rateForgetting, op.service.Clock-op.RateTime) + rateForgetting*max(0, c.requests-c.failed)
	op.RateTime = op.service.Clock

	if c.requests <= 0 || c.isInStreak {
		return
	}

	op.learnHarms(c, learning)
	op.Requests += c.requests
	op.Background += c.background

	for _, callee := range c.callees {
		addTo(&op.Callees, callee.key, callee.count)
	}

	for _, call := range c.calls {
		addTo(&op.Calls, callKey(call.key), call.count)
	}

	if len(c.owners) > 0 {
		op.learnDurations(c)
	}
}

// learnHarms must precede the addition of the requests of a window.
func (op *operation) learnHarms(c *counts, learning Learning) {
	if learning != LearnAll {
		// The other harms keep their usual shares.
		for h, count := range op.Harmed {
			if !learning.allows(h.Kind) {
				op.Harmed[h] += c.requests * ratio(count, op.Requests)
			}
		}
	}

	for _, h := range c.harms {
		if learning.allows(h.Kind) {
			addTo(&op.Harmed, h.Harm, h.count)
		}
	}
}

func (op *operation) learnDurations(c *counts) {
	if op.ByOwner == nil {
		op.ByOwner = map[string]logMean{}
	}

	for _, o := range c.owners {
		if o.Count <= 0 {
			continue
		}

		op.Total = op.Total.plus(o.logMean, 1)
		op.Levels.Open = op.Levels.Open.plus(o.logMean, 1)

		if _, isKnown := op.ByOwner[o.owner]; isKnown || len(op.ByOwner) < maxKinds {
			op.ByOwner[o.owner] = op.ByOwner[o.owner].plus(o.logMean, 1)
		}
	}

	op.Levels.close()
	op.Durations.Scale = summary.Scale

	var total float64

	for i, count := range c.durations.Buckets {
		if count > 0 {
			op.Durations.AddBucket(c.durations.First+i, count)
		}
	}

	for _, count := range op.Durations.Buckets {
		total += count
	}

	op.UsualSeconds = op.Durations.AtRank(usualQuantile*total) / 1e9
}

// addTo adds a positive count to a map, which it creates if necessary, unless that is full.
func addTo[K comparable](counts *map[K]float64, key K, count float64) {
	if *counts == nil {
		*counts = map[K]float64{}
	}

	if count > 0 && ((*counts)[key] > 0 || len(*counts) < maxKinds) {
		(*counts)[key] += count
	}
}

// scale multiplies the counts in a map, and removes the small ones.
func scale[K comparable](counts map[K]float64, factor float64) {
	for key := range counts {
		if counts[key] *= factor; counts[key] < forgottenCount {
			delete(counts, key)
		}
	}
}

// age multiplies all counts by a factor, and forgets whatever has not been seen for long.
func (p *Profile) age(now int64, factor float64) {
	oldest := now - Retention.Milliseconds()

	p.Operations = slices.DeleteFunc(p.Operations, func(op *operation) bool { return op.Last < oldest })
	p.Services = slices.DeleteFunc(p.Services, func(s *service) bool { return s.Last < oldest })
	maps.DeleteFunc(p.Senders, func(_ identity.Sender, last int64) bool { return last < now-Day.Milliseconds() })

	for _, op := range p.Operations {
		op.age(factor)
	}

	for _, s := range p.Services {
		s.age(now, factor)
	}

	p.byKey = nil
	p.link()
}

func (op *operation) age(factor float64) {
	op.Requests *= factor
	op.Background *= factor
	op.Rhythm.age(factor)
	op.Total = logMean{}.plus(op.Total, factor)
	op.Levels.age(factor)

	scale(op.Harmed, factor)
	scale(op.Callees, factor)
	scale(op.Calls, factor)

	for i := range op.Durations.Buckets {
		op.Durations.Buckets[i] *= factor
	}

	for owner, m := range op.ByOwner {
		if op.ByOwner[owner] = (logMean{}).plus(m, factor); m.Count < forgottenCount {
			delete(op.ByOwner, owner)
		}
	}
}
