package otlp_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

func TestHashKeyValueDependsOnContentOnly(t *testing.T) {
	seen := map[uint64]bool{}
	for _, keyBytes := range []int{0, 1, 122, 123, 128} {
		for valueBytes := range 130 {
			key := wire.AppendBytes(nil, 1, make([]byte, keyBytes))
			value := wire.AppendBytes(nil, 2, wire.AppendBytes(nil, 1, make([]byte, valueBytes)))
			hash := otlp.HashKeyValue(slices.Concat(key, value))
			require.Equal(t, hash, otlp.HashKeyValue(slices.Concat(value, key)), "reordered fields")
			require.Equal(t, hash, otlp.HashKeyValue(slices.Concat(key, value, []byte{15 << 3, 1})), "unknown field")
			require.False(t, seen[hash])
			seen[hash] = true
		}
	}
}
