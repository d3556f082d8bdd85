package pointdb

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/storage/pebbledb"
)

func openTable(t *testing.T) *Table {
	db, err := pebbledb.Open(vfs.NewMem(), "db", &pebble.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	table, err := Open(db, []byte("t"))
	require.NoError(t, err)
	return table
}

func commit(t *testing.T, table *Table, now int64, write func(*Txn)) {
	batch := table.db.NewIndexedBatch()
	defer batch.Close()

	x := table.Begin(batch)
	write(x)
	require.NoError(t, x.Commit(now))
}

// observations returns count observations of 0.1 in one bucket.
func observations(count float64, bucket int32) Value {
	return Value{H: &histogram.FloatHistogram{
		Count: count, Sum: count / 10, PositiveSpans: []histogram.Span{{Offset: bucket, Length: 1}}, PositiveBuckets: []float64{count},
	}}
}

func TestUncompressedLogCanBeContinued(t *testing.T) {
	table := openTable(t)
	add := func(x *Txn) { x.AddIncrement(labels.FromStrings("a", "b"), window, Value{F: 1}) }

	commit(t, table, 1, add)

	e := table.Select(nil)[0].entry
	require.NoError(t, table.db.DeleteRange(table.logKey(0), table.logKey(1), nil))
	require.NoError(t, table.db.Set(table.logKey(0), appendRun(nil, e.id, e.pending.chunk), nil))

	for want := 1.0; want <= 3; want++ {
		reopened, err := Open(table.db, table.prefix)
		require.NoError(t, err)

		r, err := reopened.NewReader()
		require.NoError(t, err)
		require.Equal(t, []pointSum{{Time: window, Count: want}}, sums(r, reopened.Select(nil)[0], 0, hour, 1))
		require.NoError(t, r.Close())

		commit(t, reopened, 2, add)
	}
}

func TestRowsOfEarlierVersionsCanBeRevised(t *testing.T) {
	table, ls := openTable(t), labels.FromStrings("a", "b")
	commit(t, table, 1, func(x *Txn) {
		c := x.changeRows(x.series(kindIncrement, ls))
		for _, at := range []int64{window, 3 * window, hour} {
			x.insert(c, table.rowKey(0, c.id, at), Point{Start: at, Time: at, Value: observations(1, 0)})
		}
	})
	commit(t, table, 2, func(x *Txn) {
		x.AddIncrement(ls, window, observations(2, 1))
		x.AddIncrement(ls, 2*window, observations(1, 0))
		x.AddIncrement(ls, 3*window, observations(-1, 0))
	})

	for _, stage := range []string{"head", "chunks"} {
		reopened, err := Open(table.db, table.prefix)
		require.NoError(t, err)
		r, err := reopened.NewReader()
		require.NoError(t, err)

		s := reopened.Select(nil)[0]
		want := []pointSum{{Time: window, Count: 3, Total: 0.3}, {Time: 2 * window, Count: 1, Total: 0.1}, {Time: hour, Count: 1, Total: 0.1}}
		require.Equal(t, want, sums(r, s, 0, hour, 1), stage)

		var total Value
		for p := range r.Points(s, 0, hour, 0) {
			total.Add(p.Value)
		}
		require.Equal(t, []float64{3, 2}, total.H.PositiveBuckets, stage)
		require.NoError(t, r.Close())
		require.NoError(t, table.checkpoint(2))
	}
}

func TestHeadHoldsOnlyRecentWindowsOfActiveSeries(t *testing.T) {
	const pods, lifetime = 100, 10 * minute
	table := openTable(t)
	for now := window; now <= hour; now += window {
		require.NoError(t, table.Checkpoint(now))
		commit(t, table, now, func(x *Txn) {
			for pod := range int64(pods) {
				x.AddIncrement(labels.FromStrings("pod", fmt.Sprint(now/lifetime*pods+pod)), now, Value{F: 1})
			}
		})

		require.LessOrEqual(t, len(table.head.series), 2*pods)

		for _, e := range table.head.series {
			require.Greater(t, e.pending.chunk.first().at, now-maxLogAge-2*headRetention)
		}
	}

	require.NoError(t, table.Checkpoint(2*hour))

	for _, e := range table.byID {
		require.Nil(t, e.pending.chunk)
	}
}

func TestConcurrentReadersSeeWholeTransactions(t *testing.T) {
	const commits = 300
	table := openTable(t)
	a, b := labels.FromStrings("series", "a"), labels.FromStrings("series", "b")
	commit(t, table, 1, func(x *Txn) { x.AddIncrement(a, window, Value{F: commits}) })

	// Each transaction moves 1 from a to b.
	done := make(chan struct{})
	var readers errgroup.Group
	readers.Go(func() error {
		for {
			if total, err := sumAll(table); err != nil || total != commits {
				return fmt.Errorf("total is %v, error %w", total, err)
			}

			select {
			case <-done:
				return nil
			default:
			}
		}
	})

	for i := range int64(commits) {
		commit(t, table, 1, func(x *Txn) {
			x.AddIncrement(a, window, Value{F: -1})
			x.AddIncrement(b, i*window, Value{F: 1})
		})
		if i%3 == 0 {
			require.NoError(t, table.checkpoint(i%2))
		}
	}
	close(done)
	require.NoError(t, readers.Wait())
}

func sumAll(table *Table) (total float64, err error) {
	r, err := table.NewReader()
	if err != nil {
		return 0, err
	}

	for _, s := range table.Select(nil) {
		for _, sum := range sums(r, s, -1, MaxTime, 0) {
			total += sum.Count
		}
	}
	return total, r.Close()
}

func TestLargeTransactionsAreLoggedInSmallParts(t *testing.T) {
	const seriesCount = 5000
	table := openTable(t)

	addToAll := func(x *Txn) {
		for i := range seriesCount {
			x.AddIncrement(labels.FromStrings("pod", fmt.Sprint(i)), window, Value{F: 1})
		}
	}

	commit(t, table, 1, addToAll)
	require.NoError(t, table.checkpoint(0))
	commit(t, table, 2, addToAll)

	table, err := Open(table.db, table.prefix)
	require.NoError(t, err)
	commit(t, table, 3, addToAll)

	require.NoError(t, Scan(table.db, &pebble.IterOptions{}, func(_, value []byte) error {
		require.Less(t, len(value), 2*partBytes)
		return nil
	}))

	table, err = Open(table.db, table.prefix)
	require.NoError(t, err)

	r, err := table.NewReader()
	require.NoError(t, err)

	all := table.Select(nil)
	require.Len(t, all, seriesCount)

	for _, s := range all {
		require.Equal(t, []pointSum{{Time: window, Count: 3}}, sums(r, s, 0, hour, 1))
	}
	require.NoError(t, r.Close())
}

// pointSum is a point without buckets. Total is the sum of the observations of a histogram.
type pointSum struct {
	Time         int64
	Count, Total float64
}

func sums(r *Reader, s Series, from, to, step int64) (all []pointSum) {
	for p := range r.Points(s, from, to, step) {
		sum := pointSum{Time: p.Time, Count: p.Count()}
		if p.H != nil {
			sum.Total = p.H.Sum
		}

		all = append(all, sum)
	}
	return all
}
