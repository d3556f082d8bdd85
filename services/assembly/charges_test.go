package assembly

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// chargedSeconds returns lines of the entry's service, the owner, the part and the seconds.
func (h *harness) chargedSeconds() []string {
	lines := h.totals(spanseries.ChargedSeconds, spanseries.Service, spanseries.Owner, spanseries.Part)
	return slices.DeleteFunc(lines, isResidue)
}

// isResidue reports whether a line of totals has only the rounding error of a retraction.
func isResidue(line string) bool { return strings.Contains(line, "e-1") }

func (h *harness) chargedEntries() []string {
	return h.totals(spanseries.ChargedEntries, spanseries.Service, spanseries.Outcome, spanseries.Owner, spanseries.Part)
}

func rpcCall(s *tracev1.Span, address string) *tracev1.Span {
	return tagged(s, "rpc.system.name", "grpc", "server.address", address)
}

func httpServer(s *tracev1.Span, status string) *tracev1.Span {
	return tagged(s, "http.request.method", "GET", "http.response.status_code", status)
}

func statement(s *tracev1.Span, text string) *tracev1.Span {
	return tagged(dbCall(s, "db"), "db.query.text", text)
}

// batch links a span to its parent.
func batch(s *tracev1.Span) *tracev1.Span {
	s.Links = []*tracev1.Span_Link{{TraceId: s.GetTraceId(), SpanId: s.GetParentSpanId()}}
	return s
}

// connect returns a span that opens a connection.
func connect(span, parent uint64, address string, start int) *tracev1.Span {
	return tagged(NewSpan(1, span, parent, "tcp.connect", tracev1.Span_SPAN_KIND_INTERNAL, start, start+10), "server.address", address)
}

// abandonedRequest returns a request through a proxy to the service front, whose client gives up, and further spans.
func abandonedRequest(millis int, further ...*tracev1.ResourceSpans) []*tracev1.ResourceSpans {
	return append(further,
		ServiceSpans("proxy",
			httpServer(NewSpan(1, 1, 0, "GET", KindServer, 0, millis), "499"),
			WithError(httpCall(NewSpan(1, 2, 1, "forward", KindClient, 0, millis), "front", "499"), "")),
		ServiceSpans("front", httpServer(NewSpan(1, 3, 2, "get", KindServer, 0, millis), "200")))
}

type chargeCase struct {
	name              string
	spans             []*tracev1.ResourceSpans
	seconds, outcomes []string
}

