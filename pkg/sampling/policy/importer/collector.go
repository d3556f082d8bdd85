package importer

import (
	"fmt"
	"math"
	"slices"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// maxAlternatives bounds the product of chained processors. It equals the policy limit of a set.
const maxAlternatives = 100

// collector translates the tail_sampling processor of Collector v0.161 with default feature gates.
type collector struct{ builder }

// alternative is one way in which a trace can be kept.
type alternative struct {
	selection
	name   string
	source setting
}

// Collector translates the tail sampling of an OpenTelemetry Collector YAML configuration, or the
// settings of a single tail_sampling processor. The error lists every unsupported setting.
func Collector(b []byte) (*samplingv1.PolicySet, Report, error) {
	root, err := parse(b)
	if err != nil {
		return nil, nil, fmt.Errorf("read Collector configuration: %w", err)
	}

	c := &collector{}
	chain, err := c.samplers(root)
	if err != nil {
		return nil, nil, fmt.Errorf("read Collector configuration: %w", err)
	}

	kept := c.processor(chain[0])
	for _, next := range chain[1:] {
		kept = c.intersect(kept, c.processor(next))
		if len(kept) > maxAlternatives {
			return nil, nil, fmt.Errorf("%s: the chained processors require more than %d policies", next.path, maxAlternatives)
		}
	}

	for i, a := range kept {
		// All policies share one randomness, so of two samples one always contains the other.
		for _, b := range kept[:i] {
			if !a.sampleWithin(b.selection) && !b.sampleWithin(a.selection) {
				c.reject(a.source, "samples independently of policy %q; use the same hash_salt", b.name)
				break
			}
		}

		c.add(a.source, a.policy(c.name(a.name)), a.limit)
	}

	return c.finish(chain...)
}

// intersect returns the alternatives of two processors in series.
func (c *collector) intersect(first, second []alternative) (both []alternative) {
	for _, a := range first {
		if a.limit != nil {
			c.reject(a.source, "a rate limit is supported only in the last processor of a pipeline")
			continue
		}

		for _, b := range second {
			both = append(both, alternative{c.then(b.source, a.selection, b.selection), a.name + "/" + b.name, b.source})
		}
	}
	return both
}

// processor adds the drop policies of a processor to the set and returns its other policies.
func (c *collector) processor(s setting) (kept []alternative) {
	for _, p := range s.get("policies").list() {
		switch name := p.get("name").text(); p.get("type").text() {
		case "composite":
			kept = append(kept, c.composite(name, p.get("composite"))...)
		case "drop":
			c.drop(name, p)
		default:
			kept = append(kept, alternative{c.parseSelection(p), name, p})
		}
	}
	c.options(s, kept)

	for _, a := range kept {
		if a.never {
			c.report(a.source, Ignored, "the policy keeps no traces")
		}
	}
	return slices.DeleteFunc(kept, func(a alternative) bool { return a.never })
}

// options checks the settings of a processor other than its policies.
func (c *collector) options(s setting, kept []alternative) {
	c.ignore(s, "set by --assembly-trace-idle-timeout and --assembly-trace-max-wait", "decision_wait", "decision_wait_after_root_received")
	c.ignore(s, "Triflow manages its own buffers", "num_traces", "block_on_overflow", "expected_new_traces_per_sec",
		"decision_cache", "tail_storage", "drop_pending_traces_on_shutdown", "num_shards")
	if size := s.get("maximum_trace_size_bytes"); size.number() != 0 {
		c.reject(size, "policies cannot drop traces by size")
	}

	if strategy := s.get("sampling_strategy"); strategy.text() != "" && strategy.text() != "trace-complete" {
		c.reject(strategy, "must be trace-complete, got %q", strategy.text())
	}

	firstMatch := s.get("sample_on_first_match").isTrue()
	for i, a := range kept {
		if a.limit == nil {
			continue
		}

		if firstMatch && i > 0 {
			c.report(a.source, Approximated, "despite sample_on_first_match, the limit also counts traces that earlier policies keep")
		}

		for _, b := range kept {
			if len(b.ratios) > 0 {
				c.report(a.source, Approximated, "the limit prefers the traces that policy %q keeps, so together they keep fewer traces", b.name)
				break
			}
		}
	}
}

func (c *collector) drop(name string, s setting) {
	switch dropped := c.conjunction(s.get("drop").get("drop_sub_policy")); {
	case dropped.never:
		c.report(s, Ignored, "the policy drops no traces")
	case dropped.partial():
		c.reject(s, "a probabilistic policy or rate limit is unsupported within drop; use a policy that keeps the remaining fraction")
	default:
		p := dropped.policy(c.name(name))
		p.Share = &samplingv1.Policy_Drop{Drop: true}
		c.add(s, p, nil)
	}
}

// composite gives each sub-policy its own limit, because the Collector charges a trace to the first
// match and does not redistribute unused capacity.
func (c *collector) composite(name string, s setting) (kept []alternative) {
	c.ignore(s, "the Collector uses the order of composite_sub_policy", "policy_order")
	total, subPolicies := s.get("max_total_spans_per_second").integer(), s.get("composite_sub_policy").list()
	percent := map[string]float64{}
	for _, a := range s.get("rate_allocation").list() {
		percent[a.get("policy").text()] = a.get("percent").integer()
	}
	var unmatched selection
	for _, p := range subPolicies {
		subName, matched := p.get("name").text(), c.parseSelection(p)
		if matched.partial() {
			c.reject(p, "sub-policy %q: a probabilistic policy or rate limit is unsupported within composite", subName)
			continue
		}

		rate := math.Floor(total / float64(len(subPolicies)))
		if percent[subName] > 0 {
			rate = math.Floor(total * min(percent[subName]/100, 1))
		}

		limit := c.limit(p, &samplingv1.Budget{Target: &samplingv1.Budget_SpansPerSecond{SpansPerSecond: rate}}, rate, rate)
		kept = append(kept, alternative{c.then(p, c.then(p, unmatched, matched), limit), name + "/" + subName, p})
		unmatched = c.then(p, unmatched, c.negate(p, matched))
	}
	return kept
}
