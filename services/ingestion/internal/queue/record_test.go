package queue

import (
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
