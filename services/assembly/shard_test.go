package assembly

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
)

func TestHashSpreadsSymmetricIDs(t *testing.T) {
	shards := make(map[uint32]int)
	for n := range uint64(6400) {
		var trace id.Trace
		binary.BigEndian.PutUint64(trace[:8], n+1)
		binary.BigEndian.PutUint64(trace[8:], n+1)
		shards[hashTrace(&trace)%64]++
	}
	for _, n := range shards {
		require.Less(t, n, 300)
	}
}

func TestHashSpreadsSequentialIDs(t *testing.T) {
	const places, each = 64, 100
	for shift := range 57 {
		var shards, table [places]int
		for n := range uint64(places * each) {
			var trace id.Trace
			var span id.Span
			binary.BigEndian.PutUint64(trace[8:], n<<shift)
			binary.BigEndian.PutUint64(span[:], n<<shift)
			if n<<shift>>shift != n {
				break // overflow
			}
			shards[hashTrace(&trace)%places]++
			table[hashSpan(span)%places]++
		}
		for i := range places {
			require.Less(t, shards[i], 3*each, "shift %d", shift)
			require.Less(t, table[i], 3*each, "shift %d", shift)
		}
	}
}

// The timer set before the root arrived fires after the slot has been freed or reused.
func TestStaleTimerIsIgnored(t *testing.T) {
	b := newBench(t)
	defer b.close()
	for n := range uint64(20) {
		b.push(2*n+1, from("a", span(n+1, 2, 1, "child", serving, 1, 2)))
		b.push(2*n+2, from("a", span(n+1, 1, 0, "root", serving, 0, 3)))
		b.wait(3 * time.Second)
		require.Zero(t, b.live.openTraces())
	}
	b.wait(time.Minute)
	require.Equal(t, uint64(20), b.balanced().GetTracesKept())
}
