package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/critical"
	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/query"
	"github.com/triflow/triflow/services/assembly/internal/spantext"
)

// responseBytes estimates the peak memory for building the GetTraceResponse of a trace and encoding it in any API.
func responseBytes(r *query.Trace) int64 {
	descriptor := new(tracev1.TracesData).ProtoReflect().Descriptor()

	total := model.BytesPerNote * int64(len(r.View.Entries)+len(r.View.Tree.Findings))
	for _, s := range r.Spans {
		total += membudget.MessageBytes(descriptor, s.Request)
	}
	return total
}

// resourceSpans decodes the spans of a trace.
func resourceSpans(r *query.Trace) ([]*tracev1.ResourceSpans, error) {
	var all tracev1.TracesData
	for _, s := range r.Spans {
		if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(s.Request, &all); err != nil {
			return nil, fmt.Errorf("decode trace %s: %w", r.Summary.Proto.GetTraceId(), err)
		}
	}
	return all.GetResourceSpans(), nil
}

// findings returns the structural problems of a trace.
func findings(r *query.Trace) []*assemblyv1.Finding {
	var all []*assemblyv1.Finding
	known, timed := r.Summary.Clocks(), r.View.ClockTrace()
	for _, f := range r.View.Tree.Findings {
		all = append(all, &assemblyv1.Finding{
			Kind: findingKinds[f.Kind], SpanId: r.View.Entries[f.Span].ID.String(), Detail: r.View.Tree.Explain(f, r.View.Title),
			ExplainedByClocks: f.Kind == tree.StartsBeforeParent && known.ExplainsEarlyStart(timed, f.Span),
		})
	}
	return all
}

var findingKinds = map[tree.FindingKind]assemblyv1.FindingKind{
	tree.Orphan:             assemblyv1.FindingKind_FINDING_KIND_ORPHAN,
	tree.SeveralRoots:       assemblyv1.FindingKind_FINDING_KIND_SEVERAL_ROOTS,
	tree.Cycle:              assemblyv1.FindingKind_FINDING_KIND_CYCLE,
	tree.StartsBeforeParent: assemblyv1.FindingKind_FINDING_KIND_STARTS_BEFORE_PARENT,
	tree.NegativeDuration:   assemblyv1.FindingKind_FINDING_KIND_NEGATIVE_DURATION,
	tree.NoEnd:              assemblyv1.FindingKind_FINDING_KIND_MISSING_END,
	tree.NoStart:            assemblyv1.FindingKind_FINDING_KIND_MISSING_START,
}

// pathGroup is the key by which critical path time is summed. It is zero for a gap.
type pathGroup struct{ service, operation, transitTo string }

func pathGroupOf(tv *model.TraceView, i int32) pathGroup {
	if i == tree.None {
		return pathGroup{}
	}
	return pathGroup{tv.ServiceID(i), tv.Operation(i), tv.TransitTo(i)}
}

