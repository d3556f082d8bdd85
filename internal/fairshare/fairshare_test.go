package fairshare

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFloodLeavesRoomForLaterSenders(t *testing.T) {
	for name, tc := range map[string]struct {
		flood    func(i string) Key
		admitted int
		later    Key
	}{
		"attribute values": {func(string) Key { return Key{"a", "s", "m"} }, 800, Key{"a", "s", "other"}},
		"metric names":     {func(i string) Key { return Key{"a", "s", i} }, 858, Key{"a", "other", "m"}},
		"service names":    {func(i string) Key { return Key{"a", i, "m"} }, 858, Key{"a", "s", "other"}},
		"both names":       {func(i string) Key { return Key{"a", i, i} }, 924, Key{"b", "s", "m"}},
	} {
		p := New(1000)
		for i := range 2000 {
			p.Acquire(tc.flood(strconv.Itoa(i)), 1)
		}
		require.Equal(t, tc.admitted, p.Used(), name)
		require.True(t, p.Acquire(tc.later, 50), name)
	}
}

func TestReleaseRestoresCapacity(t *testing.T) {
	p, k := New(100), Key{"a", "s", "m"}
	require.False(t, p.Acquire(k, 81))
	require.True(t, p.Acquire(k, 80))
	require.False(t, p.Acquire(k, 1))
	p.Release(k, 80)
	require.Empty(t, p.usage)
	require.True(t, p.Acquire(k, 80))
}

func TestLevel(t *testing.T) {
	require.EqualValues(t, 100, Level(100, []Claim{{Used: 90}, {Used: 10}}))
	require.EqualValues(t, 45, Level(100, []Claim{{Used: 500}, {Used: 10}, {Used: 60}}))
	require.EqualValues(t, 20, Level(100, []Claim{{Used: 500, Min: 70}, {Used: 10}, {Used: 60}}))
	require.Zero(t, Level(100, []Claim{{Used: 500, Min: 200}, {Used: 10}}))
}
