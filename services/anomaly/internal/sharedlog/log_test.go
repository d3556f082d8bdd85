package sharedlog

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
)

func TestMain(m *testing.M) { clickhousetest.Main(m) }

func newLog(t *testing.T) *Log {
	l := New(clickhousetest.New(t).Open(t))
	require.NoError(t, l.Create(t.Context()))
	return l
}

// fill adds n entries to an epoch, 10 s apart from the given hour on. Every second one has metrics.
func fill(t *testing.T, l *Log, epoch, hour, n int) {
	require.NoError(t, l.db.Exec(t.Context(), "INSERT INTO "+logTable+
		" SELECT ?, number, (? * 3600 + number * 10) * 1000000, number % 2, 1, if(number % 2, 'm', ''), 'o' FROM numbers(?)", epoch, hour, n))
}

func TestIntegrationFollowReadsEachEntryOnceOrFails(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	fill(t, l, 5, 0, pageEntries+10)
	fill(t, l, 5, 0, 20) // repeated writes
	fill(t, l, 9, 3, 2)

	follow := func(after Position) (got []Position, err error) {
		err = l.Follow(t.Context(), after, func(e Entry) error { got = append(got, e.Position); return nil })
		return got, err
	}
	var want []Position

	for i := range uint64(pageEntries + 9) {
		want = append(want, Position{5, i + 1})
	}

	want = append(want, Position{9, 0}, Position{9, 1})
	got, err := follow(Position{5, 0})
	require.NoError(t, err)
	require.Equal(t, want, got)

	// An hour has 360 entries, and the second hour contains the position to keep.
	require.NoError(t, l.Truncate(t.Context(), Position{5, 719}, time.Unix(100*3600, 0)))
	require.NoError(t, l.Truncate(t.Context(), Position{9, 1}, time.Unix(3700, 0)))

	got, err = follow(Position{5, 360})
	require.NoError(t, err)
	require.Equal(t, want[360:], got)

	for _, missing := range []Position{{}, {5, 359}, {7, 0}, {9, 2}} {
		got, err = follow(missing)
		require.ErrorIs(t, err, ErrMissing, missing)
		require.Empty(t, got)
	}
}

func TestIntegrationReplayOmitsMetrics(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	fill(t, l, 5, 0, 10)
	fill(t, l, 9, 1, 3)
	var got string
	require.NoError(t, l.Replay(t.Context(), Position{5, 8}, Position{9, 1}, func(e Entry) error {
		got += string(e.Metrics) + string(e.Other) + " "
		return nil
	}))
	require.Equal(t, "o o o ", got)
}

func TestIntegrationLatestCompleteSnapshotIsKept(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	data := make([]byte, chunkBytes+1)
	_, _ = rand.Read(data)
	write := func(epoch uint64, second int64, data []byte, failure error) Snapshot {
		s := Snapshot{"series", epoch, time.Unix(second, 0)}
		require.ErrorIs(t, l.WriteSnapshot(t.Context(), s, func(w io.Writer) error {
			_, err := w.Write(data)
			return errors.Join(err, failure)
		}), failure)
		return s
	}
	_, err := l.LatestSnapshot(t.Context(), "series")
	require.ErrorIs(t, err, ErrNoSnapshot)

	replaced := write(1, 10, []byte("old"), nil)
	want := write(2, 5, data, nil)
	write(1, 20, []byte("late"), nil)
	write(2, 30, data, io.ErrClosedPipe)

	latest, err := l.LatestSnapshot(t.Context(), "series")
	require.NoError(t, err)
	require.Equal(t, want, latest)
	got, err := io.ReadAll(l.ReadSnapshot(t.Context(), latest))
	require.NoError(t, err)
	require.True(t, bytes.Equal(data, got))
	_, err = io.ReadAll(l.ReadSnapshot(t.Context(), replaced))
	require.ErrorContains(t, err, "does not exist")
}
