package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// TraceSummary describes a trace for listing, searching and aggregation.
type TraceSummary struct {
	Proto *assemblyv1.TraceSummary
	// Groups holds up to MaxGroups distinct pairs of service and operation, sorted.
	Groups []Group
	// MoreGroups is set if Groups was truncated.
	MoreGroups bool
	// Tenants lists the known senders, sorted.
	Tenants []string
	// Outline holds an encoded SpanOutline per span, or is empty for a large trace.
	Outline []byte
	// Corrupt is set on read if some spans are unreadable. It is not stored.
	Corrupt bool
	// FoundAt overrides the search position if nonzero.
	FoundAt blockstore.Position
}

// Group represents the spans that share a service and an operation.
type Group struct {
	Service, Operation string
	// Failed is set if any of the spans has an error.
	Failed bool
}

// MaxGroups bounds a summary. Searches read the spans of traces with more groups.
const MaxGroups = 1000

// ID returns the trace ID.
func (r *TraceSummary) ID() id.Trace {
	t, _ := id.ParseTrace(r.Proto.GetTraceId()) // written by id.Trace.String
	return t
}

// Start returns the start time of the trace.
func (r *TraceSummary) Start() time.Time { return r.Proto.GetStartTime().AsTime() }

// Position returns the sort key of the trace in search results.
func (r *TraceSummary) Position() blockstore.Position {
	if r.FoundAt != (blockstore.Position{}) {
		return r.FoundAt
	}
	return blockstore.Position{Start: r.Start().UnixNano(), ID: r.ID()}
}

// Summarize builds the summary of a trace. d is nil for a live trace.
func Summarize(t id.Trace, p *TraceView, phase assemblyv1.TracePhase, d *samplingv1.Decision) *TraceSummary {
	first, _ := p.First()
	missing := MissingSpans(p.Tree)
	s := &assemblyv1.TraceSummary{
		TraceId:       t.String(),
		RootService:   p.Service(first),
		RootOperation: p.Operation(first),
		StartTime:     timestamppb.New(p.start()),
		Duration:      durationpb.New(Duration(p.Tree.End - p.Tree.Start)),
		SpanCount:     uint32(len(p.Entries)),
		Services:      slices.Clone(p.Services),
		State:         assemblyv1.TraceState_TRACE_STATE_OPEN,
		Phase:         phase,

		MissingSpanCount: uint32(missing),
		Completeness:     float64(len(p.Entries)) / float64(len(p.Entries)+missing),
	}
	for i := range p.Entries {
		if p.Entries[i].Failed() {
			s.ErrorCount++
		}
	}
	if i := p.deepestFailure(); i != tree.None {
		s.Error = p.Service(i) + ": " + p.errorMessage(i)
	}
	if d != nil {
		s.Policy, s.AdjustedCount = d.GetPolicy(), d.GetAdjustedCount()
		s.State, s.IncompleteReason = completeness(p.Tree)
	}
	row := &TraceSummary{Proto: s}
	row.Groups, row.MoreGroups = p.groups()
	row.Tenants, row.Outline = p.tenants(), p.outline(row)
	return row
}

// Annotate adds to the counts of truncated spans and conflicting copies.
func (r *TraceSummary) Annotate(leftOut, conflicting uint32) {
	s := r.Proto
	s.LeftOutSpanCount += leftOut
	s.ConflictingCopies += conflicting
	if s.LeftOutSpanCount > 0 {
		r.markIncomplete(ReasonTruncated)
		s.Completeness = float64(s.SpanCount) / (float64(s.SpanCount) + float64(s.MissingSpanCount) + float64(s.LeftOutSpanCount))
	}
}

// MarkCorrupt records that some stored spans are unreadable.
func (r *TraceSummary) MarkCorrupt() {
	r.Corrupt = true
	r.markIncomplete(ReasonCorrupt)
}

// Reasons why a structurally complete trace is incomplete.
const (
	ReasonTruncated = "the trace was truncated at the span limit"
	ReasonCorrupt   = "some stored spans are corrupt"
)

