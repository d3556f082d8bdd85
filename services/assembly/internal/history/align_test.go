package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// advance flushes, sets the clock to a number of seconds after writeTime and returns that offset.
func (h *harness) advance(second int) time.Duration {
	h.flush()

	at := time.Duration(second) * time.Second
	h.elapsed.Store(int64(at))
	return at
}

// requireCounts checks the last minute of the service "api", its operation and its edge.
func (h *harness) requireCounts(requests, errors uint64) {
	s := h.service("api", lastMinute)
	for i, red := range []*assemblyv1.Red{s.GetService().GetRed(), s.GetOperations()[0].GetRed(), s.GetCallees()[0].GetRed()} {
		require.Equal(h.t, []uint64{requests, errors}, []uint64{red.GetRequests(), red.GetErrors()}, "statistic %d at %v", i, h.Now())
	}
}

func TestLongExportIntervalsGiveSteadyCounts(t *testing.T) {
	for _, period := range []int{30, 60, 120} {
		h := newHarness(t)
		for second := 0; second < 5*period; second += period / 6 {
			at := h.advance(second)
			if phase := second % period; phase == 0 {
				h.serveSteadily(period-1, request{service: "api", instance: "a", at: at - time.Second})
				h.advance(second + 1) // the export takes two writes
				h.serve(request{service: "api", instance: "a", at: at})
			} else if phase == period/2 {
				h.serveSteadily(period, request{service: "api", instance: "b", at: at})
			}
			if second >= 3*period {
				h.requireCounts(120, 0)
			}
		}
		h.advance(6*period + 30)
		h.requireCounts(0, 0)
	}
}

func TestDelayedInstanceHasItsOwnRange(t *testing.T) {
	for _, delay := range []time.Duration{20 * time.Second, 90 * time.Second, 5 * time.Minute} {
		h := newHarness(t)
		for second := 3; second < 200; second += 5 {
			at := h.advance(second)
			h.serveSteadily(5, request{service: "api", instance: "a", at: at, failed: second == 103})
			if second < 175 {
				h.serveSteadily(5, request{service: "api", instance: "b", at: at - delay})
			}

			switch second {
			case 98, 173:
				h.requireCounts(120, 0)
			case 113: // the two newest windows may be left out as incomplete
				h.requireCounts(120, 5)
			}
		}
		h.advance(260)
		h.requireCounts(0, 0)
	}
}

func TestReplacedInstanceIsNotTreatedAsDelayed(t *testing.T) {
	h := newHarness(t)
	h.serveSteadily(100, request{service: "api", instance: "recorded", at: -102 * time.Second})
	h.serveSteadily(100, request{service: "api", instance: "old", at: -2 * time.Second})

	for second := 3; second < 60; second += 5 {
		r := request{service: "api", instance: "old", at: h.advance(second)}
		if second > 30 {
			r.instance = "new"
		}
		h.serveSteadily(5, r)
		h.requireCounts(60, 0)
	}
}
