package assembly

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// summarise makes the row of a trace in a phase; d is the decision on it, nil while it is open.
func summarise(t id.Trace, p *picture, phase assemblyv1.TracePhase, d *samplingv1.Decision) *Row {
	first, _ := p.first()
	missing := missingSpans(p.tree)
	s := &assemblyv1.TraceSummary{
		TraceId:       t.String(),
		RootService:   p.service(first),
		RootOperation: p.operation(first),
		StartTime:     timestamppb.New(p.start()),
		Duration:      durationpb.New(length(p.tree.End - p.tree.Start)),
		SpanCount:     uint32(len(p.entries)),
		Services:      slices.Clone(p.services),
		State:         assemblyv1.TraceState_TRACE_STATE_OPEN,
		Phase:         phase,

		MissingSpanCount: uint32(missing),
		Completeness:     float64(len(p.entries)) / float64(len(p.entries)+missing),
	}
	for i := range p.entries {
		if p.entries[i].failed() {
			s.ErrorCount++
		}
	}
	if i := p.deepestFailure(); i != tree.None {
		s.Error = p.service(i) + ": " + p.failure(i)
	}
	if d != nil {
		s.Policy, s.AdjustedCount = d.GetPolicy(), d.GetAdjustedCount()
		s.State, s.IncompleteReason = completeness(p.tree)
	}
	row := &Row{Summary: s}
	row.Groups, row.More = p.groups()
	row.Tenants, row.Outline = p.tenants(), p.outline(row)
	return row
}

// remark notes spans that came and were left out, as the trace had too many, and copies that contradict others.
func (r *Row) remark(leftOut, conflicting uint32) {
	s := r.Summary
	s.LeftOutSpanCount += leftOut
	s.ConflictingCopies += conflicting
	if s.LeftOutSpanCount > 0 {
		r.lacks(whatWasTooMuch)
		s.Completeness = float64(s.SpanCount) / (float64(s.SpanCount) + float64(s.MissingSpanCount) + float64(s.LeftOutSpanCount))
	}
}

// damage notes that some of the stored spans cannot be read.
func (r *Row) damage() {
	r.Damaged = true
	r.lacks(whatIsDamaged)
}

// Why a trace is incomplete though its structure may be whole.
const (
	whatWasTooMuch = "spans were left out, as it had too many"
	whatIsDamaged  = "some of its stored spans cannot be read"
)

// lacks makes the trace an incomplete one for a reason, which is told once.
func (r *Row) lacks(reason string) {
	s := r.Summary
	s.State = assemblyv1.TraceState_TRACE_STATE_INCOMPLETE
	switch {
	case s.IncompleteReason == "":
		s.IncompleteReason = reason
	case !strings.Contains(s.IncompleteReason, reason):
		s.IncompleteReason += "; " + reason
	}
}

// tenants gives those that are known to have sent spans, sorted.
func (p *picture) tenants() (all []string) {
	for i := range p.entries {
		t := p.sources[p.entries[i].part].tenant
		if at, found := slices.BinarySearch(all, t); !found && t != "" {
			all = slices.Insert(all, at, t)
		}
	}
	return all
}

// failure says what went wrong in span i: its status message, else its name.
func (p *picture) failure(i int32) string {
	v := p.view(i)
	return cmp.Or(v.StatusMessage(&otlp.Span{Raw: p.entries[i].raw}), p.operation(i))
}

// start of the trace: its earliest time, or when its first span was received where no span has a time.
func (p *picture) start() time.Time {
	if p.tree.Start != 0 {
		return unix(p.tree.Start)
	}
	return time.Unix(0, int64(p.received()))
}

// received gives when the first span came in, in Unix ns; 0: not known.
func (p *picture) received() uint64 {
	first := int64(0)
	for i := range p.entries {
		if at := p.sources[p.entries[i].part].received; first == 0 || at != 0 && at < first {
			first = at
		}
	}
	return uint64(first)
}

// missingSpans counts the spans that must exist and have not come, at least.
func missingSpans(t *tree.Tree) int {
	if n := len(t.Missing()); n > 0 || len(t.Roots) > 0 {
		return n
	}
	return 1 // the root; above, one of the missing parents may be it
}

// completeness tells what is missing in a decided trace.
func completeness(t *tree.Tree) (assemblyv1.TraceState, string) {
	var missing []string
	if len(t.Roots) == 0 {
		missing = append(missing, "no root span came")
	}
	orphans := 0
	for _, f := range t.Findings {
		if f.Kind == tree.Orphan {
			orphans++
		}
	}
	switch {
	case orphans == 1:
		missing = append(missing, "the parent of 1 span never came")
	case orphans > 1:
		missing = append(missing, fmt.Sprintf("the parents of %d spans never came", orphans))
	}
	if len(missing) == 0 {
		return assemblyv1.TraceState_TRACE_STATE_COMPLETE, ""
	}
	return assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, strings.Join(missing, "; ")
}

// groups gives the distinct pairs of service and operation, sorted, at most maxGroups, and whether there are more. It notes the group of
// each span, if there are not.
func (p *picture) groups() (groups []Group, more bool) {
	if clear(p.numbers); p.numbers == nil || len(p.met) > maxGroups { // a map that was large is slow to clear
		p.numbers = make(map[operation]int32)
	}
	p.met, p.group = p.met[:0], p.group[:0]
	for i := range p.entries {
		service, name := p.spans[i].Service, p.view(int32(i)).BytesOf(p.entries[i].name)
		number, known := p.numbers[operation{service, string(name)}]
		if !known {
			of := operation{service, string(name)}
			number = int32(len(p.met))
			p.numbers[of] = number
			p.met = append(p.met, met{Group{Service: p.services[service], Operation: of.name}, number})
		}
		p.met[number].Failed = p.met[number].Failed || p.entries[i].failed()
		p.group = append(p.group, number)
	}
	slices.SortFunc(p.met, func(a, b met) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Operation, b.Operation))
	})
	groups = make([]Group, min(len(p.met), maxGroups))
	for i := range groups {
		groups[i] = p.met[i].Group
	}
	if len(p.met) > maxGroups {
		return groups, true
	}
	p.place = slices.Grow(p.place[:0], len(p.met))[:len(p.met)]
	for i, m := range p.met {
		p.place[m.number] = int32(i)
	}
	for i, number := range p.group {
		p.group[i] = p.place[number]
	}
	return groups, false
}

// statusFits tells whether a trace in which something failed or not passes a filter.
func statusFits(f assemblyv1.StatusFilter, failed bool) bool {
	switch f {
	case assemblyv1.StatusFilter_STATUS_FILTER_ERROR:
		return failed
	case assemblyv1.StatusFilter_STATUS_FILTER_OK:
		return !failed
	}
	return true
}

func flag(b bool) int {
	if b {
		return 1
	}
	return 0
}

// unix gives the time of Unix nanoseconds.
func unix(ns uint64) time.Time { return time.Unix(0, int64(ns)) }

// length gives the duration of nanoseconds that may be anything.
func length(ns uint64) time.Duration { return time.Duration(min(ns, math.MaxInt64)) }
