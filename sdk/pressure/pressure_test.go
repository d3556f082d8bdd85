package pressure

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEvaluate(t *testing.T) {
	for _, tc := range []struct {
		name   string
		before uint64
		now    Reading
		want   Action
	}{
		{"empty queue", 0, Reading{}, Recover},
		{"low threshold", 0, Reading{Utilization: Low}, Recover},
		{"between thresholds", 0, Reading{Utilization: 0.7}, Hold},
		{"high threshold", 0, Reading{Utilization: High}, Reduce},
		{"new drop with an empty queue", 0, Reading{Dropped: 1}, Reduce},
		{"only earlier drops", 5, Reading{Dropped: 5}, Recover},
	} {
		t.Run(tc.name, func(t *testing.T) { require.Equal(t, tc.want, evaluate(tc.before, tc.now)) })
	}
}

func TestStepsAtMostOncePerInterval(t *testing.T) {
	at := time.Unix(0, 0)
	dropped := uint64(3)
	m := NewMonitor(func() Reading { return Reading{Dropped: dropped} }, time.Second, func() time.Time { return at })
	var got []Action
	step := func(after time.Duration) {
		at = at.Add(after)
		m.Step(func(v Action) { got = append(got, v) })
	}
	step(0)
	step(999 * time.Millisecond)
	require.Empty(t, got)
	step(time.Millisecond)

	dropped = 4
	step(time.Second)
	step(time.Millisecond)
	step(time.Hour)
	require.Equal(t, []Action{Recover, Reduce, Recover}, got, "only new drops count, and missed intervals collapse into one step")
}

func TestConcurrentStepsDoNotOverlap(t *testing.T) {
	var at atomic.Int64
	m := NewMonitor(func() Reading { return Reading{} }, time.Second, func() time.Time { return time.Unix(at.Load(), 0) })
	steps := 0 // unsynchronized, so the race detector catches overlap
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 1000 {
				at.Add(1)
				m.Step(func(Action) { steps++ })
			}
		})
	}
	all.Wait()
	require.Positive(t, steps)
	require.LessOrEqual(t, steps, 8000)
}
