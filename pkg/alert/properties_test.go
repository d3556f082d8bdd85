package alert

import (
	"bytes"
	"encoding/gob"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/detect"
)

// TestEvidenceEqualsThePlainRecursion compares the evidence with Page's recursion for independent requests.
func TestEvidenceEqualsThePlainRecursion(t *testing.T) {
	const normal = 0.002 // the floor, because the healthy requests never fail

	s := afterHealthyTime(checkout())
	subject := detect.Subject{
		Operation: detect.Operation{Class: detect.Entry, Service: "web", Name: "POST /checkout"},
		Harm:      detect.Harm{Kind: detect.Failed, Owner: "postgresql@db"},
	}

	var want [detect.Alternatives]float64

	for range 10 {
		s.now += 5 * time.Second
		w := s.window([]route{checkout().failingBy(0.08)})
		s.loop.Step(w)

		var failed, succeeded float64

		for _, sample := range w.Samples {
			if sample.Charge.Owner != "" && sample.Template != "" {
				failed += sample.Count
			} else if sample.Charge.Owner != "" {
				succeeded += sample.Count
			}
		}

		for i, faulty := range []float64{0.012, 0.072, 0.432} {
			ratio := failed*math.Log(faulty/normal) + succeeded*math.Log((1-faulty)/(1-normal))
			want[i] = min(max(0, want[i]+min(ratio, 3)), 12)
		}
	}

	require.NotNil(t, s.loop.bySubject[subject])
	assert.InDeltaSlice(t, want[:], s.loop.bySubject[subject].Evidence[:], 1e-9)
}

// randomPhases runs a sequence of random faults and recoveries, and calls between after each phase.
func randomPhases(s *simulation, seed uint64, between func()) {
	random := rand.New(rand.NewPCG(seed, 2))
	job := route{name: "outbox", perWindow: 1, seconds: 0.1, isJob: true}

	s.run(10*time.Minute, checkout(), job)

	for range 30 {
		phases := [][]route{
			{checkout(), job},
			{checkout(), job},
			{checkout()},
			{checkout().failingBy(random.Float64()), job},
			{checkout().slowerBy(1 + 30*random.Float64()), job.failingBy(1)},
		}

		s.run(time.Duration(1+random.IntN(60))*5*time.Second, phases[random.IntN(len(phases))]...)
		between()
	}
}

func TestAlertsOnlyMoveForward(t *testing.T) {
	for seed := range uint64(10) {
		s := newSimulation(seed)
		randomPhases(s, seed, func() {})
		require.NotEmpty(t, s.updates)

		firing, resolved := map[uint64]*Alert{}, map[uint64]bool{}

		for _, u := range s.updates {
			next := map[uint64]*Alert{}

			for _, a := range u.Alerts {
				require.False(t, resolved[a.ID], "a resolved alert has returned")
				require.True(t, a.Start < a.Last && a.Last <= u.Time && a.Start < a.Fired)
				require.LessOrEqual(t, len(a.Points), maxPoints)

				if before := firing[a.ID]; before == nil {
					require.Equal(t, u.Time, a.Fired)
					require.NotNil(t, u.Graph)
				} else {
					require.True(t, before.Subject == a.Subject && before.Blame == a.Blame && before.Start == a.Start)
					require.True(t, before.Last <= a.Last && before.Severity <= a.Severity && before.Total.Harmed <= a.Total.Harmed)
				}

				delete(firing, a.ID)

				if resolved[a.ID] = !a.IsFiring(); a.IsFiring() {
					next[a.ID] = a
				}
			}

			require.Empty(t, firing, "a firing alert has disappeared")
			firing = next
		}
	}
}

func TestSameWindowsGiveTheSameUpdates(t *testing.T) {
	first, second := newSimulation(3), newSimulation(3)
	randomPhases(first, 3, func() {})
	randomPhases(second, 3, func() {})

	assert.Equal(t, first.updates, second.updates)
}

func TestCheckpointKeepsTheAlerts(t *testing.T) {
	restart := func(s *simulation) {
		var b bytes.Buffer

		require.NoError(t, gob.NewEncoder(&b).Encode(s.loop))

		s.loop = &Loop{}
		require.NoError(t, gob.NewDecoder(&b).Decode(s.loop))
	}

	// describe omits what depends on the last minute of the profile, which a checkpoint lacks.
	describe := func(s *simulation) (all [][4]any) {
		for _, a := range s.alerts {
			if a.Kind != detect.Slow {
				all = append(all, [4]any{a.ID, a.Blame, a.Start, a.Resolved})
			}
		}

		return all
	}

	steady, restarted := newSimulation(4), newSimulation(4)
	randomPhases(steady, 4, func() {})
	randomPhases(restarted, 4, func() { restart(restarted) })

	assert.Equal(t, describe(steady), describe(restarted))
}
