package program

import (
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func shell(t *testing.T, script string) *Program {
	t.Helper()

	p, err := Start("/bin/sh", []string{"WORD=hello"}, "-c", script)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Kill()) })
	return p
}

func TestMatchWhileRunning(t *testing.T) {
	p := shell(t, `echo "at $WORD:7" >&2; exec sleep 60`)
	found, err := p.Match(t.Context(), regexp.MustCompile(`at (\w+):(\d)`))
	require.NoError(t, err)
	require.Equal(t, []string{"hello", "7"}, found)
	require.NoError(t, syscall.Kill(p.PID(), 0), "process must still be running")
	require.NoError(t, p.Kill())
	<-p.Exited()
}

func TestMatchFailsAfterExit(t *testing.T) {
	p := shell(t, `echo no; exit 3`)
	_, err := p.Match(t.Context(), regexp.MustCompile(`yes`))
	require.ErrorContains(t, err, "exit status 3")
	require.ErrorContains(t, p.Stop(), "no\n")
}

func TestStopSendsInterrupt(t *testing.T) {
	p := shell(t, `trap 'exit 0' INT; echo ready; while :; do sleep 0.01; done`)
	_, err := p.Match(t.Context(), regexp.MustCompile(`ready`))
	require.NoError(t, err)
	require.NoError(t, p.Stop())
}

func TestResourceUsage(t *testing.T) {
	p := shell(t, `echo ready; while :; do sleep 0.01; done`) // no exec, which would reset the memory statistics
	_, err := p.Match(t.Context(), regexp.MustCompile(`ready`))
	require.NoError(t, err)
	_, err = p.CPU()
	require.NoError(t, err)
	peak, err := p.PeakRSS()
	require.NoError(t, err)
	now, err := p.RSS()
	require.NoError(t, err)
	require.Positive(t, now)
	require.Positive(t, peak) // may be below the current RSS: both are approximate, see proc(5)
}

func TestParseCPUTime(t *testing.T) {
	cpu, err := parseCPUTime([]byte("7 (a (b) c) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20"))
	require.NoError(t, err)
	require.Equal(t, 2*time.Second, cpu)

	_, err = parseCPUTime([]byte("7 (a) S 1"))
	require.Error(t, err)
}

func TestParseMemory(t *testing.T) {
	size, err := parseMemory("Name:\tx\nVmHWM:\t     12 kB\nVmRSS:\t 8 kB\n", "VmRSS")
	require.NoError(t, err)
	require.Equal(t, int64(8<<10), size)

	_, err = parseMemory("Name:\tx\n", "VmHWM")
	require.Error(t, err)
}
