package sequence_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/ingestion/internal/sequence"
)

type key struct{ tenant, stream string }

func TestStreamsAreIndependent(t *testing.T) {
	s := sequence.NewSet[key, string](strict(), 10)
	a, b := key{"a", "1f"}, key{"b", "1f"}
	require.Equal(t, sequence.Findings{Received: 5}, s.Observe(start, a, "", 1, 5))
	require.Equal(t, sequence.Findings{Received: 5}, s.Observe(start, b, "", 1, 5), "another tenant's stream of the same name")
	s.Observe(start, a, "its latest sender", 8, 1)

	require.Empty(t, s.Expire(start))
	late := s.Expire(start.Add(time.Minute))
	require.Equal(t, []sequence.Expired[key, string]{{Key: a, Owner: "its latest sender", Findings: sequence.Findings{Gap: 2}}}, late)
	require.Empty(t, s.Expire(start.Add(time.Hour)), "a gap is reported once")
	require.Equal(t, sequence.Totals{Findings: sequence.Findings{Received: 11, Gap: 2}, Streams: 2}, s.Totals())
}

func TestOwnerIsLatestSender(t *testing.T) {
	s := sequence.NewSet[string, string](strict(), 2)
	s.Observe(start, "a", "first", 1, 1)
	s.Observe(start, "a", "second", 2, 1)
	owner, tracked := s.Owner("a")
	require.True(t, tracked)
	require.Equal(t, "second", owner)

	_, tracked = s.Owner("b")
	require.False(t, tracked)
}

func TestLeastRecentStreamIsEvicted(t *testing.T) {
	s := sequence.NewSet[string, string](strict(), 2)
	s.Observe(start, "a", "", 1, 1)
	s.Observe(start, "a", "", 4, 1)
	s.Observe(start, "b", "", 1, 1)
	s.Observe(start, "c", "", 1, 1)
	require.Equal(t, sequence.Totals{Findings: sequence.Findings{Received: 4, Gap: 2}, Streams: 2, Evicted: 1}, s.Totals(),
		"the open hole of a counts as lost")
	require.Equal(t, sequence.Findings{Duplicate: 1}, s.Observe(start, "b", "", 1, 1))
	require.Equal(t, sequence.Findings{Received: 1}, s.Observe(start, "a", "", 5, 1), "tracked as a new stream")
}

func BenchmarkObserve(b *testing.B) {
	s := sequence.NewSet[key, string](sequence.DefaultLimits(), 10_000)
	keys := make([]key, 1000)

	for i := range keys {
		keys[i] = key{"default", string(rune('a'+i%26)) + string(rune('a'+i/26))}
	}
	b.ReportAllocs()

	for i := 0; b.Loop(); i++ {
		s.Observe(start, keys[i%len(keys)], "", uint64(i/len(keys))*512+1, 512)
	}
}

func TestNoInitialGapAfterStartOrEviction(t *testing.T) {
	limits := sequence.DefaultLimits()
	s := sequence.NewSet[string, string](limits, 2)
	s.Observe(start, "a", "", 101, 100) // 1 to 100 may have arrived before a restart
	later := start.Add(limits.Wait)
	s.Observe(later, "b", "", 101, 100)
	late := s.Expire(later.Add(limits.Wait))
	require.Len(t, late, 1)
	require.Equal(t, "b", late[0].Key)
	require.EqualValues(t, 100, late[0].Gap)
	s.Observe(later, "c", "", 101, 100) // causes an eviction
	require.Empty(t, s.Expire(later.Add(2*limits.Wait)))
}