func chargeCases() []chargeCase {
	return []chargeCase{{
		name:    "service and database",
		spans:   ShopTrace(1),
		seconds: []string{"front cart self 0.02", "front cart transit 0.02", "front front self 0.03", "front postgresql@orders dependency 0.03"},
	}, {
		name: "clock of the callee is an hour behind",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", NewSpan(1, 1, 0, "GET", KindServer, 0, 100), NewSpan(1, 2, 1, "call", KindClient, 10, 80)),
			ServiceSpans("cart", NewSpan(1, 3, 2, "get", KindServer, -3_600_000, -3_599_950)),
		},
		seconds: []string{"front cart self 0.05", "front cart transit 0.02", "front front self 0.03"},
	}, {
		name: "wait for a pooled connection",
		spans: []*tracev1.ResourceSpans{ServiceSpans("cart",
			NewSpan(1, 1, 0, "GET", KindServer, 0, 100),
			dbCall(NewSpan(1, 2, 1, "pg-pool.connect", KindClient, 0, 90), "db"),
			dbCall(NewSpan(1, 3, 1, "SELECT", KindClient, 90, 100), "db"))},
		seconds: []string{"cart postgresql@db dependency 0.01", "cart postgresql@db pool 0.09"},
	}, {
		name: "loads wait for a batch of their own service",
		spans: []*tracev1.ResourceSpans{ServiceSpans("shop",
			NewSpan(1, 1, 0, "POST", KindServer, 0, 100), NewSpan(1, 2, 1, "load", KindClient, 0, 90),
			NewSpan(1, 3, 1, "load many", KindClient, 0, 100), NewSpan(1, 4, 3, "load", KindClient, 0, 95),
			batch(NewSpan(1, 5, 2, "batch", KindInternal, 10, 90)), dbCall(NewSpan(1, 6, 5, "SELECT", KindClient, 20, 80), "db"))},
		seconds: []string{"shop postgresql@db dependency 0.06", "shop shop self 0.04"},
	}, {
		name: "unidentified call with an internal phase",
		spans: []*tracev1.ResourceSpans{ServiceSpans("shop",
			NewSpan(1, 1, 0, "POST", KindServer, 0, 100), NewSpan(1, 2, 1, "pay", KindClient, 0, 90), NewSpan(1, 3, 2, "attempt", KindInternal, 0, 90))},
		seconds: []string{"shop shop dependency 0.09", "shop shop self 0.01"},
	}, {
		name: "failure is charged to its origin",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", WithError(NewSpan(1, 1, 0, "GET", KindServer, 0, 10), ""), WithError(NewSpan(1, 2, 1, "call", KindClient, 0, 10), "")),
			ServiceSpans("cart", WithError(NewSpan(1, 3, 2, "get", KindServer, 0, 10), ""), WithError(dbCall(NewSpan(1, 4, 3, "SELECT", KindClient, 0, 10), "db"), "")),
		},
		seconds:  []string{"front postgresql@db dependency 0.01"},
		outcomes: []string{"front failed postgresql@db dependency 1"},
	}, {
		name: "failed call in a successful request",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front",
			NewSpan(1, 1, 0, "GET", KindServer, 0, 10), WithError(dbCall(NewSpan(1, 2, 1, "SELECT", KindClient, 0, 10), "db"), ""))},
		seconds:  []string{"front postgresql@db dependency 0.01"},
		outcomes: []string{"front degraded postgresql@db dependency 1"},
	}, {
		name: "successful request ends with an internal error",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front",
			NewSpan(1, 1, 0, "POST", KindServer, 0, 10), WithError(NewSpan(1, 2, 1, "handler", KindInternal, 1, 9), "x is undefined"))},
		seconds:  []string{"front front self 0.01"},
		outcomes: []string{"front degraded front self 1"},
	}, {
		name: "internal error with a fallback, and an expected one",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front",
			NewSpan(1, 1, 0, "POST", KindServer, 0, 10),
			WithError(NewSpan(1, 2, 1, "read cache", KindInternal, 1, 2), "corrupt"), WithError(NewSpan(1, 3, 1, "find", KindInternal, 3, 9), "not found"))},
		seconds: []string{"front front self 0.01"},
	}, {
		name: "query with a fallback is not the origin of a failure",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front",
			WithError(NewSpan(1, 1, 0, "GET", KindServer, 0, 10), ""),
			WithError(statement(NewSpan(1, 2, 1, "query", KindClient, 0, 1), "SELECT 1"), "skip"),
			statement(NewSpan(1, 3, 1, "prepared query", KindClient, 1, 10), "SELECT 1"))},
		seconds:  []string{"front postgresql@db dependency 0.01"},
		outcomes: []string{"front failed front self 1"},
	}, {
		name: "error that arrives with the rows of a query",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front",
			WithError(NewSpan(1, 1, 0, "GET", KindServer, 0, 10), ""),
			dbCall(NewSpan(1, 2, 1, "sql.stmt.query", KindClient, 0, 9), "db"),
			WithError(dbCall(NewSpan(1, 3, 1, "sql.rows", KindClient, 9, 10), "db"), "Lock wait timeout exceeded"))},
		seconds:  []string{"front postgresql@db dependency 0.01"},
		outcomes: []string{"front failed postgresql@db dependency 1"},
	}, {
		name: "timeout is charged where the time went",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", WithError(NewSpan(1, 1, 0, "GET", KindServer, 0, 1000), ""), WithError(NewSpan(1, 2, 1, "call", KindClient, 0, 1000), "timeout")),
			ServiceSpans("cart", NewSpan(1, 3, 2, "get", KindServer, 0, 5000), dbCall(NewSpan(1, 4, 3, "SELECT", KindClient, 100, 5000), "db")),
		},
		seconds:  []string{"front cart self 0.1", "front postgresql@db dependency 0.9"},
		outcomes: []string{"front failed postgresql@db dependency 1"},
	}, {
		name: "rejection is charged to the service that began it",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("proxy", httpServer(NewSpan(1, 1, 0, "GET", KindServer, 0, 10), "404")),
			ServiceSpans("cart", httpServer(NewSpan(1, 2, 1, "get", KindServer, 1, 9), "404")),
		},
		outcomes: []string{"proxy rejected cart self 1"},
	}, {
		name: "call without an address goes to its usual callee",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front",
			NewSpan(1, 1, 0, "GET", KindServer, 0, 10), rpcCall(NewSpan(1, 2, 1, "Tax/Get", KindClient, 0, 10), "tax"),
			WithError(NewSpan(2, 1, 0, "GET", KindServer, 20, 30), ""), WithError(NewSpan(2, 2, 1, "Tax/Get", KindClient, 20, 30), "refused"))},
		seconds:  []string{"front tax dependency 0.02"},
		outcomes: []string{"front failed tax dependency 1"},
	}, {
		name: "proxy without client spans and a frozen backend",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("proxy", NewSpan(1, 1, 0, "/cart", KindServer, 0, 10), NewSpan(2, 1, 0, "/cart", KindServer, 0, 5000)),
			ServiceSpans("cart", NewSpan(1, 2, 1, "get", KindServer, 3, 9)),
		},
		seconds:  []string{"proxy cart dependency 5", "proxy cart self 0.006", "proxy cart transit 0.004"},
		outcomes: []string{"proxy unfinished cart dependency 1"},
	}, {
		name: "call whose parent never ends",
		spans: []*tracev1.ResourceSpans{ServiceSpans("chat",
			NewSpan(1, 1, 0, "POST", KindServer, 0, 100), httpCall(NewSpan(1, 3, 2, "POST", KindClient, 10, 100), "llm.example", "200"))},
		seconds: []string{"chat chat self 0.01", "chat llm.example dependency 0.09"},
	}, {
		name: "one of two messages is never consumed",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("shop",
				NewSpan(1, 1, 0, "POST", KindServer, 0, 10), kafka(NewSpan(1, 2, 1, "send", KindProducer, 0, 10), "send"),
				NewSpan(2, 1, 0, "POST", KindServer, 0, 10), kafka(NewSpan(2, 2, 1, "send", KindProducer, 0, 10), "send")),
			ServiceSpans("mail", kafka(NewSpan(1, 3, 2, "process", KindConsumer, 510, 530), "process")),
		},
		seconds:  []string{"mail mail queue 0.5", "mail mail self 0.02", "shop kafka@orders dependency 0.02"},
		outcomes: []string{"shop unfinished mail queue 1"},
	}, {
		name: "overdue message remains unfinished",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("shop", NewSpan(1, 1, 0, "POST", KindServer, 0, 10), kafka(NewSpan(1, 2, 1, "send", KindProducer, 0, 10), "send")),
			ServiceSpans("mail", kafka(NewSpan(1, 3, 2, "process", KindConsumer, 20_010, 20_030), "process")),
		},
		seconds:  []string{"mail mail queue 20", "mail mail self 0.02", "shop kafka@orders dependency 0.01"},
		outcomes: []string{"shop unfinished mail queue 1"},
	}, {
		name:    "user leaves after a short wait",
		spans:   abandonedRequest(3000),
		seconds: []string{"proxy front self 3"},
	}, {
		name:     "client gives up after a long wait",
		spans:    abandonedRequest(30_000, ServiceSpans("front", dbCall(NewSpan(1, 4, 3, "SELECT", KindClient, 1000, 50_000), "db"))),
		seconds:  []string{"proxy front self 1", "proxy postgresql@db dependency 29"},
		outcomes: []string{"proxy failed postgresql@db dependency 1"},
	}, {
		name:    "client leaves a long poll",
		spans:   abandonedRequest(30_000, ServiceSpans("front", dbCall(NewSpan(1, 4, 3, "LISTEN", KindClient, 0, 30_000), "db"))),
		seconds: []string{"proxy postgresql@db dependency 30"},
	}, {
		name: "client closes a gRPC stream",
		spans: []*tracev1.ResourceSpans{ServiceSpans("chat",
			WithError(tagged(NewSpan(1, 1, 0, "Chat/Join", KindServer, 0, 60_000), "rpc.grpc.status_code", "1"), ""))},
		seconds: []string{"chat chat self 60"},
	}, {
		name: "connections lead to the target of a call that does not end",
		spans: abandonedRequest(30_000,
			ServiceSpans("front", connect(5, 4, "hooks", 10)), ServiceSpans("hooks", connect(8, 7, "api.example", 30))),
		seconds:  []string{"proxy api.example dependency 29.99", "proxy hooks pool 0.01"},
		outcomes: []string{"proxy failed api.example dependency 1"},
	}, {
		name: "span without its parent shows how far a request came",
		spans: abandonedRequest(30_000,
			ServiceSpans("hooks", NewSpan(1, 7, 6, "middleware", tracev1.Span_SPAN_KIND_INTERNAL, 20, 21))),
		seconds:  []string{"proxy hooks self 30"},
		outcomes: []string{"proxy failed hooks self 1"},
	}, {
		name: "request continued after it had connected",
		spans: abandonedRequest(30_000,
			ServiceSpans("front", connect(5, 4, "cache", 10), dbCall(NewSpan(1, 6, 3, "SELECT", KindClient, 1000, 2000), "db"))),
		seconds:  []string{"proxy cache pool 0.01", "proxy front self 28.99", "proxy postgresql@db dependency 1"},
		outcomes: []string{"proxy failed front self 1"},
	}, {
		name: "failed call is reported as a rejection",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("proxy",
				httpServer(NewSpan(1, 1, 0, "GET", KindServer, 0, 10), "400"), httpCall(NewSpan(1, 2, 1, "forward", KindClient, 0, 10), "cart", "400")),
			ServiceSpans("cart",
				httpServer(NewSpan(1, 3, 2, "get", KindServer, 0, 10), "400"), httpCall(NewSpan(1, 4, 3, "GET", KindClient, 0, 10), "tax.example", "500")),
		},
		seconds:  []string{"proxy tax.example dependency 0.01"},
		outcomes: []string{"proxy failed tax.example dependency 1"},
	}, {
		name: "proxy has no route",
		spans: []*tracev1.ResourceSpans{ServiceSpans("proxy",
			tagged(httpCall(NewSpan(1, 1, 0, "GET", KindClient, 0, 10), "store.example", "404"), "response_flags", "NR"))},
		outcomes: []string{"proxy rejected proxy self 1"},
	}, {
		name: "expected miss remains a rejection",
		spans: []*tracev1.ResourceSpans{ServiceSpans("cart",
			httpServer(NewSpan(1, 1, 0, "GET", KindServer, 0, 10), "404"),
			WithError(dbCall(NewSpan(1, 2, 1, "SELECT", KindClient, 0, 10), "db"), "no rows in result set"))},
		outcomes: []string{"cart rejected cart self 1"},
	}, {
		name: "denied call in a successful request",
		spans: []*tracev1.ResourceSpans{ServiceSpans("web",
			httpServer(NewSpan(1, 1, 0, "POST", KindServer, 0, 10), "202"), httpCall(NewSpan(1, 2, 1, "POST", KindClient, 0, 10), "mail.example", "401"))},
		seconds:  []string{"web mail.example dependency 0.01"},
		outcomes: []string{"web degraded mail.example dependency 1"},
	}, {
		name: "denied call that succeeds with a new token, and a miss",
		spans: []*tracev1.ResourceSpans{ServiceSpans("web",
			httpServer(NewSpan(1, 1, 0, "POST", KindServer, 0, 30), "202"),
			httpCall(NewSpan(1, 2, 1, "POST", KindClient, 0, 10), "mail.example", "401"),
			httpCall(NewSpan(1, 3, 1, "POST", KindClient, 10, 20), "mail.example", "202"),
			httpCall(NewSpan(1, 4, 1, "GET", KindClient, 20, 30), "mail.example", "404"))},
		seconds: []string{"web mail.example dependency 0.03"},
	}, {
		name: "two proxies in front of a route",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("edge", NewSpan(1, 1, 0, "ingress", KindServer, 0, 10)),
			ServiceSpans("proxy", NewSpan(1, 2, 1, "GET", KindServer, 0, 10)),
			ServiceSpans("cart", NewSpan(1, 3, 2, "GET /cart", KindServer, 0, 10)),
		},
		seconds: []string{"edge cart self 0.01"},
	}, {
		name:    "caller sends a trace context but no spans",
		spans:   []*tracev1.ResourceSpans{ServiceSpans("front", NewSpan(1, 2, 1, "GET", KindServer, 0, 10))},
		seconds: []string{"front front self 0.01"},
	}, {
		name:    "request whose usual caller has not sent its span yet",
		spans:   append(ShopTrace(1), ShopTrace(2)[1]),
		seconds: []string{"front cart self 0.02", "front cart transit 0.02", "front front self 0.03", "front postgresql@orders dependency 0.03"},
	}}
}

