package backend

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// shopStore has one trace in each of the 300 seconds before the end of the requested range.
type shopStore struct {
	// spansOf returns the operations of a trace. Each is the parent of the next.
	spansOf func(id int) []operation
	// fromOrders counts the results of the searches for orders.
	fromOrders atomic.Int64
}

func (s *shopStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/api/v3/traces" {
		fmt.Fprint(w, `{"services":["web","orders"],"operations":[{"name":"create"},{"name":"cleanup"}]}`)
		return
	}

	start, _ := time.Parse(time.RFC3339, r.FormValue("query.start_time_min"))
	end, _ := time.Parse(time.RFC3339, r.FormValue("query.start_time_max"))
	limit, _ := strconv.Atoi(r.FormValue("query.search_depth"))
	service := r.FormValue("query.service_name")

	matches := func(op operation) bool {
		return op.service == service && strings.HasPrefix(op.name, r.FormValue("query.operation_name"))
	}

	var resources []string

	for id := 1; id <= 300 && limit > 0; id++ {
		at := requested.End.Add(-time.Duration(id) * time.Second)
		if at.Before(start) || at.After(end) || !slices.ContainsFunc(s.spansOf(id), matches) {
			continue
		}

		limit--

		if service == "orders" {
			s.fromOrders.Add(1)
		}

		const format = `{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":%q}}]},` +
			`"scopeSpans":[{"spans":[{"traceId":"%032x","spanId":%q,"parentSpanId":%q,"name":%q,"startTimeUnixNano":"%d"}]}]}`

		parent := ""
		for i, op := range s.spansOf(id) {
			span := fmt.Sprintf("%016x", i+1)
			resources = append(resources, fmt.Sprintf(format, op.service, id, span, parent, op.name, at.UnixNano()))
			parent = span
		}
	}

	fmt.Fprintf(w, `{"result":{"resourceSpans":[%s]}}`, strings.Join(resources, ","))
}

func TestJaegerReadsAnInnerServiceOnlyIfTracesBypassTheEntries(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		// The traces from first to last have only this operation of orders.
		operation   string
		first, last int
		isRead      bool
	}{
		"one job":    {operation: "cleanup", first: 150, last: 150},
		"lost roots": {operation: "create", first: 100, last: 190, isRead: true},
	} {
		store := shopStore{spansOf: func(id int) []operation {
			if c.first <= id && id <= c.last {
				return []operation{{service: "orders", name: c.operation}}
			}
			return []operation{{service: "web", name: "checkout"}, {service: "orders", name: "create"}}
		}}

		got, err := fetchFrom(t, serve(t, Jaeger, store.ServeHTTP), defaultLimits())
		require.NoError(t, err)
		require.Equal(t, 600-(c.last-c.first+1), got.spans, name)
		require.Equal(t, c.isRead, store.fromOrders.Load() >= 300, name)
	}
}
