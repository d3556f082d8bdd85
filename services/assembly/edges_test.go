package assembly

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/spanseries"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// tagged adds string attributes, given as alternating keys and values.
func tagged(s *tracev1.Span, pairs ...string) *tracev1.Span {
	for pair := range slices.Chunk(pairs, 2) {
		WithAttrs(s, StringAttr(pair[0], pair[1]))
	}
	return s
}

func withResourceAttr(r *tracev1.ResourceSpans, key, value string) *tracev1.ResourceSpans {
	r.Resource.Attributes = append(r.Resource.Attributes, StringAttr(key, value))
	return r
}

func httpCall(s *tracev1.Span, address, status string) *tracev1.Span {
	return tagged(s, "http.request.method", "GET", "server.address", address, "http.response.status_code", status)
}

func dbCall(s *tracev1.Span, address string) *tracev1.Span {
	return tagged(s, "db.system.name", "postgresql", "server.address", address)
}

// kafka marks a messaging operation that links to span 1 of the given traces.
func kafka(s *tracev1.Span, operation string, links ...uint64) *tracev1.Span {
	for _, trace := range links {
		target := NewSpan(trace, 1, 0, "", 0, 0, 0)
		s.Links = append(s.Links, &tracev1.Span_Link{TraceId: target.GetTraceId(), SpanId: target.GetSpanId()})
	}
	return tagged(s, "messaging.system", "kafka", "messaging.destination.name", "orders", "messaging.operation.type", operation)
}

// splitSpans returns one resource per span.
func splitSpans(parts []*tracev1.ResourceSpans) (single []*tracev1.ResourceSpans) {
	for _, r := range parts {
		for _, s := range r.GetScopeSpans()[0].GetSpans() {
			single = append(single, &tracev1.ResourceSpans{Resource: r.GetResource(), ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{s}}}})
		}
	}
	return single
}

type edgeCase struct {
	name                    string
	spans                   []*tracev1.ResourceSpans
	calls, transit, connect []string
	// requests is checked if it is set.
	requests []string
}

