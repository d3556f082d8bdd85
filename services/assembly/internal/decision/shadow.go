package decision

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
)

// shadowSet evaluates a policy set without applying it and counts how its verdicts differ.
type shadowSet struct {
	message *samplingv1.PolicySet
	set     *policy.Set
	memory  policy.Memory
	counts  map[verdictPair]*samplingv1.TrialCount
}

// verdictPair holds the outcomes of the active and the shadow set for one trace.
type verdictPair struct {
	keep, shadowKeep     bool
	policy, shadowPolicy string
}

// update returns the shadow set for m: t if it is unchanged, or nil if m is nil.
func (t *shadowSet) update(m *samplingv1.PolicySet) *shadowSet {
	if m == nil {
		return nil
	}
	if t != nil && t.message.GetEtag() == m.GetEtag() && proto.Equal(t.message, m) {
		return t
	}
	set, _ := policy.Compile(m)
	return &shadowSet{message: m, set: set, counts: make(map[verdictPair]*samplingv1.TrialCount)}
}

// observe evaluates the traces that p just evaluated.
func (t *shadowSet) observe(now time.Time, p *proposer, traces []*livetraces.Trace) {
	if t == nil {
		return
	}
	t.memory.Share = p.memory.Share // otherwise every replica would spend the entire budget
	for i, o := range t.set.Judge(&t.memory, now, p.traces) {
		was := &p.outcomes[i]
		key := verdictPair{was.Keep, o.Keep, was.Policy, o.Policy}
		c := t.counts[key]
		if c == nil {
			c = &samplingv1.TrialCount{
				Verdict: verdict(was.Keep), Policy: was.Policy, TrialVerdict: verdict(o.Keep), TrialPolicy: o.Policy, ExampleTraceId: traces[i].ID.String(),
			}
			t.counts[key] = c
		}
		c.Traces++
		c.Spans += uint64(len(traces[i].Entries))
	}
}

// drain returns and resets the counts.
func (t *shadowSet) drain() []*samplingv1.TrialCount {
	if t == nil {
		return nil
	}
	list := make([]*samplingv1.TrialCount, 0, len(t.counts))
	for _, c := range t.counts {
		list = append(list, c)
	}
	clear(t.counts)
	return list
}

func verdict(keep bool) samplingv1.Verdict {
	if keep {
		return samplingv1.Verdict_VERDICT_KEEP
	}
	return samplingv1.Verdict_VERDICT_DROP
}
