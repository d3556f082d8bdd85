package diagnosis

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
)

// pageTimes returns the event times of all pages.
func (h *harness) pageTimes() (times []time.Time) {
	for _, m := range incidentreport.Messages(h.list().GetIncidents()...) {
		if m.IsPage {
			times = append(times, m.GetTime().AsTime())
		}
	}

	return times
}

func TestFailingDiagnosisLosesAndRepeatsNoPage(t *testing.T) {
	slow := faults{"cart": minutes(2, 99), "mail": minutes(2.5, 99)}

	healthy := newLedgerHarness(t, slow)
	healthy.streamWindows(0, 4, func(int) {})
	require.Len(t, healthy.pageTimes(), 2)

	for _, failure := range []string{"panics", "never returns", "lacks memory"} {
		t.Run(failure, func(t *testing.T) {
			testenv.RunInBubble(t, func(t *testing.T) {
				h := newLedgerHarness(t, slow)
				h.streamWindows(0, 2, func(int) {})

				broken, repair := context.WithCancel(t.Context())
				h.breakDiagnosis(broken, failure)
				h.streamWindows(2, 4, func(int) {})

				require.Equal(t, healthy.pageTimes(), h.pageTimes())
				require.Contains(t, h.latest().String(), "The cause is not known yet")

				repair()
				synctest.Wait()
				h.streamWindows(4, 5, func(int) {})

				require.Equal(t, healthy.pageTimes(), h.pageTimes())
				h.expect("mail 2-5 OPEN", "cart 2-5 OPEN")
			})
		})
	}
}

// breakDiagnosis restarts the service with a diagnosis that fails until broken is done.
func (h *harness) breakDiagnosis(broken context.Context, failure string) {
	h.cfg.explain = func(d *rca.Detection, parts []rca.Part) *rca.Finding {
		if failure == "panics" && broken.Err() == nil {
			panic("index out of range")
		}

		<-broken.Done()

		return d.Explain(parts)
	}

	h.beforeCollect = func(ctx context.Context, _ collect.Request) error {
		if limit := h.memory.LimitBytes(); failure == "lacks memory" && broken.Err() == nil {
			h.memory.ObserveHeap(limit, limit)
			h.memory.ObserveHeap(0, limit)
		}

		return ctx.Err()
	}

	h.crash()
}
