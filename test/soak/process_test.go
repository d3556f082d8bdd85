package soak

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/triflow/triflow/test/harness/program"
)

const mib = 1 << 20

// sizes are limits small enough to be reached within seconds.
var sizes = settings{
	"--ingestion-max-bytes": 4 * mib, "--ingestion-in-flight-bytes": 32 * mib, "--ingestion-wal-bytes": 36 * mib,
}

// settings maps flags to sizes in bytes.
type settings map[string]int64

func (s settings) args() []string {
	args := []string{"--memory-limit", strconv.FormatInt(s.memory(), 10)}
	for name, size := range s {
		args = append(args, name, strconv.FormatInt(size, 10))
	}
	return args
}

// memory returns the process limit: requests in flight, each signal's WAL tail cache and
// buffers, and a fixed overhead. Unacknowledged batches are not retained for remote consumers.
func (s settings) memory() int64 {
	const buffers, tail, process = 16 * mib, 32 * mib, 96 * mib
	return s["--ingestion-in-flight-bytes"] + int64(numSignals)*(buffers+tail) + process
}

const readyTimeout = 30 * time.Second

// binaryPath is set by TestMain.
var binaryPath string

func TestMain(m *testing.M) { os.Exit(program.RunTests(m, "../..", &binaryPath)) }
