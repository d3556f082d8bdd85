package tracesample

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/instrumentation"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// InstrumentationSpans describes the spans of a trace as diagnosis sees them. It omits those that diagnosis
// excludes, and does not set IsStored.
func InstrumentationSpans(trace id.Trace, tv *model.TraceView, facts Facts) (spans []*instrumentation.Span) {
	t := tv.Tree
	converted := NewConverter(facts).Convert(trace, 1, tv).GetSpans()
	hasCallee := make([]bool, len(t.Spans))
	calleePath := make([]string, len(t.Spans))

	for position, i := range slices.Backward(breadthFirst(t)) {
		if parent := t.Parent[i]; parent != tree.None && (hasCallee[i] || t.LocalRoot(i)) {
			hasCallee[parent] = true
			calleePath[parent] = calleePath[i]

			if t.LocalRoot(i) {
				calleePath[parent] = requestPath(tv, i)
			}
		}

		if spanclass.Marks(converted[position].GetMarks())&spanclass.Excluded != 0 {
			continue
		}

		s := instrumentationSpan(tv, i, converted[position])
		s.Trace = trace
		s.HasCallee = hasCallee[i]

		// Diagnosis gives a request without a route that of its backend. That is right only for a proxy.
		isForwarded := strings.HasSuffix(s.Path, calleePath[i]) || strings.HasSuffix(calleePath[i], s.Path)
		if name := tv.Operation(i); !isForwarded && spanclass.LacksRoute(name) {
			s.Name = name
		}

		spans = append(spans, s)
	}

	slices.Reverse(spans)
	return spans
}

func instrumentationSpan(tv *model.TraceView, i int32, converted *evidencev1.Span) *instrumentation.Span {
	has := func(a semconv.Attribute) bool { return tv.AttrText(i, a.Keys()...) != "" }

	span := &tv.Tree.Spans[i]
	class := tv.Class(i)
	language, _ := tv.Request(i).ResourceAttr(tv.Entries[i].Resource, "telemetry.sdk.language")

	return &instrumentation.Span{
		Service:      converted.GetEntity(),
		Language:     truncate.Valid(language.Text(), maxTextBytes),
		HasVersion:   tv.Resource(i).Version != "",
		HasInstance:  converted.GetInstance() != "",
		Kind:         instrumentationKind(tv.Tree, i, &class),
		Name:         converted.GetName(),
		Start:        int64(span.Start),
		End:          int64(span.End),
		IsRoot:       span.Parent.IsZero(),
		IsOrphan:     converted.GetOrphan(),
		Peer:         string(truncate.Prefix(class.Peer.Location, maxTextBytes)),
		Path:         strings.Clone(truncate.Prefix(requestPath(tv, i), maxTextBytes)),
		HasLinks:     tv.Entries[i].Links > 0,
		IsHTTP:       has(semconv.HTTPMethod),
		HasRoute:     has(semconv.HTTPRoute),
		HasStatement: converted.GetQuery() != "" || has(semconv.DBQueryText),
		Failed:       converted.GetFailed(),
		HasErrorText: converted.GetError() != "",
	}
}

func instrumentationKind(t *tree.Tree, i int32, class *spanclass.Class) instrumentation.Kind {
	kind := t.Spans[i].Kind
	startsService := t.Spans[i].Parent.IsZero() || t.Parent[i] != tree.None && t.LocalRoot(i)
	isInternalRoot := kind <= tree.Internal && class.Role != spanclass.Connect && startsService
	isCall := kind == tree.Client && class.Role == spanclass.Call && class.Purpose == spanclass.Work

	// Of the nested spans of one call, the innermost has the address.
	wrapsCall := class.Peer.Location == nil && len(t.Children(i)) > 0 && t.Callee(i) == tree.None

	switch {
	case kind == tree.Server:
		return instrumentation.Request
	case class.Operation == spanclass.Receive && len(t.Children(i)) == 0:
		return instrumentation.Other // a poll
	case kind == tree.Consumer, isInternalRoot:
		return instrumentation.Job
	case class.Role == spanclass.Call && class.Peer.Kind == spanclass.Queue:
		return instrumentation.Send
	case !isCall, wrapsCall:
		return instrumentation.Other
	case class.Peer.Kind == spanclass.Database:
		return instrumentation.Query
	}
	return instrumentation.Call
}

// requestPath returns the URL path or the RPC method of span i, or "".
func requestPath(tv *model.TraceView, i int32) string {
	target := cmp.Or(tv.AttrText(i, semconv.URLPath.Keys()...), tv.AttrText(i, semconv.URLFull.Keys()...))
	if u, err := url.Parse(target); err == nil && u.Path != "" {
		return u.Path
	}
	return tv.AttrText(i, semconv.RPCMethod.Keys()...)
}
