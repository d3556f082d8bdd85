package assembly

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/summary"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

// rowsOf counts spans one at a time, and describes the rows of one measure in the summary.
func rowsOf(t *testing.T, measure summary.Measure, spans ...*tracev1.ResourceSpans) (lines []string) {
	h := newHarness(t)
	defer h.close()

	for i, s := range splitSpans(spans) {
		h.push(uint64(i+1), s)
		h.publish()
	}

	for _, samples := range h.anomaly.samples() {
		for _, s := range samples {
			if s.Measure == measure {
				line := fmt.Sprintf("%.0f %s %s: owner=%s outcome=%d status=%s seconds=%.1f", s.Count, s.Service, s.Name, s.Charge.Owner, s.Outcome, s.Status, s.Seconds)
				lines = append(lines, line)
			}
		}
	}

	slices.Sort(lines)

	return lines
}

func TestEntryIsChargedToTheOwnerOfMostOfItsTime(t *testing.T) {
	spans := ServiceSpans("web",
		NewSpan(1, 1, 0, "GET /orders", KindServer, 0, 1000),
		dbCall(NewSpan(1, 2, 1, "SELECT", KindClient, 0, 300), "db"),
		dbCall(NewSpan(1, 3, 1, "SELECT", KindClient, 300, 600), "db"),
	)

	assert.Equal(t, []string{"1 web GET /orders: owner=postgresql@db outcome=0 status= seconds=1.0"}, rowsOf(t, summary.Charged, spans))
}

func TestRejectionInAnyConventionIsCharged(t *testing.T) {
	for _, key := range []string{"http.response.status_code", "status"} {
		request := tagged(NewSpan(1, 1, 0, "GET /orders", KindServer, 0, 100), "http.request.method", "GET", "uri", "/orders", "outcome", "CLIENT_ERROR", key, "429")

		want := []string{"1 web GET /orders: owner=web outcome=3 status=429 seconds=0.1"}
		assert.Equal(t, want, rowsOf(t, summary.Charged, ServiceSpans("web", request)), key)
	}
}

func TestChargeIgnoresSpansThatEndLongAfterTheEntry(t *testing.T) {
	lateQuery := ServiceSpans("front", dbCall(NewSpan(1, 4, 3, "SELECT", KindClient, 1000, 50_000), "db"))

	rows := rowsOf(t, summary.Charged, abandonedRequest(3000, lateQuery)...)
	if assert.Len(t, rows, 1) {
		assert.Contains(t, rows[0], "owner=front ")
	}
}

func TestHangIsCountedWhetherOrNotItsRequestHasEnded(t *testing.T) {
	query := func() *tracev1.Span { return dbCall(NewSpan(1, 2, 1, "SELECT", KindClient, 0, 10), "db") }
	request := func(endMillis int) *tracev1.Span { return NewSpan(1, 1, 0, "GET /orders", KindServer, 0, endMillis) }

	want := []string{"1 web SELECT: owner= outcome=0 status= seconds=0.0"}

	assert.Equal(t, want, rowsOf(t, summary.Hanging, ServiceSpans("web", query())))
	assert.Equal(t, want, rowsOf(t, summary.Hanging, ServiceSpans("web", query(), request(60_000))))
	assert.Empty(t, rowsOf(t, summary.Hanging, ServiceSpans("web", query(), request(4000))))
}

func TestCallWithoutAClientSpanIsCounted(t *testing.T) {
	request := func() *tracev1.Span { return NewSpan(1, 1, 0, "GET /orders", KindServer, 0, 100) }
	server := func(service string, id, parent int) *tracev1.ResourceSpans {
		return ServiceSpans(service, NewSpan(1, uint64(id), uint64(parent), "Check", KindServer, 10, 20))
	}

	for _, c := range []struct {
		name  string
		spans []*tracev1.ResourceSpans
		want  []string
	}{
		{
			name:  "below an internal span",
			spans: []*tracev1.ResourceSpans{ServiceSpans("web", request(), NewSpan(1, 2, 1, "authorize", KindInternal, 5, 25)), server("policy", 3, 2)},
			want:  []string{"1 web authorize: owner= outcome=0 status= seconds=0.0"},
		},
		{
			name:  "two servers below a request",
			spans: []*tracev1.ResourceSpans{ServiceSpans("web", request()), server("policy", 2, 1), server("stock", 3, 1)},
			want:  []string{"1 web GET /orders: owner= outcome=0 status= seconds=0.0", "1 web GET /orders: owner= outcome=0 status= seconds=0.0"},
		},
		{
			name:  "below a client span",
			spans: []*tracev1.ResourceSpans{ServiceSpans("web", request(), NewSpan(1, 2, 1, "GET", KindClient, 5, 25)), server("policy", 3, 2)},
		},
	} {
		t.Run(c.name, func(t *testing.T) { assert.Equal(t, c.want, rowsOf(t, summary.ImpliedCall, c.spans...)) })
	}
}
