package admission_test

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
)

// simulation models a server in virtual time that processes admitted requests sequentially at a
// fixed byte rate.
type simulation struct {
	ctrl   *admission.Controller
	random *rand.Rand
	rate   float64
	now    time.Duration
	idleAt time.Duration // when the queue becomes empty
	todo   events
	loads  map[string]*load
}

// load holds the results of one tenant.
type load struct {
	offered, admitted, rejected int
	bytes                       int64 // admitted
	longest                     time.Duration
}

type event struct {
	at time.Duration
	do func()
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, k int) bool { return e[i].at < e[k].at }
func (e events) Swap(i, k int)      { e[i], e[k] = e[k], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

const mebi = 1 << 20

// simulate creates a server with 1 MiB of memory, a 0.8 MiB pool and a throughput of 10 MiB/s.
func simulate(t *testing.T, seed uint64, limits admission.Limits) *simulation {
	random := rand.New(rand.NewPCG(seed, 0))
	return &simulation{
		ctrl: newController(t, admission.Settings{
			Bytes: mebi, Reserve: 0.2, Threshold: 0.8, Tenants: 100, Burst: time.Second, Limits: limits, Random: random.Float64,
		}),
		random: random, rate: 10 * mebi, loads: map[string]*load{},
	}
}

func (s *simulation) at(when time.Duration, do func()) { heap.Push(&s.todo, event{when, do}) }

func (s *simulation) run() {
	for len(s.todo) > 0 {
		next := heap.Pop(&s.todo).(event)
		s.now = next.at
		next.do()
	}
}

func (s *simulation) load(tenant string) *load {
	if s.loads[tenant] == nil {
		s.loads[tenant] = &load{}
	}
	return s.loads[tenant]
}

// send submits one request, reserving its memory in two steps.
func (s *simulation) send(tenant string, size int64) admission.Verdict {
	now, l := start.Add(s.now), s.load(tenant)
	l.offered++
	r, verdict := s.ctrl.Begin(now, tenant, otlp.SignalTraces)

	for _, n := range []int64{size / 2, size - size/2} {
		if !verdict.Rejected() {
			verdict = r.Reserve(now, n)
		}
	}
	if !verdict.Rejected() {
		verdict = r.Charge(now, 1, int(size))
	}
	if verdict.Rejected() {
		r.End(now)
		l.rejected++
		return verdict
	}
	l.admitted++
	l.bytes += size
	s.idleAt = max(s.idleAt, s.now) + time.Duration(float64(size)/s.rate*1e9)
	l.longest = max(l.longest, s.idleAt-s.now)
	s.at(s.idleAt, func() {
		r.Accept(1, int(size))
		r.End(start.Add(s.now))
	})
	return verdict
}

// offer generates open-loop Poisson traffic at rate bytes per second.
func (s *simulation) offer(tenant string, from, to time.Duration, size, rate int64) {
	var next func()
	next = func() {
		if s.now >= to {
			return
		}
		s.send(tenant, size/2+s.random.Int64N(size/2))
		s.at(s.now+time.Duration(s.random.ExpFloat64()*0.75*float64(size)/float64(rate)*1e9), next)
	}
	s.at(from, next)
}

func TestQuietTenantsAreIsolated(t *testing.T) {
	for seed := range uint64(4) {
		s := simulate(t, seed, admission.Limits{})
		s.offer("noisy", 0, time.Second, 8<<10, 1000*mebi)
		// Each holds about 0.09 s of traffic, so its bursts stay below its 160 KiB share.
		s.offer("quiet0", 300*time.Millisecond, time.Second, 16<<10, mebi/2)
		s.offer("quiet1", 500*time.Millisecond, time.Second, 4<<10, mebi/2)
		s.offer("quiet2", 700*time.Millisecond, time.Second, 32<<10, mebi/4)
		s.run()

		sum := int64(0)
		for name, l := range s.loads {
			sum += l.bytes
			if name == "noisy" {
				require.Greater(t, l.rejected, 90*l.admitted)
				continue
			}
			require.Zero(t, l.rejected, "%s, seed %d, of %d", name, seed, l.offered)
			require.NotZero(t, l.offered)
		}
		require.Greater(t, sum, int64(9*mebi), "the server was idle")
		require.Zero(t, s.ctrl.InFlightBytes())
	}
}

func TestThroughputFollowsWeights(t *testing.T) {
	s := simulate(t, 1, admission.Limits{Tenants: map[string]admission.Limit{"heavy": {Weight: 2}}})
	s.offer("noisy", 0, 4*time.Second, 8<<10, 200*mebi)

	before := int64(0)
	s.at(time.Second, func() { before = s.load("noisy").bytes })
	s.offer("heavy", time.Second, 4*time.Second, 8<<10, 20*mebi)
	s.offer("light", time.Second, 4*time.Second, 8<<10, 20*mebi)
	s.run()
	noisy, heavy, light := s.load("noisy").bytes-before, s.load("heavy").bytes, s.load("light").bytes
	t.Logf("noisy %d KiB, heavy %d KiB, light %d KiB", noisy>>10, heavy>>10, light>>10)
	// Exact shares would be 7.5 and 15 MiB, but memory above the threshold favors the noisy tenant.
	require.Greater(t, light, int64(5*mebi))
	require.Greater(t, heavy, int64(11*mebi))
	require.Less(t, noisy, int64(14*mebi))
}

func TestUnusedSharesAreRedistributed(t *testing.T) {
	s := simulate(t, 1, admission.Limits{})
	s.offer("noisy", 0, 3*time.Second, 8<<10, 200*mebi)

	for i := range 8 {
		s.offer(fmt.Sprint("small", i), 500*time.Millisecond, 3*time.Second, 2<<10, mebi/20)
	}
	// The medium tenant needs three times an equal share, which the small tenants leave unused.
	s.offer("medium", 500*time.Millisecond, 3*time.Second, 4<<10, 3*mebi)
	s.run()
	medium := s.load("medium")
	require.Less(t, medium.rejected, medium.offered/20, "of %d", medium.offered)
}

// client sends requests sequentially and honors retry delays.
func (s *simulation) client(tenant string, from time.Duration, requests int, size int64, tries *[]int, done *time.Duration) {
	try := 0
	var next func()
	next = func() {
		verdict := s.send(tenant, size)
		try++
		if verdict.Rejected() {
			s.at(s.now+verdict.Wait, next)
			return
		}

		*tries = append(*tries, try)
		try, requests = 0, requests-1
		*done = max(*done, s.now)
		if requests > 0 {
			s.at(s.now+time.Millisecond, next)
		}
	}
	s.at(from, next)
}

func TestRetriesSucceedAfterOverload(t *testing.T) {
	for seed := range uint64(5) {
		s := simulate(t, seed, admission.Limits{})
		var tries []int
		var done time.Duration
		for i := range 200 { // a 78 MiB burst, competing with 100 MiB/s for 5 s
			s.client(fmt.Sprint("t", i%3), time.Duration(i)*time.Millisecond, 50, 8<<10, &tries, &done)
		}
		s.offer("t0", 0, 5*time.Second, 8<<10, 100*mebi)
		s.run()
		require.Len(t, tries, 200*50, "all requests were admitted")

		sum := 0
		for _, n := range tries {
			sum += n
		}
		t.Logf("seed %d: done after %s, %.2f attempts per request", seed, done, float64(sum)/float64(len(tries)))
		require.Less(t, done, 30*time.Second, "processing alone takes at least 8 s")
		require.Less(t, sum, 4*len(tries), "too many retries")
	}
}

func TestRetryingClientAchievesRateLimit(t *testing.T) {
	limits := admission.Limits{Default: admission.Limit{RequestsPerSecond: 20, ItemsPerSecond: 15, BytesPerSecond: 1e6}}
	s := simulate(t, 1, limits)
	var tries []int
	var done time.Duration
	s.client("acme", 0, 150, 1000, &tries, &done)
	s.run()
	require.Len(t, tries, 150)
	// (150 items − burst of 15) at 15 per second take 9 s. Jitter adds up to 50%.
	require.Greater(t, done, 8900*time.Millisecond)
	require.Less(t, done, 14*time.Second)
}
