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
	return Read([]string{dir})
}

func TestReadSortsRequestsAndSkipsOtherFiles(t *testing.T) {
	in, err := readDir(t, map[string]string{
		"a.jsonl": logsAt(1) + logsAt(3), "rotated/b": logsAt(2), "README.md": "# Case", "truth.json": `{"faults":[]}`,
	})
	require.NoError(t, err)
	require.Len(t, in.Requests, 3)

	for i, r := range in.Requests {
		require.EqualValues(t, i+1, r.FirstUnixNano())
	}
	require.Regexp(t, "skipped .*README.md.*skipped .*truth.json", strings.Join(in.Warnings, " "))
}

func TestReadErrors(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"b.jsonl: document 2: unexpected EOF":    {"a.jsonl": logsAt(1), "b.jsonl": logsAt(2) + logsAt(3)[:30]},
		"b.jsonl: document 2: not an OTLP":       {"b.jsonl": logsAt(2) + `{"a":1}`},
		"b.zst: unknown format":                  {"a.jsonl": logsAt(1), "b.zst": "overwritten"},
		"no spans, log records or metric points": {"empty.json": ""},
		"cannot be combined with OTLP files":     {"a.jsonl": logsAt(1), "b": "TRIFLOWB"},
		"cannot be combined with another":        {"a": "TRIFLOWB", "b": "TRIFLOWB"},
	} {
		_, err := readDir(t, files)
		require.ErrorContains(t, err, want)
	}
}
