package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/sampling/policy/limit"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// Outcome is the judgement on one trace.
type Outcome struct {
	// Keep is the verdict.
	Keep bool
	// Matched tells that a policy matched and none drops: without, there is no threshold.
	Matched bool
	// Threshold is the outgoing one.
	Threshold threshold.Threshold
	// Policy names the one that drops, or the one with the smallest threshold, the first of equals; empty when none matched.
	Policy string
	// Reason is a sentence of at most 256 bytes. A set has few different ones, so they can be kept once for many traces.
	Reason string
}

// Memory is what one who judges keeps from batch to batch: what budgets have left, what matched them, and space that is used
// again. It goes from set to set. The zero value is ready; one goroutine uses it.
type Memory struct {
	// Share is the part of each budget that may be spent here, where several judge at the same time; 0 is all of it. It matters
	// until thresholds for the traffic as it is now come with a set.
	Share float64

	set      *Set
	purses   []purse // by budget of the set
	keys     map[keyName]*key
	counts   map[string]int // keys by policy
	text     []byte
	claims   []claim
	items    []limit.Item
	verdicts []verdict
	outcomes []Outcome
}

// verdict is the best policy so far.
type verdict struct {
	policy    int
	drop      bool
	threshold threshold.Threshold
}

// offer makes a policy the best one if its threshold is smaller, or the same and it comes first.
func (v *verdict) offer(policy int, t threshold.Threshold) {
	if v.policy == none || t < v.threshold || t == v.threshold && policy < v.policy {
		v.policy, v.threshold = policy, t
	}
}

// Judge judges traces that were settled at about the same time, now. What it gives is part of m and good until m is used
// again.
func (s *Set) Judge(m *Memory, now time.Time, traces []Trace) []Outcome {
	m.use(s)
	m.claims, m.verdicts, m.outcomes = m.claims[:0], m.verdicts[:0], m.outcomes[:0]
	for i := range traces {
		m.verdicts = append(m.verdicts, s.match(m, now, traces, i))
	}
	if len(m.claims) > 0 {
		for b := range s.budgets {
			m.share(b, now, traces)
		}
	}
	for i := range traces {
		m.outcomes = append(m.outcomes, s.outcome(&traces[i], m.verdicts[i]))
	}
	return m.outcomes
}

// use makes m one for s. What is left of a budget stays with its name.
func (m *Memory) use(s *Set) {
	if m.set == s {
		return
	}
	purses := make([]purse, len(s.budgets))
	for i, b := range s.budgets {
		for j := range m.purses {
			if m.set.budgets[j].name == b.name {
				purses[i] = m.purses[j]
			}
		}
	}
	m.set, m.purses = s, purses
	if m.keys == nil {
		m.keys, m.counts = map[keyName]*key{}, map[string]int{}
	}
	for name, k := range m.keys {
		k.threshold = s.threshold(name)
	}
}

// match finds the best policy without a budget for trace i, and claims the budgets of the others.
func (s *Set) match(m *Memory, now time.Time, traces []Trace, i int) verdict {
	t, best, matched, taken, before := &traces[i], verdict{policy: none}, false, uint32(0), len(m.claims)
	for n := range s.policies {
		p := &s.policies[n]
		switch {
		case p.otherwise && matched:
			continue
		case p.drop:
		case p.budget != none:
			if taken&(1<<p.budget) != 0 {
				continue
			}
		case best.policy != none && p.threshold >= best.threshold:
			continue
		}
		if !p.applies(t, now) {
			continue
		}
		matched = true
		switch {
		case p.drop:
			m.claims = m.claims[:before]
			return verdict{policy: n, drop: true}
		case p.budget != none:
			taken |= 1 << p.budget
			m.claims = append(m.claims, claim{i, n, p.budget, m.keyOf(p, t)})
		default:
			best.offer(n, p.threshold)
		}
	}
	return best
}

func (s *Set) outcome(t *Trace, v verdict) Outcome {
	if v.policy == none {
		return Outcome{Reason: "no policy matches"}
	}
	p := &s.policies[v.policy]
	if v.drop {
		return Outcome{Policy: p.name, Reason: p.reasons.dropped}
	}
	o := Outcome{Matched: true, Policy: p.name, Threshold: max(v.threshold, t.Incoming)}
	o.Keep = o.Threshold.Keeps(t.Randomness)
	o.Reason = p.reasons.of(o.Keep, t.Incoming != 0 && t.Incoming >= v.threshold)
	return o
}
