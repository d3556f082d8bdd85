package budget

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func sorted[V any](m map[Key]V) []Key { return slices.SortedFunc(maps.Keys(m), Key.compare) }

func report(node string, sequence uint64, traces float64, keys ...string) Report {
	r := Report{Node: node, Incarnation: 1, Sequence: sequence, Period: 10 * time.Second}
	for _, k := range keys {
		r.Traffic = append(r.Traffic, Traffic{Key: Key{"p", k}, Amount: Amount{Traces: traces}})
	}
	return r
}

func (d *Demand) rate(k string) float64 {
	if e := d.keys[Key{"p", k}]; e != nil {
		return e.mean.amount.Traces
	}
	return -1
}

func TestReportsAreDeduplicated(t *testing.T) {
	d := NewDemand()
	require.True(t, d.Add(report("a", 1, 100, "k"), start))
	require.False(t, d.Add(report("a", 1, 100, "k"), start), "duplicate")
	require.True(t, d.Add(report("a", 3, 200, "k"), start), "gap in the sequence")
	require.False(t, d.Add(report("a", 2, 100, "k"), start), "out of order")
	next := report("a", 1, 300, "k")
	next.Incarnation = 2
	require.True(t, d.Add(next, start), "node restarted")
	require.False(t, d.Add(report("a", 4, 100, "k"), start), "previous incarnation")
	require.True(t, d.update(start))
	require.InDelta(t, 30, d.rate("k"), 1e-9)
}

func TestRepeatKeepsPreviousRates(t *testing.T) {
	d := NewDemand()
	require.True(t, d.Repeat(report("a", 1, 1, "k"), start), "unknown node")
	require.Equal(t, -1.0, d.rate("k"))
	d.Add(report("a", 2, 100, "k"), start)
	later := start.Add(25 * time.Second)
	require.True(t, d.Repeat(report("a", 3, 900, "k"), later))
	require.False(t, d.Add(report("a", 3, 900, "k"), later))
	require.True(t, d.update(later.Add(25*time.Second)))
	require.InDelta(t, 10, d.rate("k"), 1e-9)
}

func TestNodeShare(t *testing.T) {
	d := NewDemand()
	require.InDelta(t, 1, d.NodeShare("a", start), 0, "no reports")
	d.Add(report("a", 1, 900, "k"), start)
	require.InDelta(t, 1, d.NodeShare("a", start), 0)
	d.Add(report("b", 1, 100, "k"), start)
	require.InDelta(t, 0.9, d.NodeShare("a", start), 1e-9)
	require.InDelta(t, 0.25, d.NodeShare("b", start), 1e-9, "minimum is half of an equal share")
	d.Add(report("a", 2, 900, "k"), start.Add(time.Hour))
	require.InDelta(t, 1, d.NodeShare("a", start.Add(time.Hour)), 0, "b is stale")
}

func TestStaleNodesAreExcluded(t *testing.T) {
	d := NewDemand()
	d.Add(report("a", 1, 1000, "k"), start)
	d.Add(report("b", 1, 500, "k"), start)
	require.True(t, d.update(start))
	require.InDelta(t, 150, d.rate("k"), 1e-9)

	now := start
	for i := range 4 {
		now = now.Add(10 * time.Second)
		d.Add(report("a", uint64(i)+2, 1000, "k"), now)
		require.True(t, d.update(now))
	}
	require.InDelta(t, 100, d.rate("k"), 1e-9, "b missed three reports")
	require.False(t, d.update(now.Add(31*time.Second)), "all nodes are stale")
	require.InDelta(t, 100, d.rate("k"), 1e-9)
}

func TestSmoothsNoiseAndTracksSteps(t *testing.T) {
	d := NewDemand()
	now := start
	step := func(sequence uint64, traces float64) float64 {
		now = now.Add(10 * time.Second)
		d.Add(report("a", sequence, traces, "k"), now)
		require.True(t, d.update(now))
		return d.rate("k")
	}
	require.InDelta(t, 10, step(1, 100), 1e-9)
	noisy := step(2, 120)
	require.Greater(t, noisy, 10.0)
	require.Less(t, noisy, 11.0)
	require.InDelta(t, 100, step(3, 1000), 1e-9)
	require.InDelta(t, 1, step(4, 10), 1e-9)
}

func TestKeyOverflowAndExpiry(t *testing.T) {
	d := NewDemand()
	for i := range MaxKeys + 20 {
		d.Add(report("a", uint64(i)+1, 10, fmt.Sprint(i)), start)
	}
	require.Len(t, d.keys, MaxKeys+1)
	require.Equal(t, []string{"p"}, d.Overflowed())

	r := report("b", 1, 10, "x", "y", strings.Repeat("z", maxKeyBytes+1))
	d.Add(r, start)
	require.True(t, d.update(start))
	require.InDelta(t, 4, d.rate(OverflowKey), 1e-9)

	later := start.Add(idleTimeout + time.Second)
	d.Add(report("a", 10_000, 10, "0"), later)
	require.True(t, d.update(later))
	require.Len(t, d.keys, 1)
	require.Empty(t, d.Overflowed())
	d.Add(report("a", 10_001, 10, "x"), later)
	require.NotNil(t, d.keys[Key{"p", "x"}])
}

func TestDemandStateIsBounded(t *testing.T) {
	d := NewDemand()
	for i := range maxPolicies + maxNodes {
		r := report(fmt.Sprint("node ", i), 1, 1)
		for k := range 10 {
			r.Traffic = append(r.Traffic, Traffic{Key: Key{fmt.Sprint(i), fmt.Sprint(k)}, Amount: Amount{Traces: 1}})
		}
		d.Add(r, start.Add(time.Duration(i)))
	}
	require.Len(t, d.nodes, maxNodes)
	require.Contains(t, d.nodes, fmt.Sprint("node ", maxPolicies+maxNodes-1))
	require.Len(t, d.policies, maxPolicies)
	require.Equal(t, maxAllKeys, d.named)
	require.LessOrEqual(t, len(d.keys), maxAllKeys+maxPolicies)
	require.Equal(t, 0, cmp.Compare(d.named, sum(d.policies)))
}

func sum(counts map[string]int) (all int) {
	for _, n := range counts {
		all += n
	}
	return all
}
