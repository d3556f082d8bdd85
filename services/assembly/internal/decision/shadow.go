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
	memory  policy.State
	counts  map[verdictPair]*samplingv1.ShadowCount
}

// verdictPair holds the outcomes of the active and the shadow set for one trace.
type verdictPair struct {
	keep, shadowKeep     bool
	policy, shadowPolicy string
}

// update returns the shadow set for m: t if it is unchanged, or nil if m is nil.
func (s *shadowSet) update(m *samplingv1.PolicySet) *shadowSet {
	if m == nil {
		return nil
	}
	if s != nil && s.message.GetEtag() == m.GetEtag() && proto.Equal(s.message, m) {
		return s
	}

	set, _ := policy.Compile(m)
	return &shadowSet{message: m, set: set, counts: make(map[verdictPair]*samplingv1.ShadowCount)}
}

// observe evaluates the traces that p just evaluated.
func (s *shadowSet) observe(now time.Time, p *proposer, traces []*livetraces.Trace) {
	if s == nil {
		return
	}

	s.memory.Share = p.memory.Share // otherwise every replica would spend the entire budget
	for i, o := range s.set.Evaluate(&s.memory, now, p.traces) {
		active := &p.outcomes[i]
		key := verdictPair{active.Keep, o.Keep, active.Policy, o.Policy}
		c := s.counts[key]
		if c == nil {
			c = &samplingv1.ShadowCount{
				Verdict: verdict(active.Keep), Policy: active.Policy, ShadowVerdict: verdict(o.Keep), ShadowPolicy: o.Policy, ExampleTraceId: traces[i].ID.String(),
			}
			s.counts[key] = c
		}
		c.Traces++
		c.Spans += uint64(len(traces[i].Entries))
	}
}

// drain returns and resets the counts.
func (s *shadowSet) drain() []*samplingv1.ShadowCount {
	if s == nil {
		return nil
	}

	list := make([]*samplingv1.ShadowCount, 0, len(s.counts))
	for _, c := range s.counts {
		list = append(list, c)
	}
	clear(s.counts)
	return list
}

func verdict(keep bool) samplingv1.Verdict {
	if keep {
		return samplingv1.Verdict_VERDICT_KEEP
	}
	return samplingv1.Verdict_VERDICT_DROP
}
