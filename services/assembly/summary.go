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

// Summarize builds the summary of a trace. d is nil for a live trace.
func summarise(t id.Trace, p *picture, phase assemblyv1.TracePhase, d *samplingv1.Decision) *Row {
	first, _ := p.first()
	missing := missingSpans(p.tree)
	s := &assemblyv1.TraceSummary{
		TraceId:       t.String(),
		RootService:   p.Service(first),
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
		s.Error = p.Service(i) + ": " + p.failure(i)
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

// Annotate adds to the counts of truncated spans and conflicting copies.
func (r *Row) remark(leftOut, conflicting uint32) {
	s := r.Summary
	s.LeftOutSpanCount += leftOut
	s.ConflictingCopies += conflicting
	if s.LeftOutSpanCount > 0 {
		r.lacks(whatWasTooMuch)
		s.Completeness = float64(s.SpanCount) / (float64(s.SpanCount) + float64(s.MissingSpanCount) + float64(s.LeftOutSpanCount))
	}
}

// MarkCorrupt records that some stored spans are unreadable.
func (r *Row) damage() {
	r.Damaged = true
	r.lacks(whatIsDamaged)
}

// Reasons why a structurally complete trace is incomplete.
const (
	whatWasTooMuch = "the trace was truncated at the span limit"
	whatIsDamaged  = "some stored spans are corrupt"
)

// markIncomplete sets the state and adds reason unless it is already present.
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

// tenants returns the known senders, sorted.
func (p *picture) tenants() (all []string) {
	for i := range p.entries {
		t := p.sources[p.entries[i].part].tenant
		if at, found := slices.BinarySearch(all, t); !found && t != "" {
			all = slices.Insert(all, at, t)
		}
	}
	return all
}

// errorMessage returns the status message of span i, or its name if there is none.
func (p *picture) failure(i int32) string {
	v := p.view(i)
	return cmp.Or(v.StatusMessage(&otlp.Span{Raw: p.entries[i].raw}), p.operation(i))
}

// start returns the earliest span timestamp, or the receive time if there is none.
func (p *picture) start() time.Time {
	if p.tree.Start != 0 {
		return unix(p.tree.Start)
	}
	return time.Unix(0, int64(p.received()))
}

// Received returns when the first span was received, in Unix nanoseconds, or 0 if unknown.
func (p *picture) received() uint64 {
	first := int64(0)
	for i := range p.entries {
		if at := p.sources[p.entries[i].part].received; first == 0 || at != 0 && at < first {
			first = at
		}
	}
	return uint64(first)
}

// MissingSpans returns a lower bound on the number of spans not received.
func missingSpans(t *tree.Tree) int {
	if n := len(t.Missing()); n > 0 || len(t.Roots) > 0 {
		return n
	}
	return 1 // the root; in the case above it may be one of the missing parents
}

// completeness returns the state of a decided trace and the reason if it is incomplete.
func completeness(t *tree.Tree) (assemblyv1.TraceState, string) {
	var missing []string
	if len(t.Roots) == 0 {
		missing = append(missing, "the root span is missing")
	}
	orphans := 0
	for _, f := range t.Findings {
		if f.Kind == tree.Orphan {
			orphans++
		}
	}
	switch {
	case orphans == 1:
		missing = append(missing, "the parent of 1 span is missing")
	case orphans > 1:
		missing = append(missing, fmt.Sprintf("the parents of %d spans are missing", orphans))
	}
	if len(missing) == 0 {
		return assemblyv1.TraceState_TRACE_STATE_COMPLETE, ""
	}
	return assemblyv1.TraceState_TRACE_STATE_INCOMPLETE, strings.Join(missing, "; ")
}

// groups returns up to MaxGroups sorted groups and reports whether there are more. If not, it also
// fills spanGroup.
func (p *picture) groups() (groups []Group, more bool) {
	if clear(p.numbers); p.numbers == nil || len(p.met) > maxGroups { // a large map is slow to clear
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

// statusMatches applies a status filter.
func statusFits(f assemblyv1.StatusFilter, failed bool) bool {
	switch f {
	case assemblyv1.StatusFilter_STATUS_FILTER_ERROR:
		return failed
	case assemblyv1.StatusFilter_STATUS_FILTER_OK:
		return !failed
	}
	return true
}

// BoolToInt returns 1 for true and 0 for false.
func flag(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Time converts Unix nanoseconds.
func unix(ns uint64) time.Time { return time.Unix(0, int64(ns)) }

// Duration converts nanoseconds, saturating on overflow.
func length(ns uint64) time.Duration { return time.Duration(min(ns, math.MaxInt64)) }
