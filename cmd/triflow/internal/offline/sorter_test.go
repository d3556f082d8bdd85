package offline

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/otlpfile"
)

func merged(t *testing.T, s *sorter) (requests []otlpfile.Request) {
	require.NoError(t, s.merge(func(r otlpfile.Request) error {
		requests = append(requests, r)
		return nil
	}))
	return requests
}

func TestSorterIsStableForAnyBufferSize(t *testing.T) {
	const line = `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":"%d","body":{"intValue":"%d"}}]}]}]}`

	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)

	random := rand.New(rand.NewPCG(1, 2))

	var file strings.Builder
	for i := range 300 {
		fmt.Fprintf(&file, line, random.IntN(50), i)
	}

	for _, bufferBytes := range []int{1, 1000, sortBufferBytes} {
		s := &sorter{maxBufferBytes: bufferBytes}

		var want []otlpfile.Request

		require.NoError(t, otlpfile.Read(strings.NewReader(file.String()), func(r otlpfile.Request) error {
			require.Less(t, s.bufferBytes, bufferBytes)

			want = append(want, otlpfile.Request{Signal: r.Signal, Body: r.Body})
			return s.add(r)
		}))

		slices.SortStableFunc(want, func(a, b otlpfile.Request) int { return cmp.Compare(a.FirstUnixNano(), b.FirstUnixNano()) })
		require.Equal(t, want, merged(t, s))
		require.NoError(t, s.close())
	}

	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
