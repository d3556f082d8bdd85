package checkpoint

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const tenant = "a"

var origin = evidence.TimeOf(time.Date(2023, 3, 1, 0, 0, 0, 0, time.UTC))

func at(minute int) evidence.Time { return origin.Add(time.Duration(minute) * time.Minute) }

func minutes(from, to int) evidence.Range { return evidence.Range{Start: at(from), End: at(to)} }

type fakeStorage struct {
	value  []byte
	writes int
	err    error
}

func (f *fakeStorage) Detection(string) ([]byte, error) { return f.value, f.err }

func (f *fakeStorage) SetDetection(_ string, value []byte) error {
	f.value = value
	f.writes++

	return nil
}

func newStore(storage *fakeStorage) *Store { return New(slog.New(slog.DiscardHandler), storage) }

// record adds the checkpoints of a recording, one per step of minutes.
func record(t *testing.T, s *Store, from, to, step int) {
	for minute := from + step; minute <= to; minute += step {
		_, err := s.Add(tenant, &detect.State{Since: at(from), Time: at(minute), Windows: 1}, at(minute))
		require.NoError(t, err)
		require.NoError(t, s.Save())
	}
}

// resumed returns the minute of the checkpoint for a range, or -1.
func resumed(t *testing.T, s *Store, r evidence.Range) int {
	c, err := s.For(tenant, r)
	require.NoError(t, err)

	if c.Since == 0 {
		return -1
	}

	return int(c.Time.Sub(origin).Minutes())
}

func TestLateDataRepeatsLittleMoreThanItIsLate(t *testing.T) {
	const end = 7 * 24 * 60

	s := newStore(new(fakeStorage))
	record(t, s, 0, end, 10)
	require.Less(t, len(s.tenants[tenant].all), 25)

	for _, lateness := range []int{10, 100, 1000, 3000} {
		repeated := end - resumed(t, s, minutes(end-lateness, end))
		require.GreaterOrEqual(t, repeated, lateness)
		require.LessOrEqual(t, repeated, 2*lateness)
	}
}

func TestRewind(t *testing.T) {
	for name, tc := range map[string]struct {
		written   evidence.Range
		now, want int
	}{
		"recent data":             {minutes(99, 101), 102, 99},
		"old data of live tenant": {minutes(1, 16), 102, 100},
		"old data of a recording": {minutes(1, 16), 9999, 1},
		"data before a recording": {minutes(-20, 10), 9999, -1},
		"earlier recording":       {minutes(-90, -60), 9999, 100},
	} {
		s := newStore(new(fakeStorage))
		record(t, s, 0, 100, 1)

		require.NoError(t, s.Rewind(tenant, tc.written, at(tc.now).UTC()))
		require.Equal(t, tc.want, resumed(t, s, minutes(101, 102)), name)
	}
}

func TestLateDataAfterRestartKeepsTheMemory(t *testing.T) {
	storage := new(fakeStorage)
	record(t, newStore(storage), 0, 101, 1)
	require.Equal(t, 21, storage.writes)

	s := newStore(storage)
	record(t, s, -900, -800, 50)

	late := minutes(95, 103)
	require.NoError(t, s.Rewind(tenant, late, at(103).UTC()))
	require.Equal(t, 101, resumed(t, s, late))
	require.Equal(t, 21, storage.writes, "an earlier recording does not replace the durable checkpoint")
}

func TestUnavailableStorageIsNoEmptyState(t *testing.T) {
	storage := new(fakeStorage)
	record(t, newStore(storage), 0, 10, 10)

	s := newStore(storage)
	storage.err = errors.New("unavailable")

	_, err := s.For(tenant, minutes(10, 11))
	require.Error(t, err)

	storage.err = nil

	require.Equal(t, 10, resumed(t, s, minutes(10, 11)))
}

func TestCorruptCheckpointIsIgnored(t *testing.T) {
	require.Equal(t, -1, resumed(t, newStore(&fakeStorage{value: []byte("corrupt")}), minutes(0, 1)))
}
