package raftlog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/sampling/internal/raftlog"
)

// BenchmarkStoreLogs measures synced appends of entry sizes typical of an idle and a busy leader.
func BenchmarkStoreLogs(b *testing.B) {
	for _, size := range []int{100, 12 << 10} {
		b.Run(fmt.Sprintf("%d bytes", size), func(b *testing.B) {
			s, err := raftlog.Open(b.TempDir(), raftlog.Options{})
			require.NoError(b, err)
			b.SetBytes(int64(size))

			for i := uint64(1); b.Loop(); i++ {
				require.NoError(b, s.StoreLogs(entries(i, 1, size, 1)))
				if i%4096 == 0 {
					require.NoError(b, s.DeleteRange(1, i-2048))
				}
			}
			require.NoError(b, s.Close())
		})
	}
}
