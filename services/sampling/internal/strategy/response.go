package strategy

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	jaegerv2 "github.com/jaegertracing/jaeger-idl/proto-gen/api_v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/protoadapt"

	"github.com/triflow/triflow/pkg/sampling/budget"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// Response is a sampling strategy. SDKs give OperationSampling precedence and ignore StrategyType.
type Response = jaegerv2.SamplingStrategyResponse

// MarshalResponse returns r in Jaeger's JSON format: absent strategies are omitted, but zero values
// are not.
func MarshalResponse(r *Response) (json.RawMessage, error) {
	return protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(protoadapt.MessageV2Of(r))
}

// Probabilities holds adaptive sampling probabilities by service and operation.
type Probabilities map[string]map[string]float64

// For returns the strategy of a service at the given time.
func (s *Settings) For(service string, probabilities Probabilities, now time.Time) *Response {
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
	out := &Response{StrategyType: jaegerv2.SamplingStrategyType_PROBABILISTIC}
	if rule.Type == rateLimiting && !boosted {
		out.StrategyType = jaegerv2.SamplingStrategyType_RATE_LIMITING
		out.RateLimitingSampling = &jaegerv2.RateLimitingSamplingStrategy{MaxTracesPerSecond: int32(rule.Param)}
	} else {
		out.ProbabilisticSampling = &jaegerv2.ProbabilisticSamplingStrategy{SamplingRate: fallback}
	}
	if len(operations) > 0 || adaptive {
		all := &jaegerv2.PerOperationSamplingStrategies{DefaultSamplingProbability: fallback, DefaultLowerBoundTracesPerSecond: lowerBound}
		for _, name := range slices.Sorted(maps.Keys(operations)) {
			all.PerOperationStrategies = append(all.PerOperationStrategies, &jaegerv2.OperationSamplingStrategy{
				Operation: name, ProbabilisticSampling: &jaegerv2.ProbabilisticSamplingStrategy{SamplingRate: operations[name]},
			})
		}

		out.OperationSampling = all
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
