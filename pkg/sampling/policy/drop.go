package policy

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// coverage is the part of some traces that a rule matches. Its order makes min a conjunction and max a disjunction.
type coverage int

const (
	coversNone coverage = iota
	coversSome
	coversAll
)

// DropsAll reports whether a set keeps no trace, whatever the traffic, at now or after some of its policies have
// expired. from is now, or else the first such expiry. Of the conditions of different policies, it compares the
// status codes, and otherwise only whether they are equal.
func DropsAll(set *samplingv1.PolicySet, now time.Time) (from time.Time, drops bool) {
	times := []time.Time{now}

	for _, p := range Unexpired(set.GetPolicies(), now) {
		if p.GetExpireTime() != nil {
			times = append(times, p.GetExpireTime().AsTime())
		}
	}

	slices.SortFunc(times, time.Time.Compare)

	for _, at := range times {
		// A policy still applies at its expire time.
		active := Unexpired(set.GetPolicies(), at.Add(time.Nanosecond))

		if !slices.ContainsFunc(statusCodes(), func(code samplingv1.StatusCode) bool { return mayKeep(active, code) }) {
			return at, true
		}
	}

	return time.Time{}, false
}

func statusCodes() []samplingv1.StatusCode {
	return []samplingv1.StatusCode{
		samplingv1.StatusCode_STATUS_CODE_UNSET, samplingv1.StatusCode_STATUS_CODE_OK, samplingv1.StatusCode_STATUS_CODE_ERROR,
	}
}

// mayKeep reports whether the policies can keep a trace that has a status.
func mayKeep(policies []*samplingv1.Policy, status samplingv1.StatusCode) (keepsSome bool) {
	for _, p := range policies {
		covered := coverageOf(p, traceScope, status)
		if p.GetService() != "" || p.GetOtherwise() && keepsSome {
			covered = min(covered, coversSome)
		}

		if p.GetDrop() && covered == coversAll {
			return false
		}

		keepsSome = keepsSome || !p.GetDrop() && covered != coversNone && !isOverruled(p, policies)
	}

	return keepsSome
}

// isOverruled reports whether a drop policy has the rule of p, for the same traces.
func isOverruled(p *samplingv1.Policy, policies []*samplingv1.Policy) bool {
	name, rule := ruleOf(p)

	for _, other := range policies {
		hasService := other.GetService() == "" || other.GetService() == p.GetService()
		if !other.GetDrop() || other.GetOtherwise() || !hasService {
			continue
		}

		if otherName, otherRule := ruleOf(other); otherName == name && proto.Equal(otherRule, rule) {
			return true
		}
	}

	return false
}

// coverageOf returns the part of the traces with a status, or of their spans, that a Policy or Condition matches.
// It returns coversSome if that is not known.
func coverageOf(m proto.Message, sc scope, status samplingv1.StatusCode) coverage {
	switch name, rule := ruleOf(m); r := rule.(type) {
	case *samplingv1.AlwaysRule, *samplingv1.ProbabilisticRule:
		return coversAll
	case *samplingv1.SpanCountRule:
		if r.GetMin() <= 1 && r.GetMax() == 0 {
			return coversAll
		}
	case *samplingv1.StatusRule:
		return statusCoverage(r.GetCodes(), sc, status)
	case *samplingv1.ConditionList:
		return listCoverage(name, r, sc, status)
	}

	return coversSome
}

func statusCoverage(codes []samplingv1.StatusCode, sc scope, status samplingv1.StatusCode) coverage {
	isMissing := func(code samplingv1.StatusCode) bool { return !slices.Contains(codes, code) }

	switch {
	case sc == spanScope && slices.ContainsFunc(statusCodes(), isMissing):
		return coversSome
	case isMissing(status):
		return coversNone
	}

	return coversAll
}

func listCoverage(kind string, list *samplingv1.ConditionList, sc scope, status samplingv1.StatusCode) coverage {
	switch list.GetScope() {
	case samplingv1.Scope_SCOPE_TRACE:
		sc = traceScope
	case samplingv1.Scope_SCOPE_SPAN, samplingv1.Scope_SCOPE_ROOT: // nearly every trace has a root span
		sc = spanScope
	}

	least, most := coversAll, coversNone

	for _, c := range list.GetConditions() {
		covered := coverageOf(c, sc, status)
		least = min(least, covered)
		most = max(most, covered)
	}

	switch kind {
	case "all_of":
		return least
	case "any_of":
		return most
	}

	return coversAll - most
}
