package senderstats_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"pgregory.net/rapid"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

func TestListFilters(t *testing.T) {
	b := newTracker(10)
	in := batch(t, resourceSpans("cart", span(start)), resourceSpans("stock", span(start)))
	b.Record(start, in)
	in.Tenant = "acme"
	b.Record(start, in)

	for name, test := range map[string]struct {
		query senderstats.Query
		want  int
	}{
		"all":     {senderstats.Query{}, 4},
		"signal":  {senderstats.Query{Signal: handoffv1.Signal_SIGNAL_TRACES}, 4},
		"other":   {senderstats.Query{Signal: handoffv1.Signal_SIGNAL_LOGS}, 0},
		"tenant":  {senderstats.Query{Tenant: "acme"}, 2},
		"service": {senderstats.Query{Service: "cart"}, 2},
		"both":    {senderstats.Query{Service: "cart", Tenant: "default"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			test.query.Limit = 100
			page, next, err := b.List(start, test.query)
			require.NoError(t, err)
			require.Empty(t, next)
			require.Len(t, page, test.want)
		})
	}
}

func TestPaginationIsStable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const n = 20
		b := newTracker(n)
		send := func(i int, now time.Time) { b.Record(now, batch(t, resourceSpans(label(i), span(start)))) }
		var want []string
		for i := range n {
			send(i, start)
			want = append([]string{label(i)}, want...)
		}

		q := senderstats.Query{Limit: rapid.IntRange(1, n+1).Draw(t, "limit")}
		var got []string
		for {
			page, next, err := b.List(start, q)
			require.NoError(t, err)

			got = append(got, services(page)...)
			if q.Cursor = next; next == "" {
				break
			}

			for range rapid.IntRange(0, 5).Draw(t, "sends") {
				send(rapid.IntRange(0, 2*n).Draw(t, "service"), start)
			}
		}
		require.Equal(t, want, got)
	})
}

func TestInvalidCursor(t *testing.T) {
	b := newTracker(10)
	b.Record(start, batch(t, []*tracev1.ResourceSpans{resourceSpans("a", span(start)), resourceSpans("b", span(start))}...))
	_, old, err := b.List(start, senderstats.Query{Limit: 1})
	require.NoError(t, err)

	for range 15 {
		_, _, err = b.List(start, senderstats.Query{Limit: 1})
		require.NoError(t, err)
	}

	_, _, err = b.List(start, senderstats.Query{Limit: 1, Cursor: old})
	require.NoError(t, err)
	_, _, err = b.List(start, senderstats.Query{Limit: 1})
	require.NoError(t, err)

	for _, cursor := range []string{old, "x", "-1.0", "0.0", "99.1", "17.2", "17.-1"} {
		_, _, err = b.List(start, senderstats.Query{Limit: 1, Cursor: cursor})
		require.ErrorIs(t, err, senderstats.ErrCursor, cursor)
	}
}

func TestTenantsAreIsolated(t *testing.T) {
	limits := senderstats.DefaultLimits()
	limits.Unidentified = 6
	b := senderstats.NewTracker(limits)

	for i := range 20 {
		name := "globex"
		if i < 2 {
			name = "acme"
		}
		b.RecordUnparsed(start, senderstats.Unparsed{Tenant: name, Address: fmt.Sprint(i)})
	}
	require.Zero(t, b.Evicted("acme"))
	_, next, err := b.List(start, senderstats.Query{Tenant: "acme", Limit: 1})
	require.NoError(t, err)
	require.NotEmpty(t, next, "a tenant within its share keeps its rows")
	_, _, err = b.List(start, senderstats.Query{Tenant: "globex", Limit: 1, Cursor: next})
	require.ErrorIs(t, err, senderstats.ErrCursor)
}
