package queue

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
)

func TestRecordRoundTrip(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		part := rapid.SliceOfN(rapid.Byte(), 1, 100).Draw(rt, "part")
		want := bytes.Repeat(part, rapid.IntRange(1, 50).Draw(rt, "repeats"))
		r := record{
			body: want, tenant: rapid.StringN(0, 20, 64).Draw(rt, "tenant"), items: rapid.IntRange(0, 1<<30).Draw(rt, "items"),
			received: time.Unix(0, rapid.Int64Min(0).Draw(rt, "time")).UTC(),
		}

		defer r.compress(new(buffer.Pool)).Release()
		require.LessOrEqual(rt, len(r.body), len(want))

		parsed, err := parseRecord(slices.Concat(r.body, r.trailer()))
		require.NoError(rt, err)
		require.Equal(rt, r, parsed)

		got, err := parsed.payload(newBytes)
		require.NoError(rt, err)
		require.Equal(rt, want, got)
	})
}

func TestParseRejectsInvalidRecord(t *testing.T) {
	for name, data := range map[string][]byte{
		"empty":             nil,
		"truncated trailer": {0x0a, 3},
		"truncated tenant":  slices.Concat([]byte{0x0a, 200}, make([]byte, 12), []byte{3}),
		"unknown version":   slices.Concat([]byte{0x0a}, make([]byte, 13), []byte{5}),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := parseRecord(data)
			require.Error(t, err)
		})
	}
}

func TestPayloadRejectsInvalidBody(t *testing.T) {
	for want, body := range map[string][]byte{"decompress": {100, 0}, "limit is": binary.AppendUvarint(nil, 1<<30)} {
		r := record{body: body, isCompressed: true}
		_, err := r.payload(newBytes)
		require.ErrorContains(t, err, want)
	}
}

func TestCompressedRecordsAreReadFromDisk(t *testing.T) {
	buffers := new(buffer.Pool)
	q, err := Open(t.TempDir()+"/wal", wal.Options{SegmentBytes: 4096, MaxBytes: 8192}, 1, 0, buffers)
	require.NoError(t, err)

	defer q.Close()

	// Each payload is larger than the whole WAL.
	payloads := [][]byte{bytes.Repeat([]byte("first"), 5000), bytes.Repeat([]byte("other"), 5000)}
	for _, p := range payloads {
		require.NoError(t, q.Append(t.Context(), time.Now(), tenant.Default, 1, buffers.Adopt(p), p))
	}

	r := q.NewReader()
	first, err := r.Next(t.Context(), 0)
	require.NoError(t, err)

	second, err := r.Next(t.Context(), first.Position)
	require.NoError(t, err)
	require.Equal(t, payloads, [][]byte{first.Payload, second.Payload})

	again, err := r.Read(t.Context(), first.Position)
	require.NoError(t, err)
	require.Equal(t, payloads[0], again)
}
