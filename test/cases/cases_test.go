package cases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/test/harness/program"
)

// binaryPath is set by TestMain.
var binaryPath string

func TestMain(m *testing.M) {
	code := program.RunTests(m, "../..", &binaryPath)
	clickhousetest.Stop()
	os.Exit(code)
}

func TestBuiltinCases(t *testing.T) { runDir(t, "testdata") }

// The cases in testdata/cluster run several assembly replicas, which requires ClickHouse.
// TRIFLOW_CASES can name a directory of further cases of any type.
func TestIntegrationCases(t *testing.T) {
	runDir(t, "testdata/cluster")
	if dir := os.Getenv("TRIFLOW_CASES"); dir != "" {
		runDir(t, dir)
	}
}

// runDir runs every case in dir. Valid OTLP/JSON trace requests are also sent as protobuf over HTTP
// and gRPC.
func runDir(t *testing.T, dir string) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	require.NoError(t, err)
	require.NotEmpty(t, paths, "cases in %s", dir)

	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".json"), func(t *testing.T) {
			t.Parallel()

			c, err := load(path, 0)
			require.NoError(t, err)
			if c.Signal == "sampling" {
				runClusterCase(t, path)
				return
			}
			if !c.isOTLP() {
				t.Skipf("this harness does not run cases of type %q", c.Signal)
			}

			modes := []transport{asWritten}
			isSpecValid := c.SpecValid != nil && *c.SpecValid
			if isSpecValid && c.Signal == "traces" && c.Transport == "http/json" {
				modes = append(modes, httpProtobuf, overGRPC)
			}

			for _, mode := range modes {
				t.Run(string(mode), func(t *testing.T) { runCase(t, path, mode) })
			}
		})
	}
}

func runCase(t *testing.T, path string, mode transport) {
	t.Parallel()
	p, err := start(t.Context(), binaryPath, t.TempDir())
	require.NoError(t, err)
	c, err := load(path, shiftTo(time.Now()))
	require.NoError(t, err)

	r := &run{scenario: c, server: p, transport: mode}
	v, err := r.execute(t.Context())
	require.NoError(t, err)
	if len(v.Failures) == 0 {
		require.NoError(t, p.close())
	} else {
		require.NoError(t, p.Kill())
	}
	report(t, v)
}

func runClusterCase(t *testing.T, path string) {
	d, err := loadClusterCase(path)
	require.NoError(t, err)
	d.binary, d.dir, d.clickhouse = binaryPath, t.TempDir(), clickhousetest.New(t).URL
	v, err := d.execute(t.Context())
	report(t, v)

	for i, n := range d.nodes {
		if err != nil || t.Failed() {
			t.Logf("output of node %d:\n%s", i+1, n.output())
		}
		require.NoError(t, n.close())
	}
	require.NoError(t, err)
}

func report(t *testing.T, v verdict) {
	t.Helper()
	t.Logf("outcome: %s", v.Outcome)

	for _, failure := range v.Failures {
		t.Error(failure)
	}
}
