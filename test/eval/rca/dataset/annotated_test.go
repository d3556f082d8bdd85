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
		"two":      `{"start_unix":200,"end_unix":260,"entities":["geo","rate"],"faults":2}`,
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

func TestRecordingWithSequenceOfFaults(t *testing.T) {
	const telemetry = `{"resourceLogs":[{"timeUnixNano":"100000000000"}]}
		{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"summary":{"dataPoints":[{"sum":1,"timeUnixNano":"900000000000"}]}}]}]}]}`
	const faults = `[{"name":"first","start_unix":200,"end_unix":260,"entities":["db"]}, {"name":"harmless","entities":[]},
		{"name":"second","start_unix":600,"end_unix":660,"entities":["api"]},
		{"name":"both","start_unix":700,"end_unix":760,"entities":["db","db:5432","api"],"faults":2,"second_entities":["api"],"harm":{}}]`

	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)

	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "faults.json"), []byte(faults), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "otlp.jsonl.zst"), encoder.EncodeAll([]byte(telemetry), nil), 0o600))

	cases := Recordings("own", filepath.Dir(dir)).Cases
	require.Len(t, cases, 1)

	data, err := cases[0].Load()
	require.NoError(t, err)
	require.Equal(t, []grade.Fault{
		{Name: "first", Service: "db", Start: time.Unix(200, 0), End: time.Unix(260, 0), Also: []string{"db/"}},
		{Name: "second", Service: "api", Start: time.Unix(600, 0), End: time.Unix(660, 0), Also: []string{"api/"}},
		{Name: "both-1", Service: "db", Start: time.Unix(700, 0), End: time.Unix(760, 0), Also: []string{"db/", "db:5432/"}},
		{Name: "both-2", Service: "api", Start: time.Unix(700, 0), End: time.Unix(760, 0), Also: []string{"api/"}},
	}, data.Truth.Faults)
}

func TestLoadRecordingChecksItsInput(t *testing.T) {
	// It has spaces, a numeric time and a blank line, as Python programs write them.
	const telemetry = `{"resourceLogs": [{"timeUnixNano": 100000000000}]}` + "\n\n" + `{"resourceLogs": [{"timeUnixNano": "300000000000"}]}` + "\n"
	const fault = `{"start_unix":200,"end_unix":260,"entities":["db"]`
	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)

	for _, test := range []struct{ file, telemetry, truth, want string }{
		{"otlp.jsonl.zst", telemetry, fault + "}", ""},
		{"telemetry.jsonl", telemetry, fault + "}", "must contain either"},
		{"otlp.jsonl.zst", telemetry + `{"resourceLogs":[`, fault + "}", "line 4: jsontext: unexpected EOF"},
		{"otlp.jsonl.zst", telemetry + `{"spans":[]}`, fault + "}", "line 4 is not an OTLP/JSON export request"},
		{"otlp.jsonl.zst", telemetry, `{"entity":["db"]}`, `truth.json: json: unknown field "entity"`},
		{"otlp.jsonl.zst", telemetry, `{"start_unix":200}`, "entities is required"},
		{"otlp.jsonl.zst", telemetry, fault + `,"kinds":["error"]}`, `kinds must be fault types of the knowledge base, got "error"`},
		{"otlp.jsonl.zst", telemetry, `{"start_unix":200000,"end_unix":260000,"entities":["db"]}`, "start_unix must be within the telemetry, from 100 to 300"},
		{"otlp.jsonl.zst", telemetry, `{"start_unix":200,"entities":["db"]}`, "end_unix must be after start_unix"},
	} {
		root := t.TempDir()
		dir := filepath.Join(root, "case")
		require.NoError(t, os.Mkdir(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "truth.json"), []byte(test.truth), 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, test.file), encoder.EncodeAll([]byte(test.telemetry), nil), 0o600))

		cases := Recordings("own", root).Cases
		require.Len(t, cases, 1)

		_, err := cases[0].Load()
		if test.want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, test.want)
		}
	}
}
