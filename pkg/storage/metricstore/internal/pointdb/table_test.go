package pointdb

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

// model compares a table that holds one series of increments with a map.
type model struct {
	table    *Table
	windows  map[int64]float64
	modified map[partition]int64
	now      int64
}

// drawTime favors the boundaries of rollups and partitions.
func drawTime(t *rapid.T) (at int64) {
	for _, unit := range []int64{window, 5 * minute, hour, partitionLength} {
		at += unit * rapid.Int64Range(-1, 2).Draw(t, "multiple")
	}
	return max(at, 0)
}

func (m *model) sum(from, to int64) (sum float64) {
	for at, v := range m.windows {
		if at > from && at <= to {
			sum += max(v, 0)
		}
	}
	return sum
}

func (m *model) Write(t *rapid.T) {
	m.now++
	batch := m.table.db.NewIndexedBatch()
	defer batch.Close()

	x, commit := m.table.Begin(batch), rapid.IntRange(0, 5).Draw(t, "abort") < 5
	for range rapid.IntRange(1, 4).Draw(t, "runs") {
		first, v := drawTime(t), float64(rapid.IntRange(-1, 3).Draw(t, "value"))
		for i := range rapid.SampledFrom([]int64{1, 1, 2, readAhead + 1}).Draw(t, "length") {
			at := first + i*window
			if x.AddIncrement(labels.FromStrings("a", "b"), at, Value{F: v}); commit {
				m.windows[at] += v
				m.modified[partitionOf(at)] = m.now
			}
		}
	}
	if commit {
		require.NoError(t, x.Commit(m.now))
	}
}

func (m *model) Reopen(t *rapid.T) {
	table, err := Open(m.table.db, m.table.prefix)
	require.NoError(t, err)

	m.table = table
}

// Checkpoint keeps recent windows in the head if the series is active.
func (m *model) Checkpoint(t *rapid.T) {
	require.NoError(t, m.table.checkpoint(m.now-rapid.Int64Range(0, 1).Draw(t, "active")))
}

func (m *model) Trim(t *rapid.T) {
	cutoff := rapid.Int64Range(0, m.now).Draw(t, "cutoff")
	_, err := m.table.Trim(cutoff, math.MaxInt64, Size{math.MaxInt64, math.MaxInt64})
	require.NoError(t, err)
	maps.DeleteFunc(m.windows, func(at int64, _ float64) bool { return m.modified[partitionOf(at)] < cutoff })
}

func (m *model) Check(t *rapid.T) {
	m.checkPoints(t)
	m.checkTotals(t)
}

func (m *model) checkPoints(t *rapid.T) {
	from, to := drawTime(t)-rapid.Int64Range(0, 1).Draw(t, "inclusive"), 2*drawTime(t)
	step := rapid.SampledFrom([]int64{window, 7 * minute, 10 * minute, hour, 24 * hour}).Draw(t, "step")
	want, got := map[int64]float64{}, map[int64]float64{}

	var times, wantEnds, gotEnds []int64

	for at, v := range m.windows {
		if at > from && at <= to && v > 0 {
			want[IntervalEnd(at, step)] += v
			times = append(times, at)
		}
	}

	if len(times) > 0 {
		wantEnds = []int64{slices.Min(times), slices.Max(times)}
	}

	r, err := m.table.NewReader()
	require.NoError(t, err)

	for range rapid.IntRange(0, 3).Draw(t, "changes after snapshot") {
		if rapid.Bool().Draw(t, "write") {
			m.Write(t)
		} else {
			m.Checkpoint(t)
		}
	}

	for _, s := range m.table.Select(nil) {
		for p := range r.Points(s, from, to, step) {
			got[IntervalEnd(p.Time, step)] += p.F
		}

		// These calls fill the extent, which the later checks use.
		if first, ok := r.First(s, from, to); ok {
			gotEnds = append(gotEnds, first)
		}
		if last, ok := r.Last(s, from, to); ok {
			gotEnds = append(gotEnds, last)
		}
	}
	require.NoError(t, r.Close())
	require.Equal(t, want, got)
	require.Equal(t, wantEnds, gotEnds)
}

// checkTotals expects a sample in each window from just before an increase to idleLimit after it.
func (m *model) checkTotals(t *rapid.T) {
	at := drawTime(t)
	q, err := m.table.Querier(at, math.MaxInt64)
	require.NoError(t, err)
	defer q.Close()

	it := chunkenc.NewNopIterator()
	if set := q.Select(t.Context(), true, nil); set.Next() {
		it = set.At().Iterator(nil)
	}

	for _, jump := range []int64{0, window, 6 * minute, 54 * minute, window, partitionLength} {
		at += jump
		found := it.Seek(at) == chunkenc.ValFloat && it.AtT() == at
		require.Equal(t, m.sum(at-idleLimit-1, at+window) > 0, found, at)
		if _, v := it.At(); found {
			require.Equal(t, m.sum(-1, at), v, at)
		}
	}
}

func TestTableMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		db, err := pebbledb.Open(vfs.NewMem(), "db", &pebble.Options{})
		require.NoError(t, err)
		defer db.Close()

		table, err := Open(db, []byte("t"))
		require.NoError(t, err)
		t.Repeat(rapid.StateMachineActions(&model{table: table, windows: map[int64]float64{}, modified: map[partition]int64{}}))
	})
}
