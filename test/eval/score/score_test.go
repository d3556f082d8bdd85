package score

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// flags returns 200 values that are true at the given indexes.
func flags(indexes ...int) []bool {
	all := make([]bool, 200)
	for _, i := range indexes {
		all[i] = true
	}
	return all
}

func TestWindows(t *testing.T) {
	assert.Equal(t, []Window{{0, 1}, {3, 3}, {199, 199}}, Windows(flags(0, 1, 3, 199)))
}

func TestNAB(t *testing.T) {
	// The scaled sigmoid of position p equals -tanh(2.5p).
	for name, c := range map[string]struct {
		alerts []bool
		want   float64
	}{
		"no alerts":            {flags(), 0},
		"probation":            {flags(29), 0},
		"only the first":       {flags(100, 105), 100},
		"middle of the window": {flags(105), 50 + 50*math.Tanh(1.25)/math.Tanh(2.5)},
		"before the window":    {flags(30), -5.5},
		"soon after":           {flags(112), -5.5 * math.Tanh(2.5/3)},
		"long after":           {flags(100, 190), 94.5},
	} {
		var n NAB
		n.Add(c.alerts, []Window{{100, 109}})
		assert.InDelta(t, c.want, n.Score(Standard), 1e-9, name)
	}
}

func TestEvents(t *testing.T) {
	var e Events
	e.Add(flags(11, 50), flags(11, 12, 50), flags(10, 11, 90), 6*time.Hour)
	assert.Equal(t, Events{Total: 2, Found: 1, FalseAlerts: 1, Normal: 197, InAlarm: 2, Days: 50}, e)
}

func TestVUSPR(t *testing.T) {
	scores := make([]float64, 200)
	assert.Zero(t, VUSPR(scores, flags()))

	// The precision of a constant score is the mean soft label.
	mass := 0.0
	for buffer := range 101 {
		mass++
		for d := 1; d <= buffer/2; d++ {
			mass += 2 * math.Sqrt(1-float64(d)/float64(buffer))
		}
	}
	assert.InDelta(t, mass/101/200, VUSPR(scores, flags(100)), 1e-9)

	scores[100] = 1
	assert.InDelta(t, 1, VUSPR(scores, flags(100)), 1e-9)
	scores[0] = 2
	assert.InDelta(t, 0.5, VUSPR(scores, flags(100)), 1e-9)
}
