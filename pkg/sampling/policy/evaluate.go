package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/sampling/budget"
	"github.com/triflow/triflow/pkg/sampling/policy/limit"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// Outcome is the sampling decision for one trace.
type Outcome struct {
	Keep bool
	// Matched is set if a policy matched and no drop policy did.
	Matched bool
	// Threshold is the outgoing threshold. It is valid only if Matched is set.
	Threshold threshold.Threshold
	// Policy names the matching drop policy, or else the first policy with the lowest threshold. It
	// is empty if none matched.
	Policy string
	// Reason explains the decision in at most 256 bytes. A set has few distinct reasons, so they
	// can be interned.
	Reason string
}

// State holds the budget allowances, traffic counters and scratch buffers that persist across
// batches and policy sets. The zero value is ready to use. It is not safe for concurrent use.
type State struct {
	// Share is this evaluator's fraction of each budget; 0 means 1. It limits spending until a set
	// with thresholds for the current traffic arrives.
	Share float64

	set      *Set
	buckets  []tokenBucket // parallel to set.budgets
	keys     map[budget.Key]*keyState
	counts   map[string]int // number of keys per policy
	keyBuf   []byte
	claims   []claim
	items    []limit.Item
	verdicts []verdict
	outcomes []Outcome
}

// verdict is the best match so far.
type verdict struct {
	policy    int
	drop      bool
	threshold threshold.Threshold
}

// offer selects policy if its threshold is lower. Ties go to the earlier policy.
func (v *verdict) offer(policy int, t threshold.Threshold) {
	winsTie := t == v.threshold && policy < v.policy
	if v.policy == none || t < v.threshold || winsTie {
		v.policy, v.threshold = policy, t
	}
}

// Evaluate decides a batch of traces at time now. The result is valid until m is used again.
func (s *Set) Evaluate(m *State, now time.Time, traces []Trace) []Outcome {
	m.use(s)
	m.claims = m.claims[:0]
	m.verdicts = m.verdicts[:0]
	m.outcomes = m.outcomes[:0]
	for i := range traces {
		m.verdicts = append(m.verdicts, s.match(m, now, traces, i))
		traces[i].decoded = nil
	}
	if len(m.claims) > 0 {
		for b := range s.budgets {
			m.applyBudget(b, now, traces)
		}
	}

	for i := range traces {
		m.outcomes = append(m.outcomes, s.outcome(&traces[i], m.verdicts[i]))
	}
	return m.outcomes
}

// use switches st to s, carrying over budget allowances by name.
func (st *State) use(s *Set) {
	if st.set == s {
		return
	}

	buckets := make([]tokenBucket, len(s.budgets))
	for i, b := range s.budgets {
		for j := range st.buckets {
			if st.set.budgets[j].Name == b.Name {
				buckets[i] = st.buckets[j]
			}
		}
	}

	st.set, st.buckets = s, buckets
	if st.keys == nil {
		st.keys, st.counts = map[budget.Key]*keyState{}, map[string]int{}
	}

	for name, k := range st.keys {
		k.threshold = s.thresholds.Lookup(name)
	}
}

// match returns the best policy without a budget for trace i, and records claims for matching
// policies with a budget.
func (s *Set) match(m *State, now time.Time, traces []Trace, i int) verdict {
	t := &traces[i]
	best := verdict{policy: none}
	before := len(m.claims)
	var matched bool
	var taken uint32 // bit set of the budgets that t has a claim on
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
		case best.policy != none && p.thresholdFor(t) >= best.threshold:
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
			best.offer(n, p.thresholdFor(t))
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
	o.Reason = p.reasons.pick(o.Keep, t.Incoming != 0 && t.Incoming >= v.threshold)
	return o
}
