package sampling

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// crashDirEnv makes the test binary run a voter in the given directory instead of the tests.
const crashDirEnv = "SAMPLING_TEST_CRASH_DIR"

// voteUntilKilled decides traces in sequence and prints the number of each acknowledged one.
func voteUntilKilled(dir string) error {
	cfg := defaults()
	cfg.OpAMP = ""
	s, err := New(cfg, testDeps(dir))
	if err != nil {
		return err
	}
	go func() { _ = s.Run(context.Background()) }()

	v := s.api
	for n := 0; ; {
		if _, err := v.Decide(context.Background(), facts(n, 1)); err == nil {
			fmt.Println(n)
			n++
		}
	}
}

func TestDecisionsSurviveSIGKILL(t *testing.T) {
	dir := t.TempDir()
	program, err := os.Executable()
	require.NoError(t, err)
	child := exec.CommandContext(t.Context(), program)
	child.Env = append(os.Environ(), crashDirEnv+"="+dir)
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())

	last := -1
	for lines := bufio.NewScanner(out); lines.Scan(); {
		last, err = strconv.Atoi(lines.Text())
		require.NoError(t, err)
		if last == 100 {
			require.NoError(t, child.Process.Kill())
		}
	}
	require.Error(t, child.Wait())
	require.GreaterOrEqual(t, last, 100)

	v := startSingle(t, dir, nil)
	in := &samplingv1.BatchGetDecisionsRequest{}

	for n := range last + 1 {
		in.TraceIds = append(in.TraceIds, traceID(n))
	}

	got, err := v.client.BatchGetDecisions(t.Context(), in)
	require.NoError(t, err)
	require.Empty(t, got.GetUnknownTraceIds())
	require.Len(t, got.GetDecisions(), last+1)
}
