package policy

import (
	"time"

	"github.com/triflow/triflow/pkg/sampling/policy/limit"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

const (
	// burst is how much of a budget may be saved up. A shorter one would cut what only comes unevenly.
	burst = 10 * time.Second
	// burstTraces is the same of a budget that is a ratio.
	burstTraces = 1000
	// least is what is allowed at any time, so that no trace is dropped for certain.
	least = time.Millisecond
)

// unit is what a budget counts.
type unit uint8

const (
	perTrace unit = iota
	perSpan
	perByte
	ofMatching
)

// budget is a target of kept traces, spans or bytes a second, or of kept traces for each that matches.
type budget struct {
	name   string
	unit   unit
	amount float64
}

func (b *budget) cost(t *Trace) float64 {
	switch b.unit {
	case perSpan:
		return float64(max(t.Count, 1))
	case perByte:
		return float64(max(t.Bytes, 1))
	}
	return 1
}

// purse is what is left of a budget. The zero value is a full one.
type purse struct {
	spent float64 // of what may be saved up
	at    time.Time
}

// allow gives what may be spent now, more than 0, where traces that stand for matched came.
func (p *purse) allow(b *budget, share float64, now time.Time, matched float64) float64 {
	if b.unit == ofMatching {
		p.spent -= b.amount * matched
		return max(burstTraces-p.spent, b.amount)
	}
	rate := b.amount * share
	if passed := now.Sub(p.at); passed > 0 {
		p.spent = max(0, p.spent-rate*passed.Seconds())
		p.at = now
	}
	return max(rate*burst.Seconds()-p.spent, rate*least.Seconds())
}

// claim says that a trace wants a part of a budget.
type claim struct {
	trace  int
	policy int
	budget int
	key    *key
}

// key is what matched one key of a policy since it was last reported, and the threshold that it has.
type key struct {
	name                 keyName
	threshold            threshold.Threshold
	traces, spans, bytes float64
}

// count adds a trace. One that an SDK had sampled stands for more, of which the key's threshold can drop only so many as it
// asks for: counting all of them would reserve a part of the budget for traces that never came.
func (k *key) count(t *Trace) {
	n := min(t.Incoming, k.threshold).AdjustedCount()
	k.traces += n
	k.spans += n * float64(t.Count)
	k.bytes += n * float64(t.Bytes)
}

// share gives the traces that claim budget b their thresholds.
func (m *Memory) share(b int, now time.Time, traces []Trace) {
	budget, matched := &m.set.budgets[b], 0.0
	m.items = m.items[:0]
	for _, c := range m.claims {
		if c.budget != b {
			continue
		}
		t := &traces[c.trace]
		c.key.count(t)
		matched += t.Incoming.AdjustedCount()
		if base := max(c.key.threshold, t.Incoming); base.Keeps(t.Randomness) {
			m.items = append(m.items, limit.Item{Randomness: t.Randomness, Base: base, Cost: budget.cost(t)})
		}
	}
	if matched == 0 {
		return
	}
	purse := &m.purses[b]
	cut, spent := limit.Find(m.items, purse.allow(budget, m.shareOrAll(), now, matched))
	purse.spent += spent
	if budget.unit == ofMatching {
		purse.spent = max(0, purse.spent)
	}
	for _, c := range m.claims {
		if c.budget == b {
			t := cut.Threshold(max(c.key.threshold, traces[c.trace].Incoming))
			m.verdicts[c.trace].offer(c.policy, t)
		}
	}
}

func (m *Memory) shareOrAll() float64 {
	if m.Share > 0 {
		return m.Share
	}
	return 1
}

// keyOf gives the key of a trace for a policy.
func (m *Memory) keyOf(p *policy, t *Trace) *key {
	m.text = p.appendKey(m.text[:0], t)
	if k, known := m.keys[keyName{p.name, string(m.text)}]; known {
		return k
	}
	name := keyName{p.name, string(m.text)}
	if m.counts[p.name] >= maxKeys {
		if name.key = OtherKeys; m.keys[name] != nil {
			return m.keys[name]
		}
	}
	k := &key{name: name, threshold: m.set.threshold(name)}
	m.keys[name] = k
	m.counts[p.name]++
	return k
}

// Traffic gives what matched the policies with a budget since it was last asked, and forgets the keys that had nothing.
func (m *Memory) Traffic() []*samplingv1.KeyTraffic {
	var list []*samplingv1.KeyTraffic
	for name, k := range m.keys {
		if k.traces == 0 {
			delete(m.keys, name)
			m.counts[name.policy]--
			continue
		}
		list = append(list, &samplingv1.KeyTraffic{Policy: name.policy, Key: name.key, Traces: k.traces, Spans: k.spans, Bytes: k.bytes})
		k.traces, k.spans, k.bytes = 0, 0, 0
	}
	return list
}
