package detect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const perDay = 17280 // points five seconds apart

func TestIntegrationFalseAlarmRate(t *testing.T) {
	for _, m := range generators() {
		t.Run(m.name, func(t *testing.T) {
			const days = 4
			alarms := 0
			for day := range uint64(days) {
				opened, _ := simulate(m, day, perDay, func(int) float64 { return 1 })
				alarms += opened
			}
			t.Logf("%d false alarms in %d series-days", alarms, days)
			require.LessOrEqual(t, alarms, allowed(m, 1, 3))
		})
	}
}

func TestIntegrationFalseAlarmRateWithShortBaseline(t *testing.T) {
	for _, m := range generators() {
		t.Run(m.name, func(t *testing.T) {
			const starts = 1000
			alarms := 0
			for seed := range uint64(starts) {
				opened, _ := simulate(m, 1000+seed, 36, func(int) float64 { return 1 })
				alarms += opened
			}
			t.Logf("%d false alarms in the first 3 minutes of %d series", alarms, starts)
			require.LessOrEqual(t, alarms, allowed(m, 1, 13))
		})
	}
}

func TestDetectsStepChanges(t *testing.T) {
	for _, m := range generators() {
		for _, c := range []struct {
			name  string
			fault int
			share int // per cent
		}{{"after a minute", 13, 75}, {"after five minutes", 60, 95}} {
			t.Run(m.name+" "+c.name, func(t *testing.T) {
				if m.accumulator && c.fault < 20 {
					t.Log("too few observations in a minute for a baseline, by design")
					return
				}
				const starts = 100
				found, delay := 0, 0
				for seed := range uint64(starts) {
					_, at := simulate(m, 9000+seed, c.fault+20, func(i int) float64 {
						if i >= c.fault {
							return m.step
						}
						return 1
					})
					if at >= c.fault && at < c.fault+12 {
						found++
						delay += at - c.fault + 1
					}
				}
				t.Logf("%.1f %% found within a minute, after %.2f points", 100*float64(found)/starts, float64(delay)/float64(max(found, 1)))
				require.GreaterOrEqual(t, found, starts*c.share/100)
			})
		}
	}
}

// allowed returns the false alarm budget, which is higher for noise that violates the model.
func allowed(m generator, assumed, rough int) int {
	if m.rough {
		return rough
	}
	return assumed
}