func criticalPath(r *query.Trace) *assemblyv1.GetCriticalPathResponse {
	guessed := r.View.Align(r.Summary.Clocks())
	path := critical.Find(r.View.Tree, r.View.Links(r.Summary.ID()), guessed...)
	resp := &assemblyv1.GetCriticalPathResponse{Status: assemblyv1.CriticalPathStatus_CRITICAL_PATH_STATUS_COMPLETE}
	for _, s := range path.Segments {
		seg := &assemblyv1.Segment{
			StartTime: timestamppb.New(model.Time(s.Start)), Duration: durationpb.New(model.Duration(s.End - s.Start)), Warning: s.Warning.String(),
		}
		if s.Span != tree.None {
			seg.SpanId = r.View.Entries[s.Span].ID.String()
			seg.Service, seg.ServiceId, seg.Operation = r.View.Service(s.Span), r.View.ServiceID(s.Span), r.View.Operation(s.Span)
			seg.TransitTo = r.View.TransitTo(s.Span)
		}

		resp.Segments = append(resp.Segments, seg)
	}

	groupOf := func(i int32) pathGroup { return pathGroupOf(r.View, i) }
	for _, s := range critical.Shares(path, groupOf) {
		resp.Shares = append(resp.Shares, &assemblyv1.PathShare{
			Service: entity.ServiceName(s.Key.service), ServiceId: s.Key.service, TransitTo: s.Key.transitTo,
			Operation: s.Key.operation, Duration: durationpb.New(time.Duration(s.Nanoseconds)), Share: s.Fraction,
		})
	}

	warnings := path.Warnings(r.View.Tree)
	if r.Summary.Proto.GetTruncatedSpanCount() > 0 {
		warnings = append([]string{model.ReasonTruncated}, warnings...)
	}
	if r.Summary.Corrupt {
		warnings = append([]string{model.ReasonCorrupt}, warnings...)
	}
	if r.Summary.Proto.GetState() == assemblyv1.TraceState_TRACE_STATE_OPEN {
		warnings = append([]string{"more spans may arrive"}, warnings...)
	}
	if len(warnings) > 0 {
		resp.Status, resp.Reason = assemblyv1.CriticalPathStatus_CRITICAL_PATH_STATUS_PARTIAL, strings.Join(warnings, "; ")
	}
	return resp
}

// spanNotes returns the derived information for each span, in span order.
func spanNotes(r *query.Trace) []*assemblyv1.SpanNote {
	tv := r.View
	known := r.Summary.Clocks()
	timed := tv.ClockTrace()

	var frames spantext.Frames

	all := make([]*assemblyv1.SpanNote, len(tv.Entries))
	for i, place := range tv.Tree.Positions() {
		at := int32(i)
		e := &tv.Entries[i]
		received := tv.Sources[e.Part].Received
		eventTime := model.EventTime(e.Start, e.End, received)
		n := &assemblyv1.SpanNote{
			SpanId: e.ID.String(), Service: tv.Service(at), ServiceId: tv.ServiceID(at), Place: spanPlace(place),
			EventTime: timestampOrNil(uint64(eventTime)), ReceiveTime: timestampOrNil(uint64(received)),
			Duration: durationpb.New(model.Duration(tv.Tree.Duration(at))), QualityFlags: qualityFlags(tv, at),
			Host: timed.HostName(at), ApplicationFrame: frames.ApplicationFrame(tv, at),
		}

		if o := known[n.Host]; o.Status == skew.Known && e.Start != 0 {
			ahead, uncertainty := o.Midpoint()
			n.CorrectedStartTime = timestamppb.New(model.Time(e.Start).Add(-ahead))
			n.ClockUncertainty = durationpb.New(uncertainty)
		}
		if parentIndex := tv.Tree.Parent[i]; parentIndex != tree.None {
			parent := uint32(parentIndex)
			n.Parent = &parent
		}

		all[i] = n
	}
	return all
}

// timestampOrNil converts Unix nanoseconds to a timestamp, and 0 to nil.
func timestampOrNil(ns uint64) *timestamppb.Timestamp {
	if ns == 0 {
		return nil
	}
	return timestamppb.New(model.Time(ns))
}

func spanPlace(p tree.Position) assemblyv1.SpanPlace {
	switch p {
	case tree.Child:
		return assemblyv1.SpanPlace_SPAN_PLACE_CHILD
	case tree.Root:
		return assemblyv1.SpanPlace_SPAN_PLACE_ROOT
	case tree.Orphaned:
		return assemblyv1.SpanPlace_SPAN_PLACE_ORPHAN
	case tree.CycleRoot:
		return assemblyv1.SpanPlace_SPAN_PLACE_CYCLE_CUT
	}
	return assemblyv1.SpanPlace_SPAN_PLACE_UNSPECIFIED
}

