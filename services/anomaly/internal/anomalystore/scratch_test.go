package anomalystore

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

func TestScratchReusesSlots(t *testing.T) {
	s, err := openScratch(t.TempDir())
	require.NoError(t, err)
	defer s.close()

	put := func(record []byte) uint32 {
		slot, err := s.Put(record)
		require.NoError(t, err)
		return slot
	}
	largest := bytes.Repeat([]byte{1}, detect.MaxEncodedBytes)
	deleted, full, last := put(largest), put(largest), put([]byte("last"))
	s.Delete(deleted)
	require.Equal(t, deleted, put([]byte("short")))
	require.Equal(t, 3, s.Len())

	for slot, want := range map[uint32][]byte{deleted: []byte("short"), full: largest, last: []byte("last")} {
		got, err := s.Get(slot)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}

	_, err = s.Get(last + 1)
	require.Error(t, err)
	_, err = s.Put(append(largest, 1))
	require.ErrorContains(t, err, "limit")
}
