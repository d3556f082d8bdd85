package spanview

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
)

// loadWindow is the period that load gauges cover, in milliseconds.
const loadWindow = int64(time.Minute / time.Millisecond)

func (f form) isLoad() bool { return f >= formMean }

type loadSample struct {
	time    int64
	seconds float64
}

// recentLoad holds the samples of a load counter during the last loadWindow.
type recentLoad []loadSample

func (r *recentLoad) add(t int64, seconds float64) {
	*r = slices.DeleteFunc(*r, func(s loadSample) bool { return s.time < t-loadWindow })
	*r = append(*r, loadSample{t, seconds})
}

func (r recentLoad) gauge(f form) float64 {
	step := eventtime.Step.Seconds()
	var sum, peak float64
	for i := 1; i < len(r); i++ {
		increase := r[i].seconds - r[i-1].seconds
		if f == formUtilization {
			increase = min(increase, step) // replicas add overlapping busy periods
		}

		sum, peak = sum+increase, max(peak, increase)
	}
	if f == formPeak {
		return peak / step
	}
	return sum * 1000 / float64(loadWindow)
}
