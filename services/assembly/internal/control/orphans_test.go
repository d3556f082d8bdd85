package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
)

func noon() time.Time { return time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC) }

func orphansOf(parents ...byte) []Orphan {
	var all []Orphan
	for _, p := range parents {
		all = append(all, Orphan{Location: Location{Service: "cart", Operation: "get"}, Span: id.Span{1}, Parent: id.Span{p}})
	}
	return all
}

func TestParentIsMissingAfterTimeout(t *testing.T) {
	a := NewOrphanTracker(time.Minute, 10)
	a.Watch(id.Trace{1}, orphansOf(7, 8), noon())
	require.Empty(t, a.Expire(noon().Add(59*time.Second)))
	lost := a.Expire(noon().Add(time.Minute))
	require.Len(t, lost, 2)
	require.Equal(t, ParentMissing, lost[0].Cause)
	require.Equal(t, "cart get: parent 0700000000000000 from an unknown caller is still missing after the trace was idle for 1m0s", lost[0].Detail)
	require.False(t, a.Watched(id.Trace{1}))
	require.Empty(t, a.Expire(noon().Add(time.Hour)))
}

func TestLateSpansExtendOrphanTimeout(t *testing.T) {
	a := NewOrphanTracker(time.Minute, 10)
	a.Watch(id.Trace{1}, orphansOf(7), noon())
	now := noon()
	for range 20 { // children keep arriving before their parent ends
		now = now.Add(50 * time.Second)
		a.ObserveSpan(id.Trace{1}, id.Span{9}, now)
		require.Empty(t, a.Expire(now))
	}
	a.ObserveSpan(id.Trace{1}, id.Span{7}, now)
	require.Empty(t, a.Expire(now.Add(2*time.Minute)))
	require.False(t, a.Watched(id.Trace{1}))
}

func TestOrphanTrackerLimit(t *testing.T) {
	a := NewOrphanTracker(time.Minute, 1)
	a.Watch(id.Trace{1}, orphansOf(7), noon())
	a.Watch(id.Trace{1}, orphansOf(7), noon())
	a.Watch(id.Trace{2}, orphansOf(7), noon())
	a.Watch(id.Trace{3}, nil, noon())
	require.EqualValues(t, 1, a.Dropped)
	require.Len(t, a.Expire(noon().Add(time.Minute)), 1)
	a.Watch(id.Trace{2}, orphansOf(7), noon())
	require.True(t, a.Watched(id.Trace{2}))
}
