package control

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/pkg/id"
)

func faultAt(service string, trace byte) *Fault {
	return &Fault{Cause: RequestLoop, Location: Location{Client: "edge", Service: service, Operation: "GET"}, Trace: id.Trace{trace}, Spans: []id.Span{{trace}}, Detail: fmt.Sprint(trace)}
}

func mustList(t require.TestingT, b *FaultRegistry, q Query) ([]*assemblyv1.ControlFault, string) {
	q.Limit = max(q.Limit, 1)
	page, next, err := b.List(q)
	require.NoError(t, err)
	return page, next
}

func services(page []*assemblyv1.ControlFault) string {
	var all []string
	for _, f := range page {
		all = append(all, f.GetService())
	}
	return strings.Join(all, " ")
}

func TestRegistryAggregatesByLocation(t *testing.T) {
	b := NewFaultRegistry(10)
	for i := range 8 {
		b.Add(faultAt("cart", byte(i)), noon().Add(time.Duration(i)*time.Second))
	}
	b.Add(faultAt("cart", 7), noon())
	rows, next := mustList(t, b, Query{Limit: 10})
	require.Empty(t, next)
	require.Len(t, rows, 1)
	f := rows[0]
	require.Equal(t, assemblyv1.ControlPattern_CONTROL_PATTERN_LOOP, f.GetPattern())
	require.EqualValues(t, 9, f.GetCount())
	require.Equal(t, noon(), f.GetFirstTime().AsTime())
	require.Equal(t, noon().Add(7*time.Second), f.GetLastTime().AsTime(), "a backward clock step must be ignored")
	require.Equal(t, "7", f.GetDetail())
	var traces string
	for _, t := range f.GetTraceIds() {
		traces += t[1:2]
	}
	require.Equal(t, "76543", traces)
}

func TestRegistryFilters(t *testing.T) {
	b := NewFaultRegistry(10)
	b.Add(faultAt("cart", 1), noon())
	b.Add(&Fault{Cause: LateError, Location: Location{Service: "edge"}}, noon().Add(time.Minute))
	b.Add(&Fault{Cause: ContextDropped, Location: Location{Service: "mail"}}, noon().Add(2*time.Minute))

	for want, q := range map[string]Query{
		"mail edge cart": {},
		"edge cart":      {Service: "edge"},
		"cart":           {Until: noon().Add(time.Minute)},
		"mail edge":      {From: noon().Add(time.Minute)},
		"edge":           {Pattern: assemblyv1.ControlPattern_CONTROL_PATTERN_CONFLICT},
		"mail":           {Pattern: assemblyv1.ControlPattern_CONTROL_PATTERN_LOST_SIGNAL},
	} {
		q.Limit = 10
		page, _ := mustList(t, b, q)
		require.Equal(t, want, services(page))
	}

	_, _, err := b.List(Query{Cursor: "x", Limit: 1})
	require.ErrorIs(t, err, ErrCursor)
	require.ErrorContains(t, err, `expected a sequence number, got "x"`)
}

func TestPaginationWithRecurringFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := NewFaultRegistry(10)
		names := rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "f", "g", "h"})
		for _, name := range rapid.SliceOfN(names, 1, 30).Draw(t, "before") {
			b.Add(faultAt(name, 1), noon())
		}

		stayed := map[string]bool{}
		all, _ := mustList(t, b, Query{Limit: 100})
		for _, f := range all {
			stayed[f.GetService()] = true
		}

		seen := map[string]int{}
		for cursor, more := "", true; more; more = cursor != "" {
			var page []*assemblyv1.ControlFault
			page, cursor = mustList(t, b, Query{Limit: rapid.IntRange(1, 4).Draw(t, "limit"), Cursor: cursor})
			for _, f := range page {
				seen[f.GetService()]++
			}
			if again := names.Draw(t, "again"); rapid.Bool().Draw(t, "meanwhile") {
				b.Add(faultAt(again, 1), noon())
				delete(stayed, again)
			}
		}

		for name, n := range seen {
			require.Equal(t, 1, n, name)
		}

		for name := range stayed {
			require.Contains(t, seen, name)
		}
	})
}

func TestRegistryRestore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b, disk := NewFaultRegistry(10), map[uint64][]byte{}
		save := func() {
			changed, err := b.Changes()
			require.NoError(t, err)

			for _, s := range changed {
				disk[s.Slot] = s.Data
			}
		}
		for range rapid.IntRange(0, 5).Draw(t, "rounds") {
			for _, n := range rapid.SliceOf(rapid.IntRange(0, 25)).Draw(t, "faults") {
				b.Add(faultAt(fmt.Sprint(n), byte(n)), noon())
			}
			save()

			again := NewFaultRegistry(10)
			var saved []SavedFault

			for slot, row := range disk {
				saved = append(saved, SavedFault{slot, row})
			}
			require.NoError(t, again.Restore(saved))
			want, _ := mustList(t, b, Query{Limit: 100})
			got, _ := mustList(t, again, Query{Limit: 100})
			require.LessOrEqual(t, len(got), 10)
			require.Equal(t, len(want), len(got))

			for i := range want {
				require.True(t, proto.Equal(want[i], got[i]))
			}

			b = again
		}
	})
	require.ErrorContains(t, NewFaultRegistry(10).Restore([]SavedFault{{Slot: 3}}), "control fault 3")
	require.ErrorContains(t, NewFaultRegistry(10).Restore([]SavedFault{{Slot: 3, Data: []byte{1, 0xff}}}), "control fault 3")
}

func TestRegistryTruncatesAtRuneBoundary(t *testing.T) {
	b := NewFaultRegistry(10)
	b.Add(&Fault{Cause: LateError, Location: Location{Service: "a" + strings.Repeat("ü", maxText), Operation: "\xff"}}, noon())
	page, _ := mustList(t, b, Query{})
	require.Equal(t, "a"+strings.Repeat("ü", maxText/2-1), page[0].GetService())
	require.Empty(t, page[0].GetOperation())

	changed, err := b.Changes()
	require.NoError(t, err)
	require.Len(t, changed, 1)
}
