package mcpapi

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/security/redact"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// maxSpans limits the spans that are listed, apart from their ancestors.
const maxSpans = 40

type traceArguments struct {
	TraceID string `json:"trace_id" jsonschema:"32 hex digits."`
}

type span struct {
	*tracev1.Span
	note     *assemblyv1.SpanNote
	listed   bool
	children []*span
}

func (s *span) start() time.Time {
	if corrected := s.note.GetCorrectedStartTime(); corrected != nil {
		return corrected.AsTime()
	}
	return s.note.GetEventTime().AsTime()
}

// importance ranks failed spans first, and then long ones.
func (s *span) importance() time.Duration {
	if s.failed() {
		return math.MaxInt64
	}
	return s.note.GetDuration().AsDuration()
}

func (s *span) failed() bool { return s.GetStatus().GetCode() == tracev1.Status_STATUS_CODE_ERROR }

func (a API) getTrace(ctx context.Context, in traceArguments) (string, error) {
	out, err := a.Assembly.GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: in.TraceID})
	return formatTrace(out), err
}

func formatTrace(t *assemblyv1.GetTraceResponse) string {
	var spans []*span
	for s := range lookup.Spans(t) {
		spans = append(spans, &span{Span: s.Span, note: s.Note})
	}

	root := &span{listed: true}
	ranked := slices.SortedStableFunc(slices.Values(spans), func(a, b *span) int { return cmp.Compare(b.importance(), a.importance()) })
	listed := 0
	for _, s := range ranked[:min(len(ranked), maxSpans)] {
		for !s.listed {
			parent := root
			if s.note.Parent != nil {
				parent = spans[s.note.GetParent()]
			}

			s.listed = true
			listed++
			parent.children = append(parent.children, s)
			s = parent
		}
	}
	var b strings.Builder
	fmt.Fprintln(&b, formatSummary(t.GetSummary()))
	if listed < len(spans) {
		fmt.Fprintf(&b, "Omitted %d spans. Failed and long ones are listed.\n", len(spans)-listed)
	}
	root.writeChildren(&b, "", t.GetSummary().GetStartTime().AsTime())
	return b.String()
}

func (s *span) writeChildren(b *strings.Builder, indent string, traceStart time.Time) {
	slices.SortStableFunc(s.children, func(a, b *span) int { return a.start().Compare(b.start()) })

	for _, c := range s.children {
		if b.Len() > maxResultBytes {
			return
		}
		fmt.Fprintf(b, "%s%s offset=%v duration=%v", indent, quote(c.note.GetService()+" "+c.GetName()),
			c.start().Sub(traceStart).Round(time.Microsecond), c.note.GetDuration().AsDuration().Round(time.Microsecond))
		if c.failed() {
			b.WriteString(" FAILED" + field("message", c.GetStatus().GetMessage()) + field("attributes", joinAttributes(c.GetAttributes())))

			for _, e := range c.GetEvents() {
				if e.GetName() == "exception" {
					b.WriteString(field("exception", joinAttributes(e.GetAttributes())))
					break
				}
			}
		}
		b.WriteString("\n")
		c.writeChildren(b, indent+"  ", traceStart)
	}
}

// joinAttributes returns the attributes that have a scalar value.
func joinAttributes(attributes []*commonv1.KeyValue) string {
	var pairs []string
	for _, a := range attributes {
		m := a.GetValue().ProtoReflect()
		if f := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); f != nil && f.Message() == nil {
			pairs = append(pairs, a.GetKey()+"="+redact.Attribute(a.GetKey(), m.Get(f).String()))
		}
	}
	return strings.Join(pairs, ", ")
}
