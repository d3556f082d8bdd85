package assembly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/spanseries"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func graphQLQuery(s *tracev1.Span, name string) *tracev1.Span {
	return tagged(s, "graphql.operation.type", "query", "graphql.operation.name", name)
}

func TestEntryHasItsGraphQLOperation(t *testing.T) {
	const route, named = "POST /graphql", "POST /graphql [query Cart]"

	request := func(span uint64, name string) *tracev1.Span { return NewSpan(1, span, span-1, name, KindServer, 0, 10) }
	execute := func(span, parent uint64, name string) *tracev1.Span {
		return graphQLQuery(NewSpan(1, span, parent, "execute", KindInternal, 1, 9), name)
	}
	shop := func(spans ...*tracev1.Span) []*tracev1.ResourceSpans {
		return []*tracev1.ResourceSpans{ServiceSpans("shop", spans...)}
	}
	behind := func(front, backend string) []*tracev1.ResourceSpans {
		return append(shop(request(2, backend), execute(3, 2, "Cart")), ServiceSpans("front", request(1, front)))
	}

	for name, c := range map[string]struct {
		spans []*tracev1.ResourceSpans
		want  string
	}{
		"server span":          {spans: shop(graphQLQuery(request(1, route), "Cart")), want: named},
		"descendant":           {spans: shop(request(1, route), execute(2, 1, "Cart")), want: named},
		"nested operation":     {spans: shop(request(1, route), execute(2, 1, "Cart"), execute(3, 2, "Price")), want: named},
		"proxy":                {spans: behind("POST", route), want: named},
		"proxy with the route": {spans: behind(route, route), want: named},
		"no route":             {spans: behind("POST", "POST"), want: "POST [query Cart]"},

		"page":              {spans: behind("GET /cart", route), want: "GET /cart"},
		"named server span": {spans: shop(graphQLQuery(request(1, "query Cart"), "Cart")), want: "query Cart"},
		"batch":             {spans: shop(request(1, route), execute(2, 1, "Cart"), execute(3, 1, "Price")), want: route},
		"anonymous":         {spans: shop(request(1, route), execute(2, 1, "")), want: route},
		"invalid name":      {spans: shop(request(1, route), execute(2, 1, "<!channel>")), want: route},
		"outgoing call":     {spans: shop(request(1, route), graphQLQuery(NewSpan(1, 2, 1, "POST", KindClient, 1, 9), "Cart")), want: route},
	} {
		h := newHarness(t)

		for i, s := range splitSpans(c.spans) {
			h.push(uint64(i+1), s)
			h.publish()
		}

		assert.Equal(t, []string{c.want + " 1 10ms"}, h.totals(spanseries.Entries, spanseries.SpanName), name)

		h.wait(time.Minute)
		assert.Equal(t, c.want, h.sample(8).GetTraces()[0].GetSpans()[0].GetName(), name)
		h.close()
	}
}

func TestGraphQLOperationsBeyondTheLimitKeepTheirRoute(t *testing.T) {
	h := newHarness(t, func(c *Config) { c.tuning.spanMetrics.Operations = 1 })
	defer h.close()

	for i, name := range []string{"A", "B", "C", "A"} {
		trace := uint64(i + 1)
		h.push(trace, ServiceSpans("shop", graphQLQuery(NewSpan(trace, 1, 0, "POST /", KindServer, 0, 10), name)))
		h.publish()
	}

	assert.ElementsMatch(t, []string{"POST / [query A] 2 20ms", "POST / 2 20ms"}, h.totals(spanseries.Entries, spanseries.SpanName))
}
