package shop

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// latencySigma is the log-normal shape parameter. It puts p99 at about 2.3 times the median.
const latencySigma = 0.35

// random is a seeded random source. It is safe for concurrent use.
type random struct {
	mu  sync.Mutex // guards rng
	rng *rand.Rand
}

// newRandom derives an independent stream per name, so adding a service does not affect the others.
func newRandom(seed uint64, name string) *random {
	h := fnv.New64a()
	h.Write([]byte(name)) // never returns an error
	return &random{rng: rand.New(rand.NewPCG(seed, h.Sum64()))}
}

// latency samples a log-normal distribution. It is capped at eight times the median because larger
// outliers (one in 700 million) would look like a fault.
func (r *random) latency(median time.Duration) time.Duration {
	r.mu.Lock()
	z := r.rng.NormFloat64()
	r.mu.Unlock()
	return min(time.Duration(float64(median)*math.Exp(latencySigma*z)), 8*median)
}

// interarrival samples the time between events of a Poisson process with the given rate per second.
func (r *random) interarrival(rate float64) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Duration(r.rng.ExpFloat64() / rate * float64(time.Second))
}

// chance returns true with the given probability.
func (r *random) chance(probability float64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rng.Float64() < probability
}

// intN returns a uniform value in [0, n).
func (r *random) intN(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rng.IntN(n)
}
