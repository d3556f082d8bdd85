//go:build linux

package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/test/harness/program"
)

// Environment variables that override the number of seeds (50), the first seed (0) and the binary.
const (
	seedCountEnv = "TRIFLOW_TEST_SEEDS"
	firstSeedEnv = "TRIFLOW_TEST_SEED"
	binaryEnv    = "TRIFLOW_TEST_BINARY"
)

// parallelClusters can exceed the CPU count, because clusters mostly wait for faults to end.
const parallelClusters = 3

// binary returns the path of the triflow executable, building it unless binaryEnv is set.
func binary(t *testing.T) string {
	t.Helper()
	if path := os.Getenv(binaryEnv); path != "" {
		return path
	}

	path := filepath.Join(t.TempDir(), "triflow")
	require.NoError(t, program.Build(t.Context(), "../..", path))
	return path
}

// detectCapabilities checks each prerequisite in a subtest, so that a missing one is reported while
// the remaining fault types still run.
func detectCapabilities(t *testing.T) capabilities {
	var caps capabilities
	t.Run("disk fault prerequisites", func(t *testing.T) {
		requireRoot(t)

		caps.disks = true
	})
	t.Run("network fault prerequisites", func(t *testing.T) {
		requireRoot(t)
		testenv.Program(t, "ip")
		testenv.Program(t, "nft")

		caps.links = true
	})
	return caps
}

func requireRoot(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 {
		testenv.Missing(t, "fault injection requires root")
	}
}

func envUint(t *testing.T, name string, fallback uint64) uint64 {
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}

	n, err := strconv.ParseUint(text, 10, 64)
	require.NoError(t, err, name)
	return n
}

// summary aggregates the results of all clusters.
type summary struct {
	t      *testing.T
	binary string
	caps   capabilities

	mu    sync.Mutex // guards the fields below
	fired map[faultKind]int
	total result
}

func (s *summary) add(seed uint64, r result, elapsed time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("seed %d in %v: %v; %v", seed, elapsed.Round(time.Millisecond), r.fired, r)

	for _, f := range r.fired {
		s.fired[f.kind]++
	}

	s.total.completed += r.completed
	s.total.indeterminate += r.indeterminate
	s.total.traces += r.traces
	s.total.recovery = max(s.total.recovery, r.recovery)
}

func TestIntegrationLinearizableUnderFaults(t *testing.T) {
	s := &summary{t: t, caps: detectCapabilities(t), binary: binary(t), fired: map[faultKind]int{}}
	seeds := make(chan uint64, envUint(t, seedCountEnv, 50))
	for i := range uint64(cap(seeds)) {
		seeds <- envUint(t, firstSeedEnv, 0) + i
	}
	close(seeds)
	var clusters errgroup.Group
	for i := range parallelClusters {
		clusters.Go(func() error { return s.runSeeds(i+1, seeds) })
	}
	require.NoError(t, clusters.Wait())
	t.Logf("total: %v; effective faults: %v", s.total, s.fired)

	for k := range numKinds {
		require.True(t, s.fired[k] > 0 || !s.caps.supports(k) || cap(seeds) < voterFaults, "fault %v never took effect", k)
	}
}

// runSeeds runs seeds on one cluster until none remain or one fails.
func (s *summary) runSeeds(number int, seeds <-chan uint64) error {
	return withCluster(s.binary, number, 3, s.caps, func(c *cluster, home string) error {
		for seed := range seeds {
			began := time.Now()
			r, err := c.runSeed(s.t.Context(), seed, home)
			if err != nil {
				return fmt.Errorf("seed %d, %+v: %w", seed, newSchedule(seed), err)
			}
			s.add(seed, r, time.Since(began))
		}
		return nil
	})
}

// withCluster calls f with a new cluster. The cluster's directory is preserved on failure.
func withCluster(triflow string, number, size int, caps capabilities, f func(c *cluster, home string) error) (err error) {
	home, err := os.MkdirTemp("", "triflow-consensus-")
	if err != nil {
		return err
	}

	c, err := newCluster(home, triflow, number, size, caps)
	if err != nil {
		return err
	}
	if err := errors.Join(f(c, home), c.close()); err != nil {
		return fmt.Errorf("%w; the history and the logs are in %s", err, home)
	}
	return os.RemoveAll(home)
}

func TestIntegrationLinearizableDuringMembershipChanges(t *testing.T) {
	require.NoError(t, withCluster(binary(t), parallelClusters+1, 1, capabilities{}, func(c *cluster, home string) error {
		r, err := c.resize(t.Context(), 0, home)
		t.Log(r)
		return err
	}))
}
