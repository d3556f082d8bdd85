package policy

import (
	"errors"

	"go.opentelemetry.io/collector/pdata/ptrace"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/ottlexpr"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// The OTTL conditions of a set may spend minSteps plus one step per byte of a trace, up to maxSteps.
// A typical condition costs 1 to 5 steps per span.
const (
	minSteps = 10_000
	maxSteps = 1_000_000
)

// decodedTrace is the state that OTTL conditions share while one set evaluates one trace.
type decodedTrace struct {
	meter *ottlexpr.Meter
	spans []ottlexpr.Item // decoded on first use
	err   error           // ends the evaluation of the current policy
}

func (c *compiler) ottlCondition(path string, r *samplingv1.OttlConditionRule, sc scope) predicate {
	if n := len(r.GetSpan()) + len(r.GetSpanevent()); n < 1 || n > maxConditions {
		c.errorf(path, "%d span and spanevent conditions, want 1 to %d", n, maxConditions)
		return nil
	}

	compile := func(context string, conditions []string) *ottlexpr.Program {
		if len(conditions) == 0 {
			return nil
		}

		p, err := ottlexpr.Compile(ottlexpr.Source{Conditions: conditions, ErrorMode: r.GetErrorMode()}, context)
		if err != nil {
			c.errorf(path+"."+context, "%v", err)
		}
		return p
	}
	onSpan := compile(ottlexpr.Span, r.GetSpan())
	onEvent := compile(ottlexpr.SpanEvent, r.GetSpanevent())
	return anySpan(sc, func(t *Trace, at int) bool {
		item := t.decode(at)
		if item == nil {
			return false
		}
		if t.decoded.matches(onSpan, item) {
			return true
		}

		for _, event := range item.Data.(ptrace.Span).Events().All() {
			item.Event = event
			if t.decoded.matches(onEvent, item) {
				return true
			}
		}
		return false
	})
}

// decode returns span i as pdata, or nil if the current policy has failed.
func (t *Trace) decode(i int) *ottlexpr.Item {
	if t.decoded == nil {
		steps := min(minSteps+int64(max(t.Bytes, 0)), maxSteps)
		t.decoded = &decodedTrace{meter: ottlexpr.NewMeter(steps, nil, ""), spans: make([]ottlexpr.Item, t.Spans.Len())}
	}

	d := t.decoded
	if d.err == nil && d.spans[i].Data == nil {
		d.spans[i], d.err = d.decodeSpan(t.Spans.At(i))
	}
	if d.err != nil {
		return nil
	}
	return &d.spans[i]
}

func (d *decodedTrace) decodeSpan(view *otlp.Traces, span *otlp.Span) (ottlexpr.Item, error) {
	var w otlp.Writer
	w.AddSpan(view, span)
	encoded := w.Bytes()
	if !d.meter.Charge(len(encoded) / ottlexpr.BytesPerStep) {
		return ottlexpr.Item{}, ottlexpr.ErrLimit
	}

	request, err := new(ptrace.ProtoUnmarshaler).UnmarshalTraces(encoded)
	if err != nil {
		return ottlexpr.Item{}, errors.Join(ottlexpr.ErrLimit, err) // the result is unknown, as at a limit
	}

	resource := request.ResourceSpans().At(0)
	scope := resource.ScopeSpans().At(0)
	return ottlexpr.Item{Resource: resource, Scope: scope, Data: scope.Spans().At(0), SizeBytes: int(span.Raw.Len)}, nil
}

func (d *decodedTrace) matches(p *ottlexpr.Program, item *ottlexpr.Item) bool {
	if p == nil || d.err != nil {
		return false
	}

	result, err := p.Run(d.meter, item)
	d.err = err
	return err == nil && result == true
}

// selects evaluates the rule of p. As in the Collector, a policy does not match after a propagated
// error. At a limit, the result is the one that can keep the trace.
func (p *policy) selects(t *Trace) bool {
	matched := p.matches(t, none)
	if t.decoded == nil || t.decoded.err == nil {
		return matched
	}

	overLimit := errors.Is(t.decoded.err, ottlexpr.ErrLimit)
	t.decoded.err = nil
	return overLimit && !p.drop
}

// withoutCEL returns the replacement for a stored policy that contains CEL, which keeps every trace
// that p could have kept. It returns false for a drop policy, which has no replacement.
func withoutCEL(p policy) (policy, bool) {
	reason := "policy " + p.name + " contains CEL and keeps all traces until it is rewritten with ottl_condition"
	return policy{
		name: p.name, service: p.service, expire: p.expire, otherwise: p.otherwise, budget: none,
		matches: func(*Trace, int) bool { return true },
		reasons: reasons{kept: reason, keptUpstream: reason},
	}, !p.drop
}
