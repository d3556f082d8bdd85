package assembly

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/skew"
	"github.com/triflow/triflow/pkg/trace/tree"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// spanNotes returns the derived information for each span, in span order.
func spanNotes(r *reading) []*assemblyv1.SpanNote {
	p, known := r.pic, r.row.clocks()
	timed := p.timed()
	all := make([]*assemblyv1.SpanNote, len(p.entries))
	for i, place := range p.tree.Places() {
		at := int32(i)
		e, received := &p.entries[i], p.sources[p.entries[i].part].received
		n := &assemblyv1.SpanNote{
			SpanId: e.id.String(), Service: p.Service(at), Place: placeOfSpan(place),
			EventTime: instant(cmp.Or(e.start, e.end, uint64(received))), ReceiveTime: instant(uint64(received)),
			Duration: durationpb.New(length(p.tree.Duration(at))), QualityFlags: qualityFlags(p, at),
			Host: timed.Name(at),
		}
		if o := known[n.Host]; o.Standing == skew.Known && e.start != 0 {
			ahead, unsure := o.Middle()
			n.CorrectedStartTime, n.ClockUncertainty = timestamppb.New(unix(e.start).Add(-ahead)), durationpb.New(unsure)
		}
		if up := p.tree.Parent[i]; up != tree.None {
			parent := uint32(up)
			n.Parent = &parent
		}
		all[i] = n
	}
	return all
}

// timestampOrNil converts Unix nanoseconds to a timestamp, and 0 to nil.
func instant(ns uint64) *timestamppb.Timestamp {
	if ns == 0 {
		return nil
	}
	return timestamppb.New(unix(ns))
}

func placeOfSpan(p tree.Place) assemblyv1.SpanPlace {
	switch p {
	case tree.Child:
		return assemblyv1.SpanPlace_SPAN_PLACE_CHILD
	case tree.Root:
		return assemblyv1.SpanPlace_SPAN_PLACE_ROOT
	case tree.Lost:
		return assemblyv1.SpanPlace_SPAN_PLACE_ORPHAN
	case tree.Cut:
		return assemblyv1.SpanPlace_SPAN_PLACE_CYCLE_CUT
	}
	return assemblyv1.SpanPlace_SPAN_PLACE_UNSPECIFIED
}

// qualityFlags returns the timestamp problems of span i, then the flags set during ingestion.
func qualityFlags(p *picture, i int32) []string {
	var flags []string
	e := &p.entries[i]
	if e.start == 0 {
		flags = append(flags, "missing_start")
	}
	switch {
	case e.end == 0:
		flags = append(flags, "missing_end")
	case e.end < e.start:
		flags = append(flags, "end_before_start")
	}
	if noted := p.attrText(i, otlp.QualityKey); noted != "" {
		flags = append(flags, strings.Split(noted, ",")...)
	}
	return flags
}

// cycles returns the span IDs of each parent cycle.
func cycles(r *reading) []*assemblyv1.Cycle {
	var all []*assemblyv1.Cycle
	for _, c := range r.pic.tree.Cycles {
		all = append(all, &assemblyv1.Cycle{SpanIds: spanIDs(r.pic, c)})
	}
	return all
}

// spanIDs returns the hexadecimal IDs of the given spans.
func spanIDs(p *picture, of []int32) []string {
	var all []string
	for _, i := range of {
		all = append(all, p.entries[i].id.String())
	}
	return all
}

// missingParents returns the IDs of parents that were not received.
func missingParents(r *reading) []string {
	var all []string
	for _, m := range r.pic.tree.Missing() {
		all = append(all, m.String())
	}
	return all
}

// controlAnomalies lists cycles, missing parents and other control-flow faults, in that order.
func controlAnomalies(r *reading) []*assemblyv1.ControlAnomaly {
	p := r.pic
	var all []*assemblyv1.ControlAnomaly
	for _, c := range p.tree.Cycles {
		who := p.title(c[0])
		detail := who + " is its own parent"
		if len(c) > 1 {
			detail = fmt.Sprintf("%s is part of a parent cycle of %d spans", who, len(c))
		}
		all = append(all, &assemblyv1.ControlAnomaly{
			Pattern: assemblyv1.ControlPattern_CONTROL_PATTERN_LOOP, SpanIds: spanIDs(p, c), Detail: detail,
		})
	}
	for _, f := range p.tree.Findings {
		if f.Kind == tree.Orphan {
			all = append(all, &assemblyv1.ControlAnomaly{
				Pattern: assemblyv1.ControlPattern_CONTROL_PATTERN_LOST_SIGNAL, SpanIds: spanIDs(p, []int32{f.Span}),
				Detail: p.tree.Explain(f, p.title),
			})
		}
	}
	t := r.row.trace()
	faults := new(control.Examiner).Look(&scene{p, t}).Faults
	if f, ok := p.reused(t); ok {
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