func callCases() []edgeCase {
	return []edgeCase{{
		name: "service and database", spans: ShopTrace(1),
		calls:   []string{"cart postgresql@orders database 1 30ms", "front cart 1 70ms"},
		transit: []string{"front cart 1 20ms"},
	}, {
		name: "spans without a kind",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", NewSpan(1, 1, 0, "GET", 0, 0, 100), NewSpan(1, 2, 1, "call", 0, 10, 50)),
			ServiceSpans("cart", NewSpan(1, 3, 2, "get", 0, 15, 45)),
			ServiceSpans("pay", NewSpan(1, 4, 1, "charge", 0, 60, 80)),
		},
		calls:   []string{"front cart 1 40ms", "front pay 1 20ms"},
		transit: []string{"front cart 1 10ms"},
	}, {
		name: "callee without a kind",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", httpCall(NewSpan(1, 1, 0, "GET", KindClient, 10, 50), "lb", "200")), ServiceSpans("cart", NewSpan(1, 2, 1, "get", 0, 15, 45)),
		},
		calls:   []string{"front cart 1 40ms"},
		transit: []string{"front cart 1 10ms"},
	}, {
		name: "4xx, and no response from a known address",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", httpCall(NewSpan(2, 1, 0, "GET", KindClient, 0, 5), "10.0.0.1:8080", ""),
				WithError(httpCall(NewSpan(1, 1, 0, "GET", KindClient, 10, 40), "10.0.0.1:8080", "404"), ""),
				httpCall(NewSpan(3, 1, 0, "GET", KindClient, 0, 7), "10.0.0.1:9090", "200")),
			ServiceSpans("cart", NewSpan(1, 2, 1, "GET", KindServer, 11, 50)),
		},
		calls:   []string{"front 10.0.0.1:9090 virtual_node 1 7ms", "front cart 1 30ms", "front cart true 1 5ms"},
		transit: []string{"front cart 1 0s"},
	}, {
		name: "proxy for two services",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", httpCall(NewSpan(1, 1, 0, "GET", KindClient, 0, 10), "proxy", "200"),
				httpCall(NewSpan(2, 1, 0, "GET", KindClient, 0, 10), "proxy", "200"), httpCall(NewSpan(3, 1, 0, "GET", KindClient, 0, 10), "proxy", "502")),
			ServiceSpans("cart", NewSpan(1, 2, 1, "GET", KindServer, 1, 9)), ServiceSpans("pay", NewSpan(2, 2, 1, "GET", KindServer, 1, 9)),
		},
		calls:   []string{"front cart 1 10ms", "front pay 1 10ms", "front proxy virtual_node true 1 10ms"},
		transit: []string{"front cart 1 2ms", "front pay 1 2ms"},
	}, {
		name: "nested clients and internal spans",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", tagged(NewSpan(1, 1, 0, "Cart.Get", KindClient, 0, 50), "peer.service", "cart-sdk"), NewSpan(1, 2, 1, "attempt", KindInternal, 1, 49),
				httpCall(NewSpan(1, 3, 2, "GET", KindClient, 5, 45), "cart.local", "200"), NewSpan(1, 4, 3, "write", KindInternal, 6, 44),
				dbCall(NewSpan(2, 1, 0, "SELECT", KindClient, 0, 20), "rest"), httpCall(NewSpan(2, 2, 1, "POST", KindClient, 1, 19), "rest", "200")),
			ServiceSpans("cart", NewSpan(1, 5, 4, "GET", KindServer, 10, 40)),
		},
		calls:   []string{"front cart 1 40ms", "front postgresql@rest database 1 20ms"},
		transit: []string{"front cart 1 10ms"},
	}, {
		name: "refused connection and background reconnects",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front",
			NewSpan(1, 1, 0, "GET", KindServer, 0, 9), WithError(httpCall(NewSpan(1, 2, 1, "GET", KindClient, 0, 5), "cart", ""), "refused"),
			WithError(tagged(NewSpan(1, 3, 1, "tcp.connect", KindInternal, 1, 4), "server.address", "cart"), "refused"),
			WithError(tagged(NewSpan(2, 1, 0, "tcp.connect", KindInternal, 0, 3), "server.address", "cache"), "refused"),
			tagged(NewSpan(3, 1, 0, "dns.lookup", KindClient, 0, 2), "server.address", "cache"))},
		calls: []string{"front cart virtual_node true 1 5ms"},
	}, {
		name: "database with server spans",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("stock", dbCall(NewSpan(1, 1, 0, "SELECT", KindClient, 0, 10), "db"),
				WithError(dbCall(NewSpan(2, 1, 0, "SELECT", KindClient, 0, 5), "db"), "refused"),
				dbCall(NewSpan(3, 2, 1, "pg-pool.connect", KindClient, 0, 3), "db")),
			ServiceSpans("stock-db", NewSpan(1, 2, 1, "SELECT", KindServer, 1, 9)),
		},
		calls:   []string{"stock stock-db 1 10ms", "stock stock-db true 1 5ms"},
		transit: []string{"stock stock-db 1 2ms"}, connect: []string{"stock stock-db 1 3ms"},
	}, {
		name: "database down",
		spans: []*tracev1.ResourceSpans{ServiceSpans("cart",
			NewSpan(1, 1, 0, "GET", KindServer, 0, 9), WithError(dbCall(NewSpan(1, 2, 1, "pg-pool.connect", KindClient, 0, 5), "db"), "refused"),
			WithError(dbCall(NewSpan(1, 3, 2, "pg.connect", KindClient, 1, 4), "db"), "refused"),
			NewSpan(2, 1, 0, "GET", KindServer, 0, 9), WithError(dbCall(NewSpan(2, 2, 1, "pg.query", KindClient, 0, 7), "db"), "refused"),
			WithError(dbCall(NewSpan(2, 3, 1, "pg.connect", KindClient, 1, 4), "db"), "refused"))},
		calls:   []string{"cart postgresql@db database true 2 12ms"},
		connect: []string{"cart postgresql@db database true 2 8ms"},
	}, {
		name: "omitted success code, and an aborted call",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", httpCall(NewSpan(1, 1, 0, "GET", KindClient, 0, 10), "cart", ""), httpCall(NewSpan(2, 1, 0, "GET", KindClient, 0, 5), "cart", "")),
			ServiceSpans("cart", NewSpan(1, 2, 1, "GET", KindServer, 1, 9), NewSpan(2, 2, 1, "GET", KindServer, 1, 9)),
		},
		calls:   []string{"front cart 1 10ms", "front cart true 1 5ms"},
		transit: []string{"front cart 1 2ms", "front cart true 1 0s"},
	}, {
		name: "pool waits",
		spans: []*tracev1.ResourceSpans{ServiceSpans("cart",
			NewSpan(2, 1, 0, "GET", KindServer, 0, 90), WithError(dbCall(NewSpan(2, 2, 1, "pg-pool.connect", KindClient, 0, 80), "db"), "timeout"),
			NewSpan(1, 1, 0, "GET", KindServer, 0, 50), dbCall(NewSpan(1, 2, 1, "pg-pool.connect", KindClient, 0, 30), "db"),
			dbCall(NewSpan(1, 3, 2, "pg.connect", KindClient, 1, 29), "db:6432"), dbCall(NewSpan(1, 4, 1, "pg.query", KindClient, 30, 40), "db:6432"),
			dbCall(NewSpan(3, 1, 0, "pg.connect", KindClient, 0, 9), "db:6432"))},
		calls:   []string{"cart postgresql@db:6432 database 1 10ms", "cart postgresql@db:6432 database true 1 80ms"},
		connect: []string{"cart postgresql@db:6432 database 1 30ms", "cart postgresql@db:6432 database true 1 80ms"},
	}, {
		name: "localhost on two hosts",
		spans: []*tracev1.ResourceSpans{
			withResourceAttr(ServiceSpans("cart", dbCall(NewSpan(1, 2, 1, "pg-pool.connect", KindClient, 0, 5), "localhost"),
				dbCall(NewSpan(1, 3, 1, "query", KindClient, 5, 15), "localhost:6432")), "host.name", "a"),
			withResourceAttr(ServiceSpans("cart", dbCall(NewSpan(2, 3, 1, "query", KindClient, 5, 15), "localhost:6432")), "host.name", "b"),
		},
		calls:   []string{"cart postgresql@localhost:6432,namespace=a database 1 10ms", "cart postgresql@localhost:6432,namespace=b database 1 10ms"},
		connect: []string{"cart postgresql@localhost:6432,namespace=a database 1 5ms"},
	}}
}

