package soak

import (
	"context"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/test/harness/program"
)

// killsEnv overrides the default of 6 kills.
const killsEnv = "TRIFLOW_TEST_KILLS"

func TestIntegrationKillLosesNoAcknowledgedItem(t *testing.T) {
	newCrashTest(t, t.TempDir(), stablePower{}).run(killCountFromEnv(t))
}

func killCountFromEnv(t *testing.T) int {
	text := os.Getenv(killsEnv)
	if text == "" {
		return 6
	}

	kills, err := strconv.Atoi(text)
	require.NoError(t, err, killsEnv)
	return kills
}

// power optionally simulates a power failure before each kill.
type power interface {
	cut(l *load)
	restore()
}

// stablePower never fails.
type stablePower struct{}

func (stablePower) cut(*load) {}
func (stablePower) restore()  {}

// crashTest repeatedly kills ingestion processes that use the same WAL.
type crashTest struct {
	t         *testing.T
	dir       string
	receivers *receivers
	random    *rand.Rand
	power     power

	slowestStart time.Duration
	peakRSS      int64 // bytes
	rejected     int64 // items
}

func newCrashTest(t *testing.T, dir string, power power) *crashTest {
	r, err := newReceivers(t.Context())
	require.NoError(t, err)
	t.Cleanup(r.close)
	return &crashTest{t: t, dir: dir, receivers: r, random: rand.New(rand.NewPCG(1, 1)), power: power}
}

// run performs the kills and checks that a final process delivers every acknowledged item.
func (c *crashTest) run(kills int) {
	rates := []rate{unlimited, 100_000, 10_000, stopped}
	for n := range kills {
		c.receivers.setRate(rates[c.random.IntN(len(rates))])
		if n%4 == 3 {
			c.killDuringStartup()
		} else {
			c.killUnderLoad()
		}
		c.power.restore()
	}

	p := c.start()
	ctx, cancel := context.WithTimeout(c.t.Context(), drainTimeout)
	defer cancel()
	require.NoError(c.t, c.receivers.drain(ctx))

	for _, tracker := range c.receivers.trackers {
		c.t.Log(tracker)
	}
	c.t.Logf("%d kills, %d during startup; slowest start %v; peak RSS %d MiB; %d items rejected",
		kills, kills/4, c.slowestStart.Round(time.Millisecond), c.peakRSS/mib, c.rejected)
	require.NoError(c.t, p.Stop())
}

func (c *crashTest) launch() *program.Ingestion {
	p, err := program.StartIngestion(binaryPath, program.IngestionOptions{Dir: c.dir, Peers: c.receivers.peers, Args: sizes.args()})
	require.NoError(c.t, err)
	c.t.Cleanup(func() { require.NoError(c.t, p.Kill()) })
	return p
}

// start launches a process and requires it to be ready within readyTimeout.
func (c *crashTest) start() *program.Ingestion {
	begin := time.Now()
	p := c.launch()
	ctx, cancel := context.WithTimeout(c.t.Context(), readyTimeout)
	defer cancel()
	require.NoError(c.t, p.WaitReady(ctx))
	c.slowestStart = max(c.slowestStart, time.Since(begin))
	c.checkMemory(p)
	return p
}

// checkMemory checks the peak RSS against the limit and records it.
func (c *crashTest) checkMemory(p *program.Ingestion) {
	peak, err := p.PeakRSS()
	require.NoError(c.t, err)
	require.LessOrEqual(c.t, peak, sizes.memory())
	c.peakRSS = max(c.peakRSS, peak)
}

// killDuringStartup kills a process before or just after it becomes ready.
func (c *crashTest) killDuringStartup() {
	p := c.launch()
	require.NoError(c.t, program.Sleep(c.t.Context(), c.randomDelay(100*time.Millisecond)))
	c.power.cut(newLoad(p, c.receivers))
	require.NoError(c.t, p.Kill())
}

func (c *crashTest) randomDelay(within time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(within)))
}

// killUnderLoad kills a process during load over all protocols, sometimes after restarting the
// receivers.
func (c *crashTest) killUnderLoad() {
	p := c.start()
	l := newLoad(p, c.receivers)
	group, ctx := errgroup.WithContext(c.t.Context())
	stopCtx, stop := context.WithCancel(ctx)
	defer stop()

	for i, w := range append(allProtocols(), allProtocols()...) {
		items := 50
		if i%5 == 4 {
			items = 2000
		}

		e, err := newExport(signal(i)%numSignals, items, 300)
		require.NoError(c.t, err)
		s, err := l.sender(w, e)
		require.NoError(c.t, err)
		group.Go(func() error {
			if err := s.runWithoutRetry(ctx, stopCtx, 0); stopCtx.Err() == nil {
				return err
			}
			return nil // errors are expected during the kill
		})
	}
	require.NoError(c.t, program.Sleep(ctx, c.randomDelay(500*time.Millisecond)))
	if c.random.IntN(3) == 0 {
		require.NoError(c.t, c.receivers.restart(ctx))
	}
	require.NoError(c.t, program.Sleep(ctx, c.randomDelay(500*time.Millisecond)))
	c.checkMemory(p)
	stop()
	c.power.cut(l)
	require.NoError(c.t, p.Kill())
	require.NoError(c.t, group.Wait())
	c.rejected += l.rejected.Load()
}
