package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/sampling/budget"
	"github.com/triflow/triflow/pkg/sampling/policy/limit"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// defaultBurst is how long unused budget accumulates. A shorter period would throttle traffic that is
	// merely uneven.
	defaultBurst = 10 * time.Second
	// burstTraces is the burst size of a ratio budget.
	burstTraces = 1000
	// minAllowance is the budget that is always available, so that no trace has probability zero.
	minAllowance = time.Millisecond
)

// budgetLimit is a budget with the time for which its unused allowance accumulates.
type budgetLimit struct {
	budget.Budget
	burst time.Duration
}

func (b *budgetLimit) cost(t *Trace) float64 {
	return max(b.Unit.Value(budget.Amount{Traces: 1, Spans: float64(t.Count), Bytes: float64(t.Bytes)}), 1)
}

// tokenBucket tracks the remaining allowance of a budget. The zero value is full.
type tokenBucket struct {
	spent   float64
	updated time.Time
}

// allow refills the bucket and returns the available amount, which is always positive. matched is
// the adjusted count of the batch.
func (tb *tokenBucket) allow(b *budgetLimit, share float64, now time.Time, matched float64) float64 {
	if b.Unit == budget.Ratio {
		tb.spent -= b.Target * matched
		return max(burstTraces-tb.spent, b.Target)
	}

	rate := b.Target * share
	if passed := now.Sub(tb.updated); passed > 0 {
		tb.spent = max(0, tb.spent-rate*passed.Seconds())
		tb.updated = now
	}
	return max(rate*b.burst.Seconds()-tb.spent, rate*minAllowance.Seconds())
}

// claim records that a trace matched a policy with a budget.
type claim struct {
	trace  int
	policy int
	budget int
	key    *keyState
}

// keyState holds the threshold of one policy key and its traffic since the last report.
type keyState struct {
	threshold            threshold.Threshold
	traces, spans, bytes float64
}

// count adds a trace, weighted by upstream sampling. The weight is capped by the key's threshold,
// to avoid reserving budget for traces that never arrive.
func (k *keyState) count(t *Trace) {
	n := min(t.Incoming, k.threshold).AdjustedCount()
	k.traces += n
	k.spans += n * float64(t.Count)
	k.bytes += n * float64(t.Bytes)
}

// applyBudget assigns thresholds to the traces that claim budget b.
func (st *State) applyBudget(b int, now time.Time, traces []Trace) {
	target, matched := &st.set.budgets[b], 0.0
	st.items = st.items[:0]
	for _, c := range st.claims {
		if c.budget != b {
			continue
		}

		t := &traces[c.trace]
		c.key.count(t)
		matched += t.Incoming.AdjustedCount()
		if base := max(c.key.threshold, t.Incoming); base.Keeps(t.Randomness) {
			st.items = append(st.items, limit.Item{Randomness: t.Randomness, Base: base, Cost: target.cost(t)})
		}
	}

	if matched == 0 {
		return
	}

	share := st.Share
	if share <= 0 {
		share = 1
	}

	bucket := &st.buckets[b]
	cut, spent := limit.Find(st.items, bucket.allow(target, share, now, matched))
	bucket.spent += spent
	if target.Unit == budget.Ratio {
		bucket.spent = max(0, bucket.spent)
	}

	for _, c := range st.claims {
		if c.budget == b {
			t := cut.Threshold(max(c.key.threshold, traces[c.trace].Incoming))
			st.verdicts[c.trace].offer(c.policy, t)
		}
	}
}

// keyOf returns the state of the trace's key under p, creating it if necessary.
func (st *State) keyOf(p *policy, t *Trace) *keyState {
	st.keyBuf = p.appendKey(st.keyBuf[:0], t)
	if k, known := st.keys[budget.Key{Policy: p.name, Key: string(st.keyBuf)}]; known {
		return k
	}

	name := budget.Key{Policy: p.name, Key: string(st.keyBuf)}
	if st.counts[p.name] >= budget.MaxKeys {
		name.Key = budget.OverflowKey
		if st.keys[name] != nil {
			return st.keys[name]
		}
	}

	k := &keyState{threshold: st.set.thresholds.Lookup(name)}
	st.keys[name] = k
	st.counts[p.name]++
	return k
}

// Traffic returns and resets the per-key traffic of policies with a budget. It evicts idle keys.
func (st *State) Traffic() []*samplingv1.KeyTraffic {
	var list []*samplingv1.KeyTraffic
	for name, k := range st.keys {
		if k.traces == 0 {
			delete(st.keys, name)
			st.counts[name.Policy]--
			continue
		}

		list = append(list, &samplingv1.KeyTraffic{Policy: name.Policy, Key: name.Key, Traces: k.traces, Spans: k.spans, Bytes: k.bytes})
		k.traces, k.spans, k.bytes = 0, 0, 0
	}
	return list
}
