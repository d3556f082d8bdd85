package strategy

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/sampling/budget"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// Response is a sampling strategy in Jaeger's JSON format: absent strategies are omitted, but zero
// values are not. SDKs give Operations precedence and ignore Type.
type Response struct {
	Type         string         `json:"strategyType"`
	Probability  *Probability   `json:"probabilisticSampling,omitempty"`
	RateLimiting *RateLimiting  `json:"rateLimitingSampling,omitempty"`
	Operations   *PerOperations `json:"operationSampling,omitempty"`
}

// Values of Response.Type.
const (
	Probabilistic = "PROBABILISTIC"
	RateLimited   = "RATE_LIMITING"
)

// Probability is a sampling probability between 0 and 1.
type Probability struct {
	Rate float64 `json:"samplingRate"`
}

// RateLimiting is a per-process rate limit.
type RateLimiting struct {
	MaxTracesPerSecond int32 `json:"maxTracesPerSecond"`
}

// PerOperations holds per-operation probabilities and the default for other operations.
type PerOperations struct {
	Default float64 `json:"defaultSamplingProbability"`
	// LowerBound is the minimum traces per second for each operation and process.
	LowerBound float64     `json:"defaultLowerBoundTracesPerSecond"`
	List       []Operation `json:"perOperationStrategies"`
	UpperBound float64     `json:"defaultUpperBoundTracesPerSecond"`
}

// Operation is the sampling probability of one operation.
type Operation struct {
	Name        string      `json:"operation"`
	Probability Probability `json:"probabilisticSampling"`
}

// Probabilities holds adaptive sampling probabilities by service and operation.
type Probabilities map[string]map[string]float64

// For returns the strategy of a service at the given time.
func (s *Settings) For(service string, probabilities Probabilities, now time.Time) Response {
	rule, explicit := s.rule(service)
	operations := map[string]float64{}
	for _, o := range s.Default.Operations {
		operations[o.Operation] = o.Param
	}
	for _, o := range rule.Operations {
		operations[o.Operation] = o.Param
	}
	adaptive := s.Adaptive != nil && !explicit
	if adaptive {
		maps.Copy(operations, probabilities[service])
	}
	fallback, lowerBound := rule.Param, 0.0
	if rule.Type == rateLimiting { // per-operation strategies can express a rate only as a lower bound
		fallback, lowerBound = defaultRatio, rule.Param
	}
	if adaptive {
		lowerBound = s.Adaptive.MinTracesPerSecond
		if p, known := operations[budget.OverflowKey]; known {
			fallback = p
			delete(operations, budget.OverflowKey)
		}
	}
	boosted := s.boost(service, &fallback, operations, now)
	out := Response{Type: Probabilistic}
	if rule.Type == rateLimiting && !boosted {
		out.Type, out.RateLimiting = RateLimited, &RateLimiting{int32(rule.Param)}
	} else {
		out.Probability = &Probability{fallback}
	}
	if len(operations) > 0 || adaptive {
		out.Operations = &PerOperations{Default: fallback, LowerBound: lowerBound, List: make([]Operation, 0, len(operations))}
		for _, name := range slices.Sorted(maps.Keys(operations)) {
			out.Operations.List = append(out.Operations.List, Operation{name, Probability{operations[name]}})
		}
	}
	return out
}

// rule returns the rule of a service and whether it is configured explicitly.
func (s *Settings) rule(service string) (ServiceRule, bool) {
	for _, r := range s.Services {
		if r.Service == service {
			return r, true
		}
	}
	return s.Default, false
}

// boost applies the active boosts of a service and reports whether one covers all its operations.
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

// defaultThreshold returns the threshold of operations without an adaptive probability.
func (s *Settings) defaultThreshold() threshold.Threshold {
	p := defaultRatio
	if s.Default.Type == probabilistic {
		p = max(minProbability, s.Default.Param)
	}
	t, err := threshold.FromProbability(p, threshold.DefaultPrecision)
	if err != nil {
		return 0 // unreachable: Parse validated the probability
	}
	return t
}
