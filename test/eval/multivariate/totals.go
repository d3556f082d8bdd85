package multivariate

import (
	"fmt"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat"

	"github.com/triflow/triflow/test/eval/score"
)

// totals accumulates the results of one detector over the machines of a set.
type totals struct {
	vus, hitRates               []float64
	found, missed, falseAlerts  int
	rows, normal, normalInAlarm float64
}

func (t *totals) add(m machine, out output) {
	t.vus = append(t.vus, score.VUSPR(out.scores, m.labels))
	for _, s := range m.segments {
		t.hitRates = append(t.hitRates, hitRate(s, out.contributions))
	}
	if out.open == nil {
		return
	}

	found, missed := overlaps(m.labels, out.open)
	_, falseAlerts := overlaps(out.open, m.labels)
	t.found, t.missed, t.falseAlerts = t.found+found, t.missed+missed, t.falseAlerts+falseAlerts
	for i, anomalous := range m.labels {
		if t.rows++; anomalous {
			continue
		}
		if t.normal++; out.open[i] {
			t.normalInAlarm++
		}
	}
}

// overlaps counts the runs of a that do and do not overlap a run of b.
func overlaps(a, b []bool) (with, without int) {
	windows := score.Windows(a)
	for _, w := range windows {
		if slices.Contains(b[w.Start:w.End+1], true) {
			with++
		}
	}
	return with, len(windows) - with
}

func hitRate(s segment, contributions [][]float64) float64 {
	n := len(contributions[0])
	negated, order := make([]float64, n), make([]int, n)
	for i := s.from; i <= s.to && i < len(contributions); i++ {
		floats.Sub(negated, contributions[i])
	}
	floats.Argsort(negated, order)
	var hits float64
	for _, metric := range order[:min(n, len(s.metrics))] {
		if slices.Contains(s.metrics, metric) {
			hits++
		}
	}
	return hits / float64(len(s.metrics))
}

func (t *totals) cells(rowsPerDay float64) string {
	ranking := fmt.Sprintf("%.3f | %.2f", stat.Mean(t.vus, nil), stat.Mean(t.hitRates, nil))
	if t.rows == 0 {
		return ranking + " | - | - | -"
	}
	return fmt.Sprintf("%s | %d of %d | %.2f | %.1f%%", ranking, t.found, t.found+t.missed,
		float64(t.falseAlerts)*rowsPerDay/t.rows, 100*t.normalInAlarm/t.normal)
}
