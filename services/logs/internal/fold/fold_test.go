package fold_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/logs/internal/fold"
)

func TestAppendFoldsOnlyASCII(t *testing.T) {
	all := make([]byte, 256+7) // the extra bytes exercise the tail loop
	for i := range all {
		all[i] = byte(i)
	}

	for i, got := range fold.Append(nil, all) {
		want := byte(i)
		if 'A' <= want && want <= 'Z' {
			want += 'a' - 'A'
		}
		require.Equal(t, want, got)
	}
	require.Equal(t, "xab éÉ", string(fold.Append([]byte("x"), []byte("AB éÉ"))))
	require.True(t, fold.IsASCII("a~"))
	require.False(t, fold.IsASCII("é"))
}
