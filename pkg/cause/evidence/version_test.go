package evidence

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"hash/crc32"
	"os"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

// The bundle is the evidence of an incident that commit 2cc31de8 stored.
func TestOlderBundleKeepsTraceLogs(t *testing.T) {
	file, err := os.ReadFile("testdata/format8.bundle")
	require.NoError(t, err)

	s, err := Read(bytes.NewReader(file))
	require.NoError(t, err)

	var texts []string

	for _, trace := range s.Traces {
		for _, l := range trace.Logs {
			texts = append(texts, s.Templates[l.Template].Text)
		}
	}

	require.Contains(t, texts, "zebra payload")

	var exported bytes.Buffer
	require.NoError(t, Write(&exported, s))

	again, err := Read(&exported)
	require.NoError(t, err)
	require.Equal(t, s.Traces, again.Traces)
}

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
