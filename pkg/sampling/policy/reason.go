package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// These byte limits keep a reason within 256 bytes, including the policy name and longest suffix.
const (
	maxValueLen = 40
	maxRuleLen  = 90
)

// reasons holds the precomputed explanations of a policy.
type reasons struct {
	kept, keptUpstream, dropped string
}

// pick returns the explanation. upstream is set if the incoming threshold determined the decision.
func (r *reasons) pick(keep, upstream bool) string {
	switch {
	case keep && upstream:
		return r.keptUpstream
	case keep:
		return r.kept
	}
	return r.dropped
}

func explain(p *samplingv1.Policy) reasons {
	subject := "all traces"
	if selects := describe(p); selects != "" {
		subject = "traces " + selects
	}
	if p.GetService() != "" {
		subject += " with a span of service " + truncate(p.GetService(), maxValueLen)
	}

	subject = truncate(subject, maxRuleLen)
	if p.GetDrop() {
		return reasons{dropped: fmt.Sprintf("policy %s drops %s", p.GetName(), subject)}
	}
	if r := p.GetProbabilistic(); r != nil {
		subject = percent(r.GetRatio()) + " of " + subject
	}

	switch share := p.GetShare().(type) {
	case *samplingv1.Policy_Ratio:
		subject = percent(share.Ratio) + " of " + subject
	case *samplingv1.Policy_Budget:
		subject = "a budget-limited share of " + subject
	}

	reason := fmt.Sprintf("policy %s keeps %s", p.GetName(), subject)
	return reasons{
		kept:         reason,
		keptUpstream: reason + ", limited by upstream sampling",
		dropped:      reason + "; this trace was not selected",
	}
}

// describe returns a phrase that follows "traces" and describes a Policy or Condition. It is empty
// if all traces match.
func describe(m proto.Message) string {
	name, rule := ruleOf(m)
	switch r := rule.(type) {
	case *samplingv1.StatusRule:
		names := make([]string, len(r.GetCodes()))
		for i, c := range r.GetCodes() {
			names[i] = strings.TrimPrefix(c.String(), "STATUS_CODE_")
		}
		return "with status " + strings.Join(names, " or ")
	case *samplingv1.LatencyRule:
		return describeLatency(r)
	case *samplingv1.AttributeRule:
		return describeAttribute(r)
	case *samplingv1.SpanCountRule:
		if r.GetMax() == 0 {
			return fmt.Sprintf("of at least %d spans", r.GetMin())
		}
		return fmt.Sprintf("of %d to %d spans", r.GetMin(), r.GetMax())
	case *samplingv1.TraceStateRule:
		return "with " + truncate(r.GetKey(), maxValueLen) + " in tracestate"
	case *samplingv1.TraceFlagsRule:
		return fmt.Sprintf("with trace flags %02x", r.GetFlags())
	case *samplingv1.SpanRule:
		return "with a span of " + truncate(strings.TrimSpace(r.GetService()+" "+r.GetOperation()), maxValueLen)
	case *samplingv1.RootRule:
		return "with a root"
	case *samplingv1.OttlConditionRule:
		return "for which " + truncate(strings.Join(slices.Concat(r.GetSpan(), r.GetSpanevent()), " or "), maxRuleLen)
	case *samplingv1.ConditionList:
		parts := make([]string, len(r.GetConditions()))
		for i, c := range r.GetConditions() {
			parts[i] = describe(c)
		}

		switch name {
		case "any_of":
			return strings.Join(parts, " or ")
		case "none_of":
			return "not " + strings.Join(parts, ", nor ")
		}
		return strings.Join(parts, " and ")
	}
	return ""
}

func describeLatency(r *samplingv1.LatencyRule) string {
	subject := "whose root takes"
	switch r.GetMeasure() {
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE:
		subject = "whose total duration is"
	case samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH:
		subject = "whose critical path takes"
	}

	text := fmt.Sprintf("%s at least %v", subject, r.GetMin().AsDuration())
	if r.GetMax() != nil {
		text += fmt.Sprintf(" and less than %v", r.GetMax().AsDuration().Round(time.Microsecond))
	}
	return text
}

func describeAttribute(r *samplingv1.AttributeRule) string {
	with := "with "
	if r.GetInvert() {
		with = "without "
	}

	with += truncate(r.GetKey(), maxValueLen)
	wanted := append(append([]string(nil), r.GetValues()...), r.GetPatterns()...)
	if r.Min != nil {
		wanted = append(wanted, fmt.Sprintf("≥ %v", r.GetMin()))
	}
	if r.Max != nil {
		wanted = append(wanted, fmt.Sprintf("≤ %v", r.GetMax()))
	}

	switch len(wanted) {
	case 0:
		return with
	case 1:
		return with + " " + truncate(wanted[0], maxValueLen)
	}
	return fmt.Sprintf("%s %s or one of %d more", with, truncate(wanted[0], maxValueLen), len(wanted)-1)
}

func percent(ratio float64) string { return strconv.FormatFloat(100*ratio, 'g', 4, 64) + " %" }

func truncate(s string, upper int) string {
	if len(s) <= upper {
		return s
	}
	return strings.ToValidUTF8(s[:upper], "") + "…"
}
