package ingestion

import (
	"log/slog"
	"math/rand/v2"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/triflow/triflow/internal/loopback"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admit"
)

// startRedis runs a server until the test ends or it is stopped.
func startRedis(t *testing.T) (rdb *redis.Client, stop func()) {
	t.Helper()
	path, err := exec.LookPath("redis-server")
	if err != nil {
		t.Skip("NOT TESTED: redis-server is not installed (apt-get install redis-server)")
	}
	ports, err := loopback.Ports(1)
	require.NoError(t, err)
	server := exec.Command(path, "--port", ports[0], "--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--dir", t.TempDir())
	require.NoError(t, server.Start())
	rdb = redis.NewClient(&redis.Options{Addr: net.JoinHostPort("127.0.0.1", ports[0]), MaxRetries: -1, DialerRetries: 1})
	stop = func() {
		if server.ProcessState == nil {
			require.NoError(t, server.Process.Kill())
			_ = server.Wait() // it was killed
		}
	}
	t.Cleanup(func() {
		require.NoError(t, rdb.Close())
		stop()
	})
	require.Eventually(t, func() bool { return rdb.Ping(t.Context()).Err() == nil }, 20*time.Second, 5*time.Millisecond)
	return rdb, stop
}

// convoy is gates that limit tenants together, with a clock that moves as requests come.
type convoy struct {
	t       *testing.T
	sharers []*sharer
	now     time.Time
	steps   int
}

// tenantRate is how many items a tenant may send per second.
const tenantRate = 10_000

func newConvoy(t *testing.T, rdb *redis.Client, gates int) *convoy {
	c := &convoy{t: t, now: time.Unix(1_800_000_000, 0)}
	deps := Deps{Log: slog.New(slog.DiscardHandler), Rand: rand.Float64, Redis: rdb, Now: func() time.Time { return c.now }}
	for range gates {
		gate, err := admit.New(admit.Settings{
			Bytes: 1 << 20, Reserve: 0.1, Threshold: 0.8, Tenants: 10, Burst: burst, Random: rand.Float64,
			Limits: admit.Limits{Default: admit.Limit{ItemsPerSecond: tenantRate}},
		})
		require.NoError(t, err)
		c.sharers = append(c.sharers, newSharer(deps, gate))
	}
	return c
}

// send offers each gate as many items per second for a while, in requests of 50, and gives how many per second it let in.
func (c *convoy) send(seconds int, offered ...int) []float64 {
	c.t.Helper()
	const step, request = 10 * time.Millisecond, 50
	admitted := make([]float64, len(offered))
	owed := make([]float64, len(offered))
	for range int(time.Duration(seconds) * time.Second / step) {
		c.steps++
		c.now = c.now.Add(step)
		for i, s := range c.sharers {
			if c.steps%int(admit.Turn/step) == 7*i { // each has its turn at another time
				_ = s.turn(c.t.Context()) // without Redis it fails
			}
			for owed[i] += float64(offered[i]) * step.Seconds(); owed[i] >= request; owed[i] -= request {
				r, v := s.gate.Begin(c.now, "acme", otlp.SignalTraces)
				require.False(c.t, v.Refused())
				if !r.Charge(c.now, request, 0).Refused() {
					admitted[i] += request
				}
				r.End(c.now)
			}
		}
	}
	for i := range admitted {
		admitted[i] /= float64(seconds)
	}
	return admitted
}

func sumOf(all []float64) (sum float64) {
	for _, v := range all {
		sum += v
	}
	return sum
}

func TestIngestionsTogetherAdmitTheRateOfATenant(t *testing.T) {
	rdb, _ := startRedis(t)
	c := newConvoy(t, rdb, 2)
	c.send(1, 0, 0)
	const much, seconds = 3 * tenantRate, 10
	most := tenantRate * burst.Seconds()
	total := 0.0
	for i, load := range []struct {
		offered, want [2]int
		comes         bool // to an ingestion where the tenant was silent
	}{
		{[2]int{much, 0}, [2]int{tenantRate, 0}, false},
		{[2]int{0, much}, [2]int{0, tenantRate}, true},
		{[2]int{much, much}, [2]int{tenantRate / 2, tenantRate / 2}, true},
		{[2]int{tenantRate / 5, much}, [2]int{tenantRate / 5, tenantRate * 4 / 5}, false},
		{[2]int{much, tenantRate / 10}, [2]int{tenantRate * 9 / 10, tenantRate / 10}, false},
		{[2]int{tenantRate / 2, tenantRate / 4}, [2]int{tenantRate / 2, tenantRate / 4}, false},
	} {
		moving := sumOf(c.send(seconds, load.offered[0], load.offered[1]))
		steady := c.send(seconds, load.offered[0], load.offered[1])
		t.Logf("%d: offered %v, admitted %.0f while it moved, %.0f then", i, load.offered, moving, steady)
		total += seconds * (moving + sumOf(steady))
		require.GreaterOrEqual(t, moving, 0.7*float64(load.want[0]+load.want[1]))
		for gate, want := range load.want {
			require.InDelta(t, want, steady[gate], 0.02*tenantRate)
		}
		most += 2 * seconds * tenantRate
		if load.comes {
			most += tenantRate / 2 * (burst + 2*admit.Turn).Seconds() // an even part, until the other has given it back
		}
		require.LessOrEqual(t, total, most)
	}
}

func TestWhileRedisIsAwayEachIngestionHasItsLastShareOrAnEvenPart(t *testing.T) {
	rdb, stop := startRedis(t)
	c := newConvoy(t, rdb, 2)
	const much = 3 * tenantRate
	c.send(5, much, tenantRate/100)
	stop()
	c.send(2, much, much) // what was saved
	got := c.send(2, much, much)
	require.InDelta(t, tenantRate, got[0], 0.02*tenantRate, "its last share")
	require.InDelta(t, tenantRate/2, got[1], 0.02*tenantRate, "an even part, though it had less before")
}

func TestATenantThatComesToAnotherIngestionFindsAnEvenPartThere(t *testing.T) {
	rdb, _ := startRedis(t)
	c := newConvoy(t, rdb, 3)
	c.send(1, 0, 0, 0)
	for _, s := range c.sharers {
		r, v := s.gate.Begin(c.now, "new", otlp.SignalTraces)
		require.False(t, v.Refused())
		require.False(t, r.Charge(c.now, 2*tenantRate/3-1, 0).Refused(), "what two seconds bring it")
		require.True(t, r.Charge(c.now, 2, 0).Refused())
	}
}

func TestIngestionsThatRunLimitTenantsTogether(t *testing.T) {
	rdb, _ := startRedis(t)
	reader, meters := metered()
	share := func(d *Deps) { d.Redis = rdb }
	limit := func() float64 {
		v, _ := figure(t, reader, "tenant.limit", attribute.String("tenant", "acme"), attribute.String("of", "items"))
		return v
	}
	r := startWith(t, limited(t, "tenants: {acme: {items_per_second: 100}}"), t.TempDir(), newSink(), meters.Meter("test"), share)
	require.InDelta(t, 100, limit(), 0)
	startWith(t, small(), t.TempDir(), newSink(), noop.Meter{}, share)
	require.Eventually(t, func() bool { return limit() == 50 }, 10*time.Second, time.Millisecond)
	list, err := (&server{s: r.Service}).ListTenants(t.Context(), nil)
	require.NoError(t, err)
	require.True(t, list.GetTogether())
}
