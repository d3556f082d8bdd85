package policy

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Bounds of what a reason quotes, in bytes, so that it has at most 256 with the name of a policy and the longest ending.
const (
	longestValue = 40
	longestRule  = 90
)

// reasons are the sentences of one policy.
type reasons struct {
	kept, keptOfEarlier, dropped, droppedOfEarlier string
}

// of picks the sentence: earlier tells that the threshold is that of earlier sampling.
func (r *reasons) of(keep, earlier bool) string {
	switch {
	case keep && earlier:
		return r.keptOfEarlier
	case keep:
		return r.kept
	case earlier:
		return r.droppedOfEarlier
	}
	return r.dropped
}

func explain(p *samplingv1.Policy) reasons {
	what := "all traces"
	if selects := describe(p); selects != "" {
		what = "traces " + selects
	}
	if p.GetService() != "" {
		what += " with a span of service " + shorten(p.GetService(), longestValue)
	}
	what = shorten(what, longestRule)
	if p.GetDrop() {
		return reasons{dropped: fmt.Sprintf("policy %s drops %s", p.GetName(), what)}
	}
	if r := p.GetProbabilistic(); r != nil {
		what = percent(r.GetRatio()) + " of " + what
	}
	switch share := p.GetShare().(type) {
	case *samplingv1.Policy_Ratio:
		what = percent(share.Ratio) + " of " + what
	case *samplingv1.Policy_Budget:
		what = "what its budget allows of " + what
	}
	says := fmt.Sprintf("policy %s keeps %s", p.GetName(), what)
	return reasons{
		kept:             says,
		keptOfEarlier:    says + ", of those that earlier sampling kept",
		dropped:          says + ", and this one is outside",
		droppedOfEarlier: says + ", and earlier sampling would not have kept this one",
	}
}

// describe tells what a Policy or a Condition selects, to be read after "traces"; empty: all.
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
		return "with " + shorten(r.GetKey(), longestValue) + " in tracestate"
	case *samplingv1.TraceFlagsRule:
		return fmt.Sprintf("with trace flags %02x", r.GetFlags())
	case *samplingv1.SpanRule:
		return "with a span of " + shorten(strings.TrimSpace(r.GetService()+" "+r.GetOperation()), longestValue)
	case *samplingv1.RootRule:
		return "with a root"
	case *samplingv1.ExpressionRule:
		return "for which " + shorten(r.GetCel(), longestRule)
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
		subject = "that take, from first start to last end,"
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
	with += shorten(r.GetKey(), longestValue)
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
		return with + " " + shorten(wanted[0], longestValue)
	}
	return fmt.Sprintf("%s %s or one of %d more", with, shorten(wanted[0], longestValue), len(wanted)-1)
}

func percent(ratio float64) string { return strconv.FormatFloat(100*ratio, 'g', 4, 64) + " %" }

func shorten(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "…"
}