func messagingCases() []edgeCase {
	send := func(trace uint64) *tracev1.Span {
		return kafka(NewSpan(trace, 1, 0, "send", KindProducer, 0, 10), "send")
	}
	calls := []string{"front kafka@orders messaging_system 1 10ms", "kafka@orders mail messaging_system 1 5ms"}
	transit := []string{"kafka@orders mail messaging_system 1 40ms"}
	return []edgeCase{{
		name: "receive and process below the producer", calls: calls, transit: transit, requests: []string{"mail 1 5ms"},
		spans: []*tracev1.ResourceSpans{ServiceSpans("front", send(1)), ServiceSpans("mail",
			kafka(NewSpan(1, 2, 1, "receive", KindConsumer, 20, 50), "receive"), kafka(NewSpan(1, 3, 2, "process", KindConsumer, 50, 55), "process"),
			kafka(NewSpan(1, 4, 3, "listener", KindConsumer, 51, 54), "process"), kafka(NewSpan(1, 5, 3, "commit", KindClient, 54, 55), "settle"))},
	}, {
		name: "receive and process in separate traces", calls: calls, transit: transit,
		spans: []*tracev1.ResourceSpans{ServiceSpans("front", send(1)), ServiceSpans("mail",
			kafka(NewSpan(2, 1, 0, "poll", KindClient, 20, 50), "receive", 1), kafka(NewSpan(3, 1, 0, "process", KindConsumer, 50, 55), "process", 1))},
	}, {
		name: "batch that is only received, and an empty poll",
		spans: []*tracev1.ResourceSpans{ServiceSpans("front", send(1), send(2)), ServiceSpans("audit",
			kafka(NewSpan(3, 1, 0, "poll", KindClient, 20, 50), "receive", 1, 2),
			tagged(kafka(NewSpan(4, 1, 0, "poll", KindClient, 50, 90), "receive"), "messaging.batch.message_count", "0"))},
		calls:   []string{"front kafka@orders messaging_system 2 20ms", "kafka@orders audit messaging_system 1 30ms"},
		transit: []string{"kafka@orders audit messaging_system 1 40ms"},
	}, {
		name: "consumer receive span in its own trace", calls: calls[1:], requests: []string{"mail 1 5ms"},
		spans: []*tracev1.ResourceSpans{ServiceSpans("mail",
			kafka(NewSpan(2, 1, 0, "receive", KindConsumer, 20, 50), "receive"), kafka(NewSpan(3, 1, 0, "process", KindConsumer, 50, 55), "process"),
			kafka(NewSpan(3, 2, 1, "ack", KindConsumer, 54, 55), "settle"))},
	}, {
		name: "consumer receive span only", calls: calls[1:], requests: []string{"mail 1 5ms"},
		spans: []*tracev1.ResourceSpans{ServiceSpans("mail", kafka(NewSpan(2, 1, 0, "receive", KindConsumer, 50, 55), "receive"))},
	}, {
		name: "two environments and a consumer without one",
		spans: []*tracev1.ResourceSpans{
			withResourceAttr(ServiceSpans("front", send(1)), "deployment.environment.name", "prod"),
			withResourceAttr(ServiceSpans("front", send(2)), "deployment.environment.name", "dev"),
			ServiceSpans("mail", kafka(NewSpan(3, 1, 0, "process", KindConsumer, 50, 55), "process", 1)),
		},
		calls: []string{
			"front,environment=dev kafka@orders,environment=dev messaging_system 1 10ms",
			"front,environment=prod kafka@orders,environment=prod messaging_system 1 10ms",
			"kafka@orders,environment=prod mail messaging_system 1 5ms",
		},
		transit: []string{"kafka@orders,environment=prod mail messaging_system 1 40ms"},
	}, {
		name: "no messaging attributes",
		spans: []*tracev1.ResourceSpans{
			ServiceSpans("front", NewSpan(1, 1, 0, "send", KindProducer, 0, 10)), ServiceSpans("mail", NewSpan(1, 2, 1, "work", KindConsumer, 50, 55)),
		},
		calls: []string{"front mail messaging_system 1 5ms"}, transit: []string{"front mail messaging_system 1 40ms"},
	}}
}

func TestEdges(t *testing.T) {
	h := newHarness(t)
	defer h.close()

	position := uint64(0)
	for _, c := range slices.Concat(callCases(), messagingCases()) {
		forward, backward := splitSpans(c.spans), splitSpans(c.spans)
		slices.Reverse(backward)

		for order, batches := range map[string][][]*tracev1.ResourceSpans{
			"together": {c.spans}, "forward": slices.Collect(slices.Chunk(forward, 1)), "backward": slices.Collect(slices.Chunk(backward, 1)),
		} {
			t.Run(c.name+"/"+order, func(t *testing.T) {
				h.tenant = t.Name() // all cases use the same IDs
				for _, batch := range batches {
					position++
					h.push(position, batch...)
					h.publish()
				}
				if c.requests != nil {
					require.Equal(t, c.requests, h.totals(spanseries.InstanceRequests, spanseries.Service))
				}
				require.Equal(t, c.calls, h.edgeTotals(spanseries.EdgeClient))
				require.Equal(t, c.transit, h.edgeTotals(spanseries.EdgeTransit))
				require.Equal(t, c.connect, h.edgeTotals(spanseries.EdgeConnect))
			})
		}
	}
}
