package ingestion

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

func TestRecordRoundTrip(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		want := handoff.Entry{
			ReceiveTime: time.Unix(0, rapid.Int64Min(0).Draw(rt, "time")).UTC(),
			Tenant:      rapid.StringN(0, 20, 64).Draw(rt, "tenant"),
			Payload:     append([]byte{0x0a}, rapid.SliceOfN(rapid.Byte(), 0, 100).Draw(rt, "payload")...),
		}
		items := rapid.IntRange(0, 1<<30).Draw(rt, "items")
		record := append(append([]byte{}, want.Payload...), appendTrailer(nil, want.ReceiveTime, items, want.Tenant)...)
		var got handoff.Entry
		require.NoError(rt, decodeRecord(record, &got))
		require.Equal(rt, want, got)
	})
}

// TestRecordsOfOlderProgramsAreRead has the layouts of versions 1 and 2.
func TestRecordsOfOlderProgramsAreRead(t *testing.T) {
	at := time.Unix(7, 8).UTC()
	header := func(version byte) []byte {
		b := binary.LittleEndian.AppendUint64([]byte{version}, uint64(at.UnixNano()))
		return binary.LittleEndian.AppendUint32(b, 3)
	}
	var first, useHTTP2 handoff.Entry
	require.NoError(t, decodeRecord(append(header(1), "payload"...), &first))
	require.Equal(t, handoff.Entry{ReceiveTime: at, Payload: []byte("payload")}, first)
	require.NoError(t, decodeRecord(append(append(header(2), 4), "shoppayload"...), &useHTTP2))
	require.Equal(t, handoff.Entry{ReceiveTime: at, Tenant: "shop", Payload: []byte("payload")}, useHTTP2)
}

func TestDecodeRejectsInvalidRecord(t *testing.T) {
	for name, record := range map[string][]byte{
		"empty":             nil,
		"truncated trailer": {0x0a, 3},
		"truncated tenant":  append([]byte{0x0a}, append([]byte{200}, append(make([]byte, 12), 3)...)...),
		"unknown version":   append([]byte{0x0a}, append(make([]byte, 13), 4)...),
	} {
		t.Run(name, func(t *testing.T) { require.Error(t, decodeRecord(record, new(handoff.Entry))) })
	}
}
