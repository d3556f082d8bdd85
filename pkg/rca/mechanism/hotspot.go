package mechanism

import (
	"fmt"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/call"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// hotspot returns the statement, route, job or internal span of the owner that has most of the harm, or nil. An outage
// has none, even if the owner has only one operation.
func (a *analysis) hotspot() *result.Hotspot {
	if a.charge.Part == evidence.PartSelf && a.isDelay() {
		if span := a.calls.SlowestSpan(); span != nil {
			return describePart(span, a.charge.Owner, call.Delays)
		}
	}

	isProcessed := a.calls.Mostly(call.Answered, call.Failed, call.Rejected) && a.charge.Part != evidence.PartTransit
	if !isProcessed && a.calls.ByOperation() == nil {
		return nil
	}

	worst := a.calls.WorstOperation()
	if worst == nil || !isInformative(worst) || worst.Name == a.main.Entry.Operation {
		return nil
	}
	return describePart(worst, a.charge.Owner, a.calls.Harm())
}

// repeatedOperation returns the operation of the owner that has most of the added calls, or nil.
func (a *analysis) repeatedOperation() *result.Hotspot {
	p := call.Compare(a.Calls.To(a.main.Owner), call.Criteria{Window: a.main.Window, Harm: call.Delays, Keep: func(r *call.Row) bool { return a.isInFault(r.Trace) }}).MostRepeated()
	if p == nil || !isInformative(p) {
		return nil
	}

	h := newHotspot(p)
	h.Description = fmt.Sprintf("A sampled request makes %.3g calls instead of %.3g to %s.", p.PerTraceDuring, p.PerTraceBefore, nameOf(p, a.main.Owner))

	if p.Retries > 0 {
		h.Description += fmt.Sprintf(" Of %.0f such calls, %.0f repeat a failed one.", p.Calls, p.Retries)
	}
	return h
}

// isInformative reports whether the name of an operation tells it from others.
func isInformative(p *call.Part) bool {
	return p.Name != "" && p.Kind != call.Connect && !spanclass.LacksRoute(p.Name)
}

func describePart(p *call.Part, callee string, kind call.Harm) *result.Hotspot {
	h := newHotspot(p)
	name := nameOf(p, callee)
	before, during := harm.FormatSeconds(p.Before.Seconds()), harm.FormatSeconds(p.During.Seconds())

	switch {
	case kind == call.Rejections:
		h.Description = fmt.Sprintf("%.0f of %.0f sampled calls were rejected by %s.", p.Harmed, p.Calls, name)
	case kind == call.Failures, kind == call.HiddenFailures:
		h.Description = fmt.Sprintf("%.0f of %.0f sampled calls failed in %s.", p.Harmed, p.Calls, name)
	case p.Earlier == 0:
		h.Description = fmt.Sprintf("A call spends %s in %s, which no earlier sampled request has.", during, name)
	default:
		h.Description = fmt.Sprintf("A call spends %s instead of %s in %s.", during, before, name)
	}
	return h
}

func describeStalled(p *call.Part, callee string) *result.Hotspot {
	h := newHotspot(p)
	h.During = 0
	h.Description = fmt.Sprintf("A call took %s before the fault, and now does not end, in %s.", harm.FormatSeconds(p.Before.Seconds()), nameOf(p, callee))

	return h
}

func newHotspot(p *call.Part) *result.Hotspot {
	return &result.Hotspot{Kind: string(p.Kind), Name: p.Name, Before: p.Before, During: p.During, Calls: int(p.Calls), Harmed: int(p.Harmed)}
}

// nameOf returns a phrase that can end a sentence.
func nameOf(p *call.Part, callee string) string {
	if p.Kind == call.Statement && !strings.Contains(p.Name, " ") {
		return fmt.Sprintf("the command %q", p.Name)
	}

	if p.Kind == call.Statement {
		return "the statement " + p.Name
	}
	return fmt.Sprintf("the %s %s of %s", p.Kind, p.Name, entity.ServiceName(callee))
}
