package harm

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachOperationIsComparedWithItsOwnBaseline(t *testing.T) {
	healthy := Log{{Operation: "read", DurationMS: 10}, {Operation: "search", DurationMS: 10}, {Operation: "export", DurationMS: 2000}}

	current := slices.Concat(
		slices.Repeat(Log{{Operation: "read", DurationMS: 200}}, 20),
		slices.Repeat(Log{{Operation: "read", DurationMS: 20000, Error: "timeout"}}, 3),
		slices.Repeat(Log{{Operation: "search", DurationMS: 300}}, 3),
		slices.Repeat(Log{{Operation: "export", DurationMS: 3000}}, 3),
		slices.Repeat(Log{{Operation: "new", DurationMS: 3000}}, 3),
		slices.Repeat(Log{{Operation: "rare", Error: "status 500"}}, 2))

	want := Summary{Requests: 34, Failed: 5, Slow: 3, MedianMS: 200, P95MS: 20000, Harmed: []string{"search"}}
	require.Equal(t, want, current.Summarize(healthy))
}

func TestReadIgnoresOnlyAnUnfinishedLine(t *testing.T) {
	const line = `{"operation":"read","start_ms":1,"duration_ms":2}` + "\n"

	path := filepath.Join(t.TempDir(), "load.jsonl")
	require.NoError(t, os.WriteFile(path, []byte(line+line[:9]), 0o600))

	log, err := Read(path)
	require.NoError(t, err)
	require.Equal(t, Log{{Operation: "read", StartMS: 1, DurationMS: 2}}, log)

	require.NoError(t, os.WriteFile(path, []byte(line+"debug\n"), 0o600))

	_, err = Read(path)
	require.ErrorContains(t, err, "line 2 is not a result")
}
