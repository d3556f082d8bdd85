package analysis

import (
	"encoding/json"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/rca"
)

// Facts holds the comparisons that an analysis has ranked, so that its bundle gives the same result. It is safe for
// concurrent use.
type Facts struct {
	// source is nil in a bundle.
	source rca.FactSource

	mu   sync.Mutex // guards used
	used []*rca.Comparison
}

// NewFacts returns Facts that read from a source.
func NewFacts(source rca.FactSource) *Facts { return &Facts{source: source} }

// get implements rca.FactSource. A bundle answers with the comparison that has most of the period and of the services of
// a query, because its incidents are found again without the stored ones.
func (f *Facts) get(q rca.Query) (best *rca.Comparison) {
	used := f.list()

	if at := slices.IndexFunc(used, func(c *rca.Comparison) bool { return c.Query.Equal(q) }); at >= 0 {
		return used[at]
	}

	if f.source != nil {
		return f.read(q)
	}

	var bestFit float64

	for _, c := range used {
		if fit := fitOf(c.Query, q); fit > bestFit {
			best = c
			bestFit = fit
		}
	}

	return best
}

func (f *Facts) read(q rca.Query) *rca.Comparison {
	found := f.source(q)

	f.mu.Lock()
	defer f.mu.Unlock()

	if found != nil {
		f.used = append(f.used, found)
	}

	return found
}

func (f *Facts) list() []*rca.Comparison {
	f.mu.Lock()
	defer f.mu.Unlock()

	return slices.Clone(f.used)
}

// fitOf returns the product of the shares of the period and of the services that two queries have in common. It is 0
// if they share less than half of the period of a.
func fitOf(a, b rca.Query) float64 {
	overlap := min(a.Period.End, b.Period.End).Sub(max(a.Period.Start, b.Period.Start))
	if overlap <= 0 || 2*overlap < a.Period.Duration() {
		return 0
	}

	services := 1.0

	if len(a.Services) > 0 && len(b.Services) > 0 {
		shared := slices.DeleteFunc(slices.Clone(a.Services), func(id string) bool { return !slices.Contains(b.Services, id) })
		services = float64(len(shared)) / float64(max(len(a.Services), len(b.Services)))
	}

	return services * overlap.Seconds() / max(a.Period.Duration(), b.Period.Duration()).Seconds()
}

// MarshalJSON implements json.Marshaler.
func (f *Facts) MarshalJSON() ([]byte, error) { return json.Marshal(f.list()) }

// UnmarshalJSON implements json.Unmarshaler. It rejects facts that cannot be ranked.
func (f *Facts) UnmarshalJSON(data []byte) error {
	if err := json.Unmarshal(data, &f.used); err != nil {
		return err
	}

	f.used = slices.DeleteFunc(f.used, func(c *rca.Comparison) bool { return c == nil })

	for _, c := range f.used {
		if err := c.Validate(); err != nil {
			return err
		}
	}

	return nil
}
