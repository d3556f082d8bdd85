package strategy

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/services/sampling/internal/budget"
)

// Answer is what goes out to an SDK, in the very form of Jaeger's JSON: an absent branch is left out, and all else is
// there even when it is zero. SDKs look at Operations first, and at Type never.
type Answer struct {
	Type         string         `json:"strategyType"`
	Probability  *Probability   `json:"probabilisticSampling,omitempty"`
	RateLimiting *RateLimiting  `json:"rateLimitingSampling,omitempty"`
	Operations   *PerOperations `json:"operationSampling,omitempty"`
}

// The types of strategies.
const (
	Probabilistic = "PROBABILISTIC"
	RateLimited   = "RATE_LIMITING"
)

// Probability is a share of 0 to 1.
type Probability struct {
	Rate float64 `json:"samplingRate"`
}

// RateLimiting is a limit for each process.
type RateLimiting struct {
	MaxTracesPerSecond int32 `json:"maxTracesPerSecond"`
}

// PerOperations has the shares of operations, and what the others get.
type PerOperations struct {
	Default float64 `json:"defaultSamplingProbability"`
	// LowerBound is what each process samples of each operation at least, traces a second.
	LowerBound float64     `json:"defaultLowerBoundTracesPerSecond"`
	List       []Operation `json:"perOperationStrategies"`
	UpperBound float64     `json:"defaultUpperBoundTracesPerSecond"`
}

// Operation is the share of one operation.
type Operation struct {
	Name        string      `json:"operation"`
	Probability Probability `json:"probabilisticSampling"`
}

// Shares are what Adaptive has worked out: by service, then by operation.
type Shares map[string]map[string]float64

// For gives what a service is told now.
func (s *Settings) For(service string, shares Shares, now time.Time) Answer {
	rule, own := s.rule(service)
	operations := map[string]float64{}
	for _, o := range s.Default.Operations {
		operations[o.Operation] = o.Param
	}
	for _, o := range rule.Operations {
		operations[o.Operation] = o.Param
	}
	adaptive := s.Adaptive != nil && !own
	if adaptive {
		maps.Copy(operations, shares[service])
	}
	fallback, lowest := rule.Param, 0.0
	if rule.Type == rateLimiting { // where operations are told apart, only a lower bound can be said
		fallback, lowest = defaultRatio, rule.Param
	}
	if adaptive {
		lowest = s.Adaptive.MinTracesPerSecond
		if p, known := operations[budget.Others]; known {
			fallback = p
			delete(operations, budget.Others)
		}
	}
	boosted := s.boost(service, &fallback, operations, now)
	out := Answer{Type: Probabilistic}
	if rule.Type == rateLimiting && !boosted {
		out.Type, out.RateLimiting = RateLimited, &RateLimiting{int32(rule.Param)}
	} else {
		out.Probability = &Probability{fallback}
	}
	if len(operations) > 0 || adaptive {
		out.Operations = &PerOperations{Default: fallback, LowerBound: lowest, List: make([]Operation, 0, len(operations))}
		for _, name := range slices.Sorted(maps.Keys(operations)) {
			out.Operations.List = append(out.Operations.List, Operation{name, Probability{operations[name]}})
		}
	}
	return out
}

// rule gives the rule of a service, and whether it is its own.
func (s *Settings) rule(service string) (ServiceRule, bool) {
	for _, r := range s.Services {
		if r.Service == service {
			return r, true
		}
	}
	return s.Default, false
}

// boost raises the shares of a service to those of its boosts, and tells whether one is for all of it.
func (s *Settings) boost(service string, fallback *float64, operations map[string]float64, now time.Time) bool {
	var all float64
	for _, b := range s.Boosts {
		if b.Service == service && b.Operation == "" && now.Before(b.Until) {
			all = max(all, b.Probability)
		}
	}
	*fallback = max(*fallback, all)
	for name, p := range operations {
		operations[name] = max(p, all)
	}
	for _, b := range s.Boosts {
		if b.Service == service && b.Operation != "" && now.Before(b.Until) {
			p, known := operations[b.Operation]
			if !known {
				p = *fallback
			}
			operations[b.Operation] = max(p, b.Probability)
		}
	}
	return all > 0
}

// unlisted gives the threshold of operations that have no share yet.
func (s *Settings) unlisted() threshold.Threshold {
	p := defaultRatio
	if s.Default.Type == probabilistic {
		p = max(lowest, s.Default.Param)
	}
	t, err := threshold.FromProbability(p, threshold.DefaultPrecision)
	if err != nil {
		return 0 // cannot be: the settings were checked
	}
	return t
}
