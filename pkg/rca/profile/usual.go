package profile

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// rateMemory is the time in which the weight of a request in Rate falls by the factor e. Traffic follows the time of
// day, so it is far shorter than the memory of a profile.
const rateMemory = 5 * time.Minute

// Rate is an exponentially weighted moving average of the usual requests per second.
type Rate struct {
	Requests, Seconds float64
	// Time is the end of the last window that was added or skipped.
	Time evidence.Time
}

// add adds the requests between r.Time and a later time.
func (r *Rate) add(end evidence.Time, requests float64) {
	if period := end.Sub(r.Time).Seconds(); r.Time != 0 && period > 0 {
		kept := math.Exp(-period / rateMemory.Seconds())
		seconds := (1 - kept) * rateMemory.Seconds()

		r.Requests = kept*r.Requests + requests*seconds/period
		r.Seconds = kept*r.Seconds + seconds
	}

	r.Time = end
}

// RequestsPerSecond implements harm.Normal.
func (p *Profile) RequestsPerSecond() float64 {
	if p.Rate.Seconds == 0 {
		return 0
	}
	return p.Rate.Requests / p.Rate.Seconds
}

// Summary returns a copy of p that has only what harm.Normal needs. It must not learn.
func (p *Profile) Summary() Profile {
	return Profile{
		Seen:    p.Seen,
		Usual:   Sums{Requests: p.Usual.Requests, Timed: p.Usual.Timed, Charges: slices.Clone(p.Usual.Charges)},
		Latency: p.Latency,
		Rate:    p.Rate,
	}
}

// Including returns a copy of p whose usual requests include those of other profiles. It has no rate, and must not learn.
func (p *Profile) Including(others []*Profile) *Profile {
	all := *p
	all.Usual = Sums{}
	all.Rate = Rate{}

	// The differences between the operations are no drift.
	var drift float64

	for _, part := range append([]*Profile{p}, others...) {
		all.Usual.add(&part.Usual)
		drift += part.Latency.Drift * part.Usual.Timed

		// Each weight is an upper estimate.
		if all.Weight == 0 || part.Weight > 0 && part.Weight < all.Weight {
			all.Weight = part.Weight
		}
	}

	all.Latency = all.Usual.Durations.summary()
	all.Latency.Drift = drift / max(1, all.Usual.Timed)

	return &all
}