func TestEntriesAreCharged(t *testing.T) {
	for _, c := range chargeCases() {
		t.Run(c.name, func(t *testing.T) {
			backward := splitSpans(c.spans)
			slices.Reverse(backward)

			for _, spans := range [][]*tracev1.ResourceSpans{splitSpans(c.spans), backward} {
				h := newHarness(t)
				for i, s := range spans {
					h.push(uint64(i+1), s)
					h.publish()
				}

				assert.Equal(t, c.seconds, nilIfEmpty(h.chargedSeconds()))
				assert.Equal(t, c.outcomes, h.chargedEntries())
				h.close()
			}
		})
	}
}

func TestLedgerHasTheChargesOfLateSpans(t *testing.T) {
	lateQuery := ServiceSpans("front", dbCall(NewSpan(1, 4, 3, "SELECT", KindClient, 1000, 50_000), "db"))
	spans := splitSpans(abandonedRequest(3000, lateQuery))

	for range 2 {
		slices.Reverse(spans)

		h := newHarness(t)
		for i, s := range spans {
			h.push(uint64(i+1), s)
			h.publish()
		}

		charged := slices.DeleteFunc(h.totals(spanseries.ChargedSeconds, spanseries.Owner), isResidue)
		assert.Equal(t, []string{"front 1", "postgresql@db 2"}, charged)
		h.close()
	}
}

