package filter

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/codec"
)

func encodedSketch(texts []string) sketch {
	c := column{isSketch: true}
	c.sketch.reset()

	for _, text := range texts {
		c.sketch.addString([]byte(text))
	}

	return readSketch(&codec.Reader{Buf: c.appendTo(nil, maxTrigramFilterBytes, new(maxTotalDigitBytes))[1:]})
}

func TestSketchMayContainEverySubstring(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(rapid.StringMatching(`([0-9]{0,8}[a/]?){1,3}`), 1, 50).Draw(t, "texts")
		text := rapid.SampledFrom(texts).Draw(t, "text")
		from := rapid.IntRange(0, len(text)).Draw(t, "from")
		to := rapid.IntRange(from, len(text)).Draw(t, "to")

		s := encodedSketch(texts)
		require.True(t, s.mayContain(text[from:to]))
	})
}

func TestSketchExcludesMostAbsentNumbers(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))

	var paths []string
	for range 500 {
		paths = append(paths, fmt.Sprintf("/orders/%06d", r.IntN(1e6)))
	}

	s := encodedSketch(paths)
	falsePositives := 0

	for range 1000 {
		if s.mayContain(fmt.Sprintf("%07d", r.IntN(1e7))) {
			falsePositives++
		}
	}

	require.Less(t, falsePositives, 10)

	s.digits = nil
	require.True(t, s.mayContain("9999999"), "the sketch of an earlier version excludes no digits")
}