// markIncomplete sets the state and adds reason unless it is already present.
func (r *TraceSummary) markIncomplete(reason string) {
	s := r.Proto
	s.State = assemblyv1.TraceState_TRACE_STATE_INCOMPLETE
	switch {
	case s.IncompleteReason == "":
		s.IncompleteReason = reason
	case !strings.Contains(s.IncompleteReason, reason):
		s.IncompleteReason += "; " + reason
	}
}

// tenants returns the known senders, sorted.
func (p *TraceView) tenants() (all []string) {
	for i := range p.Entries {
		t := p.Sources[p.Entries[i].Part].Tenant
		if at, found := slices.BinarySearch(all, t); !found && t != "" {
			all = slices.Insert(all, at, t)
		}
	}
	return all
}

// errorMessage returns the status message of span i, or its name if there is none.
func (p *TraceView) errorMessage(i int32) string {
	v := p.Request(i)
	return cmp.Or(v.StatusMessage(&otlp.Span{Raw: p.Entries[i].Raw}), p.Operation(i))
}

// start returns the earliest span timestamp, or the receive time if there is none.
func (p *TraceView) start() time.Time {
	if p.Tree.Start != 0 {
		return Time(p.Tree.Start)
	}
	return time.Unix(0, int64(p.Received()))
}

// Received returns when the first span was received, in Unix nanoseconds, or 0 if unknown.
func (p *TraceView) Received() uint64 {
	first := int64(0)
	for i := range p.Entries {
		if at := p.Sources[p.Entries[i].Part].Received; first == 0 || at != 0 && at < first {
			first = at
		}
	}
	return uint64(first)
}

// MissingSpans returns a lower bound on the number of spans not received.
func MissingSpans(t *tree.Tree) int {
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
func (p *TraceView) groups() (groups []Group, more bool) {
	if clear(p.groupNumbers); p.groupNumbers == nil || len(p.seenGroups) > MaxGroups { // a large map is slow to clear
		p.groupNumbers = make(map[operationKey]int32)
	}
	p.seenGroups, p.spanGroup = p.seenGroups[:0], p.spanGroup[:0]
	for i := range p.Entries {
		service, name := p.spans[i].Service, p.Request(int32(i)).BytesOf(p.Entries[i].Name)
		number, known := p.groupNumbers[operationKey{service, string(name)}]
		if !known {
			of := operationKey{service, string(name)}
			number = int32(len(p.seenGroups))
			p.groupNumbers[of] = number
			p.seenGroups = append(p.seenGroups, numberedGroup{Group{Service: p.Services[service], Operation: of.name}, number})
		}
		p.seenGroups[number].Failed = p.seenGroups[number].Failed || p.Entries[i].Failed()
		p.spanGroup = append(p.spanGroup, number)
	}
	slices.SortFunc(p.seenGroups, func(a, b numberedGroup) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Operation, b.Operation))
	})
	groups = make([]Group, min(len(p.seenGroups), MaxGroups))
	for i := range groups {
		groups[i] = p.seenGroups[i].Group
	}
	if len(p.seenGroups) > MaxGroups {
		return groups, true
	}
	p.sortedIndex = slices.Grow(p.sortedIndex[:0], len(p.seenGroups))[:len(p.seenGroups)]
	for i, m := range p.seenGroups {
		p.sortedIndex[m.number] = int32(i)
	}
	for i, number := range p.spanGroup {
		p.spanGroup[i] = p.sortedIndex[number]
	}
	return groups, false
}

// Inherit copies the fields that cannot be derived from spans from the summary of a part.
func (r *TraceSummary) Inherit(part *TraceSummary) {
	s, of := r.Proto, part.Proto
	r.Annotate(of.GetLeftOutSpanCount(), of.GetConflictingCopies())
	if part.Corrupt {
		r.MarkCorrupt()
	}
	s.Provisional = s.GetProvisional() || of.GetProvisional()
	s.ReusedTraceId = cmp.Or(s.GetReusedTraceId(), of.GetReusedTraceId())
	if len(of.GetClocks()) > len(s.GetClocks()) {
		s.Clocks = of.GetClocks()
	}
}

// TraceQuality describes the data quality of one trace.
type TraceQuality struct {
	Services              []string
	Complete, Conflicting bool
}

// MaxQualityServices bounds the services with data quality counts. Further services are ignored.
const MaxQualityServices = 1000
