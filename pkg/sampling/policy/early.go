package policy

import (
	"time"

	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// EvaluateEarly decides an incomplete trace if later spans cannot change the outcome. That requires
// a matching monotonic policy with probability 1, no active drop policy and no upstream sampling.
func (s *Set) EvaluateEarly(t *Trace, now time.Time) (o Outcome, decided bool) {
	if t.Incoming != 0 || !s.CanDecideEarly(now) {
		return Outcome{}, false
	}

	for i := range s.policies {
		if p := &s.policies[i]; p.decidesEarly && p.applies(t, now) {
			return s.outcome(t, verdict{policy: i}), true
		}
	}
	return Outcome{}, false
}

// CanDecideEarly reports whether EvaluateEarly can succeed for any trace.
func (s *Set) CanDecideEarly(now time.Time) (ok bool) {
	for i := range s.policies {
		p := &s.policies[i]
		if !p.expire.IsZero() && !now.Before(p.expire) {
			continue
		}
		if p.drop {
			return false
		}

		ok = ok || p.decidesEarly
	}
	return ok
}

// isMonotonic reports whether a Policy or Condition that matches part of a trace also matches the
// complete trace. It excludes rules that match nearly every trace, for which an early decision has
// no value.
func isMonotonic(m proto.Message) bool {
	name, rule := ruleOf(m)
	switch r := rule.(type) {
	case *samplingv1.StatusRule: // ERROR is the most severe status
		for _, code := range r.GetCodes() {
			if code != samplingv1.StatusCode_STATUS_CODE_ERROR {
				return false
			}
		}
		return len(r.GetCodes()) > 0
	case *samplingv1.AttributeRule:
		return !r.GetInvert()
	case *samplingv1.SpanRule:
		return true
	case *samplingv1.ConditionList:
		if name == "none_of" || r.GetScope() == samplingv1.Scope_SCOPE_ROOT {
			return false
		}

		for _, c := range r.GetConditions() {
			if !isMonotonic(c) {
				return false
			}
		}
		return true
	}

	return false
}
