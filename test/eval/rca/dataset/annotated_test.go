package dataset

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/test/eval/rca/grade"
)

func TestFindAnnotatedRecordings(t *testing.T) {
	const telemetry = `{"resourceMetrics":[{"startTimeUnixNano":"1000000000","timeUnixNano":"100000000000","exemplars":[{"timeUnixNano":"2000000000"}]}]}
{"resourceSpans":[{"startTimeUnixNano":"299000000000","endTimeUnixNano":"300000000000"}]}`
	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	root := t.TempDir()
	for name, truth := range map[string]string{
		"healthy":  `{"entities":[]}`,
		"labelled": `{"labelled":{"latency":[[1,2]]}}`,
		"one":      `{"start_unix":200.5,"end_unix":260,"entities":["db","mongod"],"kinds":["down"],"also":[["api","slow_dependency"]]}`,
		"two":      `{"entities":["geo","rate"],"faults":2}`,
	} {
		dir := filepath.Join(root, "hotel", name)
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "truth.json"), []byte(truth), 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "telemetry.jsonl.zst"), encoder.EncodeAll([]byte(telemetry), nil), 0o600))
	}

	sets := Find(root)
	require.Len(t, sets, 1)

	faults := map[string][]grade.Fault{}
	for _, c := range sets[0].Cases {
		data, err := c.Load()
		require.NoError(t, err)
		require.Equal(t, []int64{95, 305}, []int64{data.Truth.Start.Unix(), data.Truth.End.Unix()})
		faults[c.Name] = data.Truth.Faults
	}
	require.NotContains(t, faults, "labelled")
	require.Empty(t, faults["healthy"])
	require.Equal(t, []grade.Fault{{
		Name: "one", Service: "db", Kind: "down", Start: time.UnixMilli(200_500), End: time.UnixMilli(260_000),
		Also: []string{"db/down", "mongod/down", "api/slow_dependency"},
	}}, faults["one"])
	require.Len(t, faults["two"], 2)
	require.Equal(t, []string{"rate/"}, faults["two"][1].Also)
}
