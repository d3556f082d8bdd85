package evidence

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"hash/crc32"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

func TestReadsBundleOfVersion1(t *testing.T) {
	want := &Snapshot{
		Series: []Series{{Entity: "cart", Times: []Time{1}, Values: []float64{2}}},
		Traces: []Trace{{ID: "a", Weight: 1}},
	}

	var payload bytes.Buffer

	compressor, err := zstd.NewWriter(&payload)
	require.NoError(t, err)
	require.NoError(t, gob.NewEncoder(compressor).Encode(want))
	require.NoError(t, compressor.Close())

	header := bundleHeader{Version: 1, PayloadBytes: uint32(payload.Len()), PayloadCRC: crc32.ChecksumIEEE(payload.Bytes())}
	file, err := binary.Append([]byte(bundleMagic), binary.BigEndian, header)
	require.NoError(t, err)

	got, err := Read(bytes.NewReader(append(file, payload.Bytes()...)))
	require.NoError(t, err)
	require.Equal(t, want, got)
}
