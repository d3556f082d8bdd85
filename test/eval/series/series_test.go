package series

import (
	"fmt"
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestRun(t *testing.T) {
	dir := t.TempDir()
	markdown, err := Run(t.Context(), dir, "")
	require.NoError(t, err)
	require.Empty(t, markdown)

	rows := []byte("timestamp,value\n")
	for i := range 60 {
		rows = fmt.Appendf(rows, "2026-01-01 00:%02d:00,%d\n", i, i%3+i/50*1000)
	}
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"anomaly/nab/step.csv":     {Data: rows},
		"anomaly/nab/windows.json": {Data: []byte(`{"step.csv": [["2026-01-01 00:50:00.000000", "2026-01-01 00:55:00.000000"]]}`)},
	}))
	markdown, err = Run(t.Context(), dir, "")
	require.NoError(t, err)
	require.Contains(t, markdown, "| Triflow | 100.0 | 100.0 | 1 of 1 |")
}