func nilIfEmpty(lines []string) []string {
	if len(lines) == 0 {
		return nil
	}
	return lines
}

func TestEntryOfAProxyHasTheRouteOfItsBackend(t *testing.T) {
	for _, c := range []struct {
		proxy    string
		backends []string
		want     string
	}{
		{proxy: "GET", backends: []string{"GET /cart"}, want: "GET /cart"},
		{proxy: "HTTP GET", backends: []string{"/cart"}, want: "/cart"},
		{proxy: "ingress", backends: []string{"POST /cart"}, want: "POST /cart"},
		{proxy: "GET", backends: []string{"GET /cart", "GET /cart"}, want: "GET /cart"},
		{proxy: "GET", backends: []string{"GET /cart", "GET /price"}, want: "GET"},
		{proxy: "GET", backends: []string{"POST /cart"}, want: "GET"},
		{proxy: "GET", backends: []string{"shop.Cart/Get"}, want: "GET"},
		{proxy: "GET", backends: []string{"GET"}, want: "GET"},
		{proxy: "GET", want: "GET"},
		{proxy: "GET /", backends: []string{"GET /cart"}, want: "GET /"},
	} {
		h := newHarness(t)
		h.push(1, ServiceSpans("proxy", NewSpan(1, 1, 0, c.proxy, KindServer, 0, 10)))
		h.publish()

		for i, name := range c.backends {
			call := uint64(2*i + 2)
			h.push(call,
				ServiceSpans("proxy", NewSpan(1, call, 1, "forward", KindClient, 0, 10)),
				ServiceSpans("cart", NewSpan(1, call+1, call, name, KindServer, 0, 10)))
		}

		charged := slices.DeleteFunc(h.totals(spanseries.ChargedSeconds, spanseries.Service, spanseries.SpanName), isResidue)
		assert.Equal(t, []string{"proxy " + c.want + " 0.01"}, charged, "%+v", c)
		h.close()
	}
}

