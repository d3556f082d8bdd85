package router

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

func TestBufferInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limits := batchLimits{Window: 10 * time.Second, Bytes: rapid.IntRange(1, 300).Draw(t, "bytes")}
		buf := batchBuffer{limits: limits}
		now := time.Unix(1e9, 0)
		pending, last := map[uint64]handoff.Batch{}, map[string]uint64{}
		added, held := uint64(0), 0
		take := func(t *rapid.T, mode batchMode) {
			for {
				batches, wait := buf.Next(now, mode)
				if batches == nil {
					require.LessOrEqual(t, held, limits.Bytes)
					require.Equal(t, len(pending) > 0, wait > 0)
					require.LessOrEqual(t, wait, limits.Window)
					return
				}

				for _, b := range batches {
					require.Equal(t, batches[0].Tenant, b.Tenant)
					require.Contains(t, pending, b.Position)
					require.Less(t, last[b.Tenant], b.Position)
					require.LessOrEqual(t, b.ReceiveTime.Sub(batches[0].ReceiveTime), limits.Window)
					delete(pending, b.Position)
					last[b.Tenant] = b.Position
					held -= len(b.Payload)
				}
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				added++
				b := handoff.Batch{
					Position: added, Tenant: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "tenant"), ReceiveTime: now,
					Payload: make([]byte, rapid.IntRange(1, 100).Draw(t, "size")),
				}
				pending[added] = b
				held += len(b.Payload)
				buf.Add(b, now)
				take(t, Due)
			},
			"wait": func(t *rapid.T) {
				now = now.Add(time.Duration(rapid.IntRange(1, 12).Draw(t, "seconds")) * time.Second)
				take(t, Due)

				for _, b := range pending {
					require.Less(t, now.Sub(b.ReceiveTime), limits.Window)
				}
			},
		})
		take(t, Drain)
		require.Empty(t, pending)
	})
}
