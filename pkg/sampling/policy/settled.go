package policy

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Settled judges a trace of which spans are still to come. It gives the outcome if none of them can change it: a policy that keeps
// all that it matches has matched and will go on to, there is none that drops, and the trace was not sampled before.
func (s *Set) Settled(t *Trace, now time.Time) (o Outcome, settled bool) {
	if t.Incoming != 0 || !s.Settles(now) {
		return Outcome{}, false
	}
	for i := range s.policies {
		if p := &s.policies[i]; p.lasts && p.applies(t, now) {
			return s.outcome(t, verdict{policy: i}), true
		}
	}
	return Outcome{}, false
}

// Settles tells that Settled can find an outcome at all.
func (s *Set) Settles(now time.Time) (able bool) {
	for i := range s.policies {
		p := &s.policies[i]
		if !p.expire.IsZero() && !now.Before(p.expire) {
			continue
		}
		if p.drop {
			return false
		}
		able = able || p.lasts
	}
	return able
}

// lasting tells that what a policy or condition says of some spans of a trace holds of the trace, whatever else it has. Rules that
// hold of almost every trace from its first span on are left out: to know them early is worth nothing.
func lasting(m proto.Message) bool {
	name, rule := ruleOf(m)
	switch r := rule.(type) {
	case *samplingv1.StatusRule: // no status is worse
		return len(r.GetCodes()) > 0 && !slices.ContainsFunc(r.GetCodes(), func(c samplingv1.StatusCode) bool { return c != samplingv1.StatusCode_STATUS_CODE_ERROR })
	case *samplingv1.AttributeRule:
		return !r.GetInvert()
	case *samplingv1.SpanRule:
		return true
	case *samplingv1.ConditionList:
		return name != "none_of" && r.GetScope() != samplingv1.Scope_SCOPE_ROOT && !slices.ContainsFunc(r.GetConditions(), func(c *samplingv1.Condition) bool { return !lasting(c) })
	}
	return false
}
