package baseline

import (
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minSamples is the number of samples that one pause or burst cannot produce.
	minSamples = 3
	// maxPeerError is the significance level of ComparePeers. It allows for tens of measures per entity.
	maxPeerError = 0.001
	// minAlike is the common time below which the absence of a difference shows nothing.
	minAlike = time.Minute
	// minPeriod is the shortest period whose samples count as simultaneous.
	minPeriod = 30 * time.Second
)

// Sample is a measurement of a suspected instance or of one of its peers.
type Sample struct {
	Time evidence.Time
	// Value is not negative, and an increase is harmful. Weight is the number of events behind it.
	Value, Weight float64
	Suspect       bool
}

// Outcome is the conclusion of ComparePeers. Of several outcomes, the largest holds.
type Outcome int

// The outcomes.
const (
	Unmeasured Outcome = iota // too few samples are simultaneous
	Alike                     // the suspects are not worse by a relevant amount
	Undecided                 // they are, but that may be chance
	Worse
)

// Contrast is the result of ComparePeers.
type Contrast struct {
	Outcome Outcome
	// Suspects and Peers are the means over the same periods.
	Suspects, Peers float64
}

// PeerTest describes a measure for ComparePeers.
type PeerTest struct {
	Effect Effect
	// Step is the sampling interval.
	Step time.Duration
	// Events is true for an error ratio or rate. Other values are tested on a logarithmic scale.
	Events bool
}

// ComparePeers tests whether the suspects have higher values than their peers at the same time, so that
// whatever affects both cancels out. It is the t-test of a weighted linear model with a fixed effect for
// each period (a randomized block design).
func (t PeerTest) ComparePeers(samples []Sample) Contrast {
	common := commonRange(samples)
	if common.Duration() < MinDuration/2 {
		return Contrast{}
	}

	blocks := t.blocks(samples, common)
	raw := fit(blocks, func(v float64) float64 { return v })
	c := Contrast{Suspects: raw.peers + raw.difference, Peers: raw.peers}
	limit := t.Effect.Limit(c.Peers)
	suspects := slices.DeleteFunc(slices.Concat(blocks...), func(s Sample) bool { return !s.Suspect })

	switch {
	case len(suspects) < minSamples, c.Suspects <= limit && common.Duration() < minAlike:
		return Contrast{}
	case c.Suspects <= limit:
		c.Outcome = Alike
		return c
	}

	scaled := raw
	if !t.Events {
		offset := max(t.Effect.Increase, limit/GrossFactor) / GrossFactor // keeps values near zero finite
		scaled = fit(blocks, func(v float64) float64 { return math.Log(v + offset) })
	}

	c.Outcome = Undecided
	high := slices.DeleteFunc(suspects, func(s Sample) bool { return s.Value <= limit })
	if len(high) >= minSamples && scaled.pValue < maxPeerError {
		c.Outcome = Worse
	}
	return c
}

// commonRange returns the first and last time at which both suspects and peers were running. Its
// duration is not positive if there is none.
func commonRange(samples []Sample) evidence.Range {
	extents := map[bool]evidence.Range{}
	for _, s := range samples {
		r, seen := extents[s.Suspect]
		if !seen {
			r.Start = s.Time
		}

		extents[s.Suspect] = evidence.Range{Start: min(r.Start, s.Time), End: max(r.End, s.Time)}
	}
	return evidence.Range{Start: max(extents[true].Start, extents[false].Start), End: min(extents[true].End, extents[false].End)}
}

// blocks groups the samples in r by period. Every block has both suspects and peers.
func (t PeerTest) blocks(samples []Sample, r evidence.Range) (blocks [][]Sample) {
	index := map[int]int{}

	for _, s := range samples {
		if s.Time < r.Start || s.Time > r.End || s.Weight <= 0 {
			continue
		}

		k := int(s.Time.Sub(r.Start) / max(t.Step, minPeriod))
		if _, ok := index[k]; !ok {
			index[k] = len(blocks)
			blocks = append(blocks, nil)
		}

		blocks[index[k]] = append(blocks[index[k]], s)
	}
	return slices.DeleteFunc(blocks, func(block []Sample) bool {
		return !slices.ContainsFunc(block, func(s Sample) bool { return s.Suspect != block[0].Suspect })
	})
}

// estimate is the mean of the peers, the excess of the suspects, and the one-sided p-value of that.
type estimate struct{ peers, difference, pValue float64 }

// fit estimates the model by least squares, after applying scale to the values.
func fit(blocks [][]Sample, scale func(float64) float64) (e estimate) {
	var precision, squares float64
	freedom := -1
	for _, block := range blocks {
		var suspects, peers tally
		for _, s := range block {
			if weighted := (tally{scale(s.Value) * s.Weight, s.Weight}); s.Suspect {
				suspects = suspects.plus(weighted)
			} else {
				peers = peers.plus(weighted)
			}
		}

		all := suspects.plus(peers)
		for _, s := range block {
			deviation := scale(s.Value) - all.rate()
			squares += s.Weight * deviation * deviation
		}

		weight := suspects.count * peers.count / all.count
		precision += weight
		e.peers += weight * peers.rate()
		e.difference += weight * (suspects.rate() - peers.rate())
		freedom += len(block) - 1
	}

	e.peers /= precision
	e.difference /= precision
	variance := max(0, squares-precision*e.difference*e.difference) / float64(freedom)
	statistic := e.difference / math.Sqrt(variance/precision)
	e.pValue = 1
	if freedom > 0 && statistic > 0 {
		e.pValue = distuv.StudentsT{Sigma: 1, Nu: float64(freedom)}.Survival(statistic)
	}
	return e
}
