package detect

import (
	"cmp"
	"math"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// observation is one window of an operation with its profile.
type observation struct {
	Entry
	operation profile.Operation
	// profile is the result of step.referenceOf. own learns the window.
	profile, own *profile.Profile
	service      *Service
	// isJudged is false while the service is too new, and if spans show the failures of a metric.
	isJudged bool

	// slow is indexed by Level. It is zero if no request is timed, or the profile has too few.
	slow [2]slowRequests
	// shift is the sum of the logarithms of the durations, relative to the usual one.
	shift float64
	// slowestOwner has added the most time.
	slowestOwner string

	// isHarmed is true if a test of the operation has an alert, and isSuspect if one has some evidence.
	isHarmed, isSuspect bool
}

// slowRequests counts the requests above one threshold.
type slowRequests struct {
	count float64
	// usual is their number in the profile, and alternative their share during a fault.
	usual, alternative float64
}

func (st *step) observe() {
	st.byOperation = make(map[profile.Operation]*observation, len(st.Entries))
	st.byOwner = map[string][]*observation{}
	st.byMetric = map[string][]*observation{}

	for _, e := range st.Entries {
		st.indexOwners(st.addObservation(e))
	}

	for _, e := range st.Metered {
		if !st.hasRoomFor(e) {
			continue
		}

		o := st.addObservation(e)
		st.byMetric[e.Metric] = append(st.byMetric[e.Metric], o)
		st.deferToSpans(o)
	}
}

func (st *step) addObservation(e Entry) *observation {
	o := &observation{Entry: e, operation: profile.OperationOf(e.Entry), service: st.serviceOf(e)}
	o.own = st.profileOf(o.operation)
	o.profile = st.referenceOf(o.operation)
	o.isJudged = st.End.Sub(o.service.Since) >= max(baseline.MinHistory, coldStart+e.Step)

	if o.hasDurations() && !st.hasDurationsInSpans(e) {
		o.judgeDurations()
	}

	st.observed = append(st.observed, o)
	st.byOperation[o.operation] = o
	return o
}

func (st *step) serviceOf(e Entry) *Service {
	id := cmp.Or(e.Metric, e.Entity)

	service := st.Services[id]
	if service == nil {
		service = &Service{Since: st.End}
		st.Services[id] = service
	}

	service.Seen = st.End
	service.IsCalled = service.IsCalled || e.Kind == otlp.KindServer && e.Metric == ""
	service.Serves = service.Serves || e.Kind == otlp.KindServer || e.Kind == otlp.KindConsumer
	return service
}

func (st *step) indexOwners(o *observation) {
	add := func(owner string) {
		if known := st.byOwner[owner]; len(known) == 0 || known[len(known)-1] != o {
			st.byOwner[owner] = append(known, o)
		}
	}

	for i := range o.profile.Usual.Charges {
		add(o.profile.Usual.Charges[i].Owner)
	}

	for i := range o.Charges {
		c := &o.Charges[i]
		if !c.IsUsed(o.Index) {
			continue
		}

		add(c.Owner)

		if service := st.Services[c.Owner]; service != nil && c.Part == evidence.PartSelf && c.Owner != o.Entity {
			service.Serves = true
		}
	}
}

// hasDurations reports whether the window and the profile have enough timed requests to be compared.
func (o *observation) hasDurations() bool {
	return o.profile.Usual.Timed >= minTimed && o.Timed[o.Index] > 0
}

// judgeDurations counts the slow requests of o. A mildly slow one is among the slower quarter, and takes half as
// long again as the median. A grossly slow one lies far out in the tail.
func (o *observation) judgeDurations() {
	usual, latency := &o.profile.Usual, o.profile.Latency
	floor := latency.Median + o.minDelay()

	mild := profile.Position(max(floor, baseline.LatencyFactor*latency.Median, latency.P75))
	gross := profile.Position(max(floor, baseline.GrossFactor*latency.Median, 2*latency.P90))

	for _, b := range profile.Durations(o.Entry.Entry, o.Index) {
		o.slow[Mild].count += b.Count * profile.Above(b.Index, mild)
		o.slow[Gross].count += b.Count * profile.Above(b.Index, gross)
		o.shift += b.Count * (profile.Log(b.Index) - latency.Center)
	}

	o.slow[Mild].usual = usual.Durations.CountAbove(mild)
	o.slow[Mild].alternative = usual.Durations.CountAbove(mild-evidence.BucketsPerOctave*math.Log2(mildSlowdown)) / usual.Timed
	o.slow[Gross].usual = usual.Durations.CountAbove(gross)

	most := math.Inf(-1)
	for _, charges := range o.Owners {
		if added := o.addedSeconds(charges); added > most && charges[0].Owner != "" {
			most = added
			o.slowestOwner = charges[0].Owner
		}
	}
}

// minDelay returns the shortest added time in seconds that is harm. Nobody waits for the result of a message as
// for a response.
func (o *observation) minDelay() float64 {
	if o.Kind == otlp.KindConsumer {
		return harm.NoticeableDelay.Seconds()
	}
	return baseline.LatencyIncrease
}

// addedSeconds returns the time that the timed requests spent in the charges of one owner beyond the usual time.
func (o *observation) addedSeconds(charges []*evidence.Charge) (seconds float64) {
	if len(charges) == 0 {
		return 0
	}

	for _, c := range charges {
		seconds += c.Seconds[o.Index]
	}
	return seconds - o.Timed[o.Index]*o.profile.Seconds(charges[0].Owner)
}

// callSeconds returns the time that the calls of some charges would have taken at their usual duration, and their
// further time. It omits a charge with too few usual calls.
func (o *observation) callSeconds(charges []*evidence.Charge) (usual, added float64) {
	for _, c := range charges {
		callsPerRequest := o.profile.Calls(c)
		if callsPerRequest*o.profile.Usual.Timed < minTimed {
			continue
		}

		seconds := c.Calls[o.Index] * o.profile.Amount(harm.Slow, c) / callsPerRequest

		usual += seconds
		added += c.Seconds[o.Index] - seconds
	}

	return usual, added
}

// isSlowIn reports whether an owner is responsible for the slow requests of o. Besides the one that added the most,
// that is any whose own time has doubled and has added a relevant part of the usual duration.
func (o *observation) isSlowIn(owner string, addedSeconds float64) bool {
	const minShare = (baseline.LatencyFactor - 1) / 2

	perRequest := addedSeconds / o.Timed[o.Index]
	return owner == o.slowestOwner || perRequest >= max(o.minDelay(), minShare*o.profile.Seconds(""), o.profile.Seconds(owner))
}

func (o *observation) chargesOf(owner string) []*evidence.Charge {
	for _, charges := range o.Owners {
		if charges[0].Owner == owner {
			return charges
		}
	}
	return nil
}

// isChronic reports whether the operation has failed for as long as it is known.
func isChronic(p *profile.Profile) bool {
	requests, failed := p.Usual.Requests, p.Usual.Harmed(harm.Failed, "")
	return requests >= minTimed && failed >= chronicShare*requests || requests >= minFailures && failed >= requests
}

// staysChronic reports whether the profile is chronic after it has learned the held requests and the window.
func (o *observation) staysChronic() bool {
	p := o.profile
	requests := p.Usual.Requests + p.Held.Requests + o.Requests[o.Index]
	failed := p.Usual.Harmed(harm.Failed, "") + p.Held.Harmed(harm.Failed, "")

	for i := range o.Charges {
		failed += o.Charges[i].Failed[o.Index]
	}

	return requests >= minTimed && failed > chronicShare*requests
}

// hasNeverSucceeded reports whether a rare operation is as old as its service, and has had only failures and
// rejections. It had too few requests in the first windows to be learned from them.
func (o *observation) hasNeverSucceeded() bool {
	// The first of minFailures random requests comes later than this many of their mean distances in 4% of cases.
	const maxDistances = 8

	p := o.profile

	var requests, succeeded float64
	for _, sums := range []*profile.Sums{&p.Usual, &p.Held} {
		requests += sums.Requests + sums.Harmed(harm.Rejected, "")
		succeeded += sums.Requests - sums.Harmed(harm.Failed, "")
	}

	if requests < minFailures || requests > minTimed || succeeded > 0 {
		return false
	}

	distance := p.Seen.Sub(p.Since).Seconds() / (requests - 1)
	return p.Since.Sub(o.service.Since).Seconds() <= baseline.MinHistory.Seconds()+maxDistances*distance
}
