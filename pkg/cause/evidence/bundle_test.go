package evidence

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func encode(t *testing.T, s *Snapshot) []byte {
	var b bytes.Buffer
	require.NoError(t, Write(&b, s))
	return b.Bytes()
}

func TestBundleRoundTrip(t *testing.T) {
	want := &Snapshot{
		Range:  Range{1, 2},
		Series: []Series{{Entity: "cart", Attributes: map[string]string{"a": "b"}, Times: []Time{2}, Values: []float64{math.Pi}}},
		Traces: []Trace{{ID: "01", Spans: []Span{{Parent: -1}, {Error: "timeout"}}}},
	}
	got, err := Read(bytes.NewReader(encode(t, want)))
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestReadDetectsEveryTruncationAndChangedByte(t *testing.T) {
	file := encode(t, &Snapshot{Range: Range{1, 2}})
	for i := len(bundleMagic); i < len(file); i++ {
		_, err := Read(bytes.NewReader(file[:i]))
		require.ErrorContains(t, err, "bundle is truncated")

		damaged := slices.Clone(file)
		damaged[i] ^= 1
		_, err = Read(bytes.NewReader(damaged))
		require.Regexp(t, "damaged|truncated|version", err)
	}
}

func TestReadRejectsOtherContent(t *testing.T) {
	_, err := Read(strings.NewReader(`{"resourceSpans":[]}`))
	require.ErrorIs(t, err, ErrNotBundle)
	_, err = Read(bytes.NewReader(encode(t, &Snapshot{Series: []Series{{Times: []Time{1}}}})))
	require.ErrorContains(t, err, "series[0].values")
}