func TestRoutesBeyondTheLimitKeepTheNameOfTheProxy(t *testing.T) {
	h := newHarness(t, func(c *Config) {
		c.tuning.spanMetrics = spancount.Limits{Services: 10, Operations: 1, Series: 100, Edges: 100, Accounts: 100}
	})
	defer h.close()

	for i, backend := range []string{"cart", "search"} {
		trace := uint64(i + 1)
		h.push(trace,
			ServiceSpans("proxy", NewSpan(trace, 1, 0, "GET", KindServer, 0, 10)),
			ServiceSpans(backend, NewSpan(trace, 2, 1, "GET /"+backend, KindServer, 0, 10)))
		h.publish()
	}

	require.ElementsMatch(t, []string{"GET /cart 0.01", "GET 0.01"}, h.totals(spanseries.ChargedSeconds, spanseries.SpanName))
}

func TestChargedCallsShowRepeatedQueries(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	spans := []*tracev1.Span{NewSpan(1, 1, 0, "GET", KindServer, 0, 100)}
	for i := range 18 {
		spans = append(spans, dbCall(NewSpan(1, uint64(i+2), 1, "SELECT", KindClient, 5*i, 5*i+5), "db"))
	}
	h.push(1, ServiceSpans("cart", spans...))

	require.Equal(t, []string{"cart 1", "postgresql@db cart 18"}, h.totals(spanseries.ChargedCalls, spanseries.Owner, spanseries.Client))
}

