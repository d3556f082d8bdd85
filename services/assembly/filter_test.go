package assembly

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// pushFilterTraces sends two traces, of which the second is newer and has the unusual attributes.
func pushFilterTraces(h *harness) {
	code := func(n int64) *commonv1.KeyValue {
		return &commonv1.KeyValue{Key: "code", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: n}}}
	}
	list := &commonv1.ArrayValue{Values: []*commonv1.AnyValue{
		StringAttr("", `say "hi"`).GetValue(), {Value: &commonv1.AnyValue_DoubleValue{DoubleValue: 1e6}},
	}}
	h.push(1, ServiceSpans("front", WithAttrs(NewSpan(1, 1, 0, "GET", KindServer, 0, 100), code(200))),
		ServiceSpans("cart", WithAttrs(NewSpan(1, 2, 1, "add", KindServer, 10, 20), code(404))))
	failed := WithAttrs(WithError(NewSpan(2, 2, 1, "add", KindClient, 1010, 1200), "full"), code(503),
		&commonv1.KeyValue{Key: "list", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: list}}})
	failed.Links = []*tracev1.Span_Link{{TraceId: failed.GetTraceId(), SpanId: failed.GetParentSpanId(), Attributes: []*commonv1.KeyValue{StringAttr("why", "retry")}}}
	cart := ServiceSpans("cart", failed)
	cart.ScopeSpans[0].Scope = &commonv1.InstrumentationScope{Attributes: []*commonv1.KeyValue{StringAttr("lang", "go")}}
	h.push(2, ServiceSpans("edge", WithAttrs(NewSpan(2, 1, 0, "POST", KindServer, 1000, 1300), code(200))), cart)
}

func TestFiltersApplyToLiveAndStoredTraces(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	pushFilterTraces(h)

	for _, stored := range []bool{false, true} {
		if stored {
			h.wait(3 * time.Second)
		}

		check := func(req *assemblyv1.SearchTracesRequest, want ...uint64) {
			req.SettledOnly = stored
			found, err := h.server.SearchTraces(t.Context(), req)
			require.NoError(t, err)
			require.Equal(t, want, listed(found), "%v", req)
			if !stored {
				return
			}

			counts, err := h.server.AggregateTraces(t.Context(), &assemblyv1.AggregateTracesRequest{Traces: req, Unit: assemblyv1.AggregateUnit_AGGREGATE_UNIT_TRACES})
			require.NoError(t, err)

			kept := 0
			for _, g := range counts.GetGroups() {
				kept += int(g.GetKept())
			}
			require.Equal(t, len(want), kept, "%v", req)
		}
		for text, want := range map[string][]uint64{
			`span.code >= 500`:                                              {2},
			`span.code = 404 || span.code = 503.0`:                          {2, 1},
			`span.code = 200 && name = "add"`:                               nil,
			`span.list = "say \"hi\"" && span.list = 1000000`:               {2},
			`link.why = "retry" && instrumentation.lang = "go"`:             {2},
			`status = error && kind = client && duration = 190ms`:           {2},
			`span:service = "front" && name =~ "G.*"`:                       {1},
			`span:service = "front" && name =~ "G\\p{Letter}.*"`:            {1},
			`rootName = "POST" && rootServiceName = "edge" && name = "add"`: {2},
			`!(rootName = "POST")`:                                          {1},
			`traceDuration <= 100ms`:                                        {1},
			`traceDuration >= 300ms && duration < 200ms`:                    {2},
		} {
			check(&assemblyv1.SearchTracesRequest{Filter: []string{text}}, want...)
		}

		for text, want := range map[string][]uint64{
			`service=cart`:                      {2, 1},
			`service=cart status=error`:         {2},
			`service=edge status=error`:         nil,
			`service=edge service=cart code=5*`: {2},
			`service=cart operation=GET`:        nil,
			`service!=edge`:                     {1},
			`service=cart code!=404`:            {2},
			`status=error service!=edge`:        {2},
			`service=edge status=ok`:            {2},
			`status=ok`:                         {1},
			`duration<200ms`:                    {1},
			`NOT duration<200ms`:                {2},
			`span.duration<20ms`:                {1},
			`code=~"4.." OR kind=client`:        {2, 1},
			`FULL`:                              {2},
			`code=200 { span.code = 404 }`:      {1},
		} {
			check(&assemblyv1.SearchTracesRequest{Query: text}, want...)
		}
		check(&assemblyv1.SearchTracesRequest{Exclude: []string{`span.code = 404`}}, 2)
		check(&assemblyv1.SearchTracesRequest{Filter: []string{`span.code = 200`, `span.code = 404`}}, 1)
		check(&assemblyv1.SearchTracesRequest{Service: "edge", Filter: []string{`name = "add"`}}, 2)
		check(&assemblyv1.SearchTracesRequest{Attribute: []string{`list=say "hi"`}}, 2)
	}
}

func TestFilterIsNotPartOfDefaultBaseline(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	failingNode(h, 6)
	resp, err := h.server.CompareTraces(t.Context(), &assemblyv1.CompareTracesRequest{
		Selected: &assemblyv1.SearchTracesRequest{Service: "db", Filter: []string{`resource.host.name =~ ".*3"`}},
	})
	require.NoError(t, err)
	require.Equal(t, []uint32{2, 4}, []uint32{resp.GetSelected().GetTraces(), resp.GetBaseline().GetTraces()})
}

func TestInvalidFiltersAreRejected(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	for want, texts := range map[string][]string{
		"filter[1]: character 6": {`.a = 1`, `.a = b`},
		"at most 20 elements":    slices.Repeat([]string{`.a = 1`}, filter.MaxPerSearch+1),
	} {
		_, err := h.server.SearchTraces(t.Context(), &assemblyv1.SearchTracesRequest{Filter: texts})
		require.Equal(t, codes.InvalidArgument, status.Code(err))
		require.ErrorContains(t, err, want)
	}
}