// qualityFlags returns the timestamp problems of span i, then the flags set during ingestion.
func qualityFlags(tv *model.TraceView, i int32) []string {
	var flags []string
	e := &tv.Entries[i]
	if e.Start == 0 {
		flags = append(flags, "missing_start")
	}

	switch {
	case e.End == 0:
		flags = append(flags, "missing_end")
	case e.End < e.Start:
		flags = append(flags, "end_before_start")
	}
	if ingested := tv.AttrText(i, otlp.QualityKey); ingested != "" {
		flags = append(flags, strings.Split(ingested, ",")...)
	}
	return flags
}

// cycles returns the span IDs of each parent cycle.
func cycles(r *query.Trace) []*assemblyv1.Cycle {
	var all []*assemblyv1.Cycle
	for _, c := range r.View.Tree.Cycles {
		all = append(all, &assemblyv1.Cycle{SpanIds: spanIDs(r.View, c)})
	}
	return all
}

// spanIDs returns the hexadecimal IDs of the given spans.
func spanIDs(tv *model.TraceView, spans []int32) []string {
	var all []string
	for _, i := range spans {
		all = append(all, tv.Entries[i].ID.String())
	}
	return all
}

// missingParents returns the IDs of parents that were not received.
func missingParents(r *query.Trace) []string {
	var all []string
	for _, m := range r.View.Tree.MissingParents() {
		all = append(all, m.String())
	}
	return all
}

// controlAnomalies lists cycles, missing parents and other control-flow faults, in that order.
func controlAnomalies(r *query.Trace) []*assemblyv1.ControlAnomaly {
	tv := r.View
	var all []*assemblyv1.ControlAnomaly
	for _, c := range tv.Tree.Cycles {
		title := tv.Title(c[0])
		detail := title + " is its own parent"
		if len(c) > 1 {
			detail = fmt.Sprintf("%s is part of a parent cycle of %d spans", title, len(c))
		}

		all = append(all, &assemblyv1.ControlAnomaly{
			Pattern: assemblyv1.ControlPattern_CONTROL_PATTERN_LOOP, SpanIds: spanIDs(tv, c), Detail: detail,
		})
	}

	for _, f := range tv.Tree.Findings {
		if f.Kind == tree.Orphan {
			all = append(all, &assemblyv1.ControlAnomaly{
				Pattern: assemblyv1.ControlPattern_CONTROL_PATTERN_LOST_SIGNAL, SpanIds: spanIDs(tv, []int32{f.Span}),
				Detail: tv.Tree.Explain(f, tv.Title),
			})
		}
	}

	t := r.Summary.ID()
	faults := new(control.Analyzer).Analyze(&model.ControlTrace{TraceView: tv, TraceID: t}).Faults
	if f, ok := tv.ReuseFault(t); ok {
		faults = append(faults, f)
	}

	for _, f := range faults {
		if f.Cause == control.ParentCycle {
			continue // listed individually above
		}

		a := &assemblyv1.ControlAnomaly{Pattern: f.Cause.Pattern(), Detail: f.Detail}
		for _, s := range f.Spans {
			a.SpanIds = append(a.SpanIds, s.String())
		}

		all = append(all, a)
	}
	return all
}

// reuseAnomalies describes other traces that were sent with the same ID as r.
func (srv *Server) reuseAnomalies(ctx context.Context, r *query.Trace) []*assemblyv1.ControlAnomaly {
	var all []*assemblyv1.ControlAnomaly
	add := func(detail string) {
		all = append(all, &assemblyv1.ControlAnomaly{Pattern: control.ReusedID.Pattern(), Detail: detail})
	}
	if sent := r.Summary.Proto.GetReusedTraceId(); sent != "" {
		add("the spans were sent with trace ID " + sent + ", which an earlier trace already used")
	}

	next := model.SuccessorID(r.Summary.ID())
	if summary, err := srv.querier.StoredSummary(ctx, next); err == nil {
		add(fmt.Sprintf("the ID was reused by a trace that started at %s and is stored as %s", summary.Start().UTC().Format(time.RFC3339), next))
	}
	return all
}