// ledgerBalance returns, for each entry operation and window, the entries minus their charges.
func (h *harness) ledgerBalance() (seconds, failures map[string]float64) {
	seconds = map[string]float64{}
	failures = map[string]float64{}

	for _, s := range h.anomaly.series[tenant.Default] {
		labels, class := s.GetLabels(), spanseries.ClassOf(s)
		for _, inc := range s.GetIncrements() {
			key := fmt.Sprint(labels[spanseries.Service], labels[spanseries.SpanName], labels[spanseries.SpanKind], inc.GetTime())

			switch s.GetName() {
			case spanseries.Entries:
				var totals spanseries.Totals
				totals.Add(class, inc)
				seconds[key] += totals.Durations.Sum
				failures[key] += totals.Errors
			case spanseries.ChargedSeconds:
				seconds[key] -= inc.GetCount()
			case spanseries.ChargedEntries:
				if labels[spanseries.Outcome] == spanseries.OutcomeFailed {
					failures[key] -= inc.GetCount()
				}
			}
		}
	}
	return seconds, failures
}

func TestChargesAddUpToTheirEntries(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := newHarness(t)
		defer h.close()

		for i, s := range rapid.Permutation(drawTelemetry(t)).Draw(t, "order") {
			h.push(uint64(i+1), s)
			if rapid.Bool().Draw(t, "count") {
				h.publish()
			}
		}
		h.publish()

		seconds, failures := h.ledgerBalance()
		for key := range seconds {
			require.Less(t, math.Abs(seconds[key]), time.Microsecond.Seconds(), key)
		}

		for key := range failures {
			require.InDelta(t, 0, failures[key], 1e-6, key)
		}
	})
}

func TestOwnersBeyondTheLimitKeepTheTotal(t *testing.T) {
	h := newHarness(t, func(c *Config) {
		c.tuning.spanMetrics = spancount.Limits{Services: 10, Operations: 10, Series: 100, Edges: 100, Accounts: 3}
	})
	defer h.close()

	for i := range uint64(5) {
		h.push(i+1, ServiceSpans("front",
			NewSpan(i+1, 1, 0, "GET", KindServer, 0, 20), dbCall(NewSpan(i+1, 2, 1, "SELECT", KindClient, 0, 10), fmt.Sprint("db", i))))
		h.publish()
	}

	require.Equal(t, []string{
		"front front self 0.05", "front other dependency 0.03", "front postgresql@db0 dependency 0.01", "front postgresql@db1 dependency 0.01",
	}, h.chargedSeconds())
}

func TestUsualChildrenSurviveARestart(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	h.push(1, ServiceSpans("proxy", NewSpan(1, 1, 0, "/cart", KindServer, 0, 10)), ServiceSpans("cart", NewSpan(1, 2, 1, "get", KindServer, 0, 10)))
	h.expireJournal()
	h.crash()
	h.push(2, ServiceSpans("proxy", NewSpan(2, 1, 0, "/cart", KindServer, 0, 5000)))

	require.Equal(t, []string{"proxy unfinished cart dependency 1"}, h.chargedEntries())
}
