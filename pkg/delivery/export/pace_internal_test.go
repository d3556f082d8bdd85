package export

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// answers gives n of them to a pace, and how often it was called slow.
func answers(p *pace, n int, took func() time.Duration) (slow int) {
	for range n {
		if p.note(took()) {
			slow++
		}
	}
	return slow
}

func TestOnlyAnEndpointThatLeavesItsPaceIsSlow(t *testing.T) {
	luck := rand.New(rand.NewPCG(1, 2))
	spread := func(of time.Duration) func() time.Duration { // as latencies are: many short ones and a long tail
		return func() time.Duration { return time.Duration(float64(of) * (0.5 + luck.ExpFloat64()/2)) }
	}
	cold := func() time.Duration { // each third answer is on a fresh connection
		if luck.IntN(3) == 0 {
			return 400 * time.Millisecond
		}
		return 5 * time.Millisecond
	}
	for name, c := range map[string]struct {
		before, after func() time.Duration
		slow          bool
	}{
		"as before":               {spread(40 * time.Millisecond), spread(40 * time.Millisecond), false},
		"twice as slow":           {spread(40 * time.Millisecond), spread(80 * time.Millisecond), false},
		"ten times as slow":       {spread(40 * time.Millisecond), spread(400 * time.Millisecond), true},
		"ten times of next to 0":  {spread(time.Millisecond), spread(10 * time.Millisecond), false},
		"a quiet link, as before": {cold, cold, false},
		"a quiet link that hangs": {cold, spread(5 * time.Second), true},
	} {
		t.Run(name, func(t *testing.T) {
			var p pace
			require.Zero(t, answers(&p, 1000, c.before), "while it learns")
			slow := answers(&p, 160, c.after)
			require.Equal(t, c.slow, slow > 0, "%d times", slow)
		})
	}
}

func TestWhatLastsBecomesTheBaseline(t *testing.T) {
	var p pace
	steady := func(took time.Duration) func() time.Duration { return func() time.Duration { return took } }
	require.Zero(t, answers(&p, paceGroup*paceMemory, steady(10*time.Millisecond)))
	require.Positive(t, answers(&p, paceGroup*paceMemory, steady(time.Second)))
	require.Zero(t, answers(&p, paceGroup*paceMemory, steady(time.Second)))
	require.Equal(t, time.Second, p.usual)
}

func TestFewAnswersProveNothing(t *testing.T) {
	var p pace
	require.Zero(t, answers(&p, paceGroup*paceLeast-1, func() time.Duration { return time.Millisecond }))
	require.Zero(t, answers(&p, paceGroup-1, func() time.Duration { return time.Hour }))
}
