package offline

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func logsAt(unixNano int) string {
	return fmt.Sprintf(`{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":"%d"}]}]}]}`+"\n", unixNano)
}

func readDir(t *testing.T, files map[string]string) (*Input, error) {
	dir, contents := t.TempDir(), fstest.MapFS{}
	for name, text := range files {
		contents[name] = &fstest.MapFile{Data: []byte(text)}
	}
	require.NoError(t, os.CopyFS(dir, contents))

	in, err := Read(t.Context(), []string{dir}, nil)
	if err == nil {
		t.Cleanup(func() { require.NoError(t, in.Close()) })
	}
	return in, err
}

func TestReadSortsRequestsAndSkipsOtherFiles(t *testing.T) {
	in, err := readDir(t, map[string]string{
		"a.jsonl": logsAt(3) + logsAt(1), "rotated/b": logsAt(2), "README.md": "# Case\n" + logsAt(4), "truth.json": `{"faults":[]}`,
	})
	require.NoError(t, err)

	var times []uint64
	for _, r := range merged(t, in.requests) {
		times = append(times, r.FirstUnixNano())
	}

	require.Equal(t, []uint64{1, 2, 3}, times)
	require.Regexp(t, "skipped .*README.md.*skipped .*truth.json", strings.Join(in.Warnings, " "))
}

func TestReadWarnsOfDamagedRecords(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"b.jsonl: line 2: skipped 30 bytes: unexpected EOF":       {"b.jsonl": logsAt(2) + logsAt(3)[:30]},
		"b.1: line 2: skipped 30 bytes: unexpected EOF":           {"b.1": logsAt(2) + logsAt(3)[:30]},
		"b.jsonl: line 2: skipped an invalid record: not an OTLP": {"b.jsonl": logsAt(2) + `{"a":1}`},
		"b.jsonl: line 1: skipped an invalid record: not an OTLP": {"b.jsonl": `{"a":1}` + logsAt(2)},
	} {
		in, err := readDir(t, files)
		require.NoError(t, err)
		require.Len(t, merged(t, in.requests), 1)
		require.Len(t, in.Warnings, 1)
		require.Contains(t, in.Warnings[0], want)
	}
}

func TestReadErrors(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"b.jsonl: no valid record: line 1: unexpected EOF": {"a.jsonl": logsAt(1), "b.jsonl": logsAt(3)[:30]},
		"b.zst: no valid record: line 1: unknown format":   {"a.jsonl": logsAt(1), "b.zst": "overwritten"},
		"no spans, log records or metric points":           {"empty.json": ""},
		"cannot be combined with OTLP files":               {"a.jsonl": logsAt(1), "b": "TRIFLOWB"},
		"cannot be combined with another":                  {"a": "TRIFLOWB", "b": "TRIFLOWB"},
	} {
		_, err := readDir(t, files)
		require.ErrorContains(t, err, want)
	}
}

func TestReadDropsSpansThatSeveralExportsContain(t *testing.T) {
	const export = `{"data":[{"processes":{},"spans":[{"traceID":"1","spanID":"1","operationName":"GET","startTime":1767225600000000,"duration":1}]}]}`

	in, err := readDir(t, map[string]string{"cart.json": export, "web.json": export})
	require.NoError(t, err)
	require.Len(t, merged(t, in.requests), 1)
	require.Empty(t, in.Warnings)
}

func TestReadFailsIfEveryItemIsInvalid(t *testing.T) {
	const invalid = `{"resourceSpans":[{"scopeSpans":[{"spans":[{"traceId":"no","spanId":"0000000000000001"}]}]}]}`

	_, err := readDir(t, map[string]string{"a.json": invalid})
	require.ErrorContains(t, err, "no spans, log records or metric points in")
	require.ErrorContains(t, err, `trace_id: "no", want 32 hex digits`)

	in, err := readDir(t, map[string]string{"a.json": invalid, "b.json": logsAt(1)})
	require.NoError(t, err)
	require.Len(t, in.Warnings, 1)
}

func TestContentsCoverAllItemsOfARequest(t *testing.T) {
	for lastSecond, want := range map[int]string{20: "from 2026-01-01, 00:00:00 to 00:00:25 UTC", 240: "from 2026-01-01, 00:00 to 00:04 UTC"} {
		const start = 1767225600

		in, err := readDir(t, map[string]string{"a.json": fmt.Sprintf(
			`{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":"%d000000000"},{},{"timeUnixNano":"%d000000000"}]}]}]}`, start+lastSecond, start)})
		require.NoError(t, err)
		require.Contains(t, in.Contents(), want)
	}
}
