package labelcodec

import (
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/codec"
)

func TestReadReversesAppendAndRejectsTruncation(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := labels.FromMap(rapid.MapOfN(rapid.String(), rapid.String(), 0, 20).Draw(t, "labels"))
		encoded := Append(nil, want)
		r := codec.Reader{Buf: append(encoded, "rest"...)}
		require.True(t, labels.Equal(want, Read(&r)))
		require.Equal(t, "rest", string(r.Buf))

		r = codec.Reader{Buf: encoded[:rapid.IntRange(0, len(encoded)-1).Draw(t, "length")]}
		require.True(t, Read(&r).IsEmpty())
		require.True(t, r.Failed)
	})
}
