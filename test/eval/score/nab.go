package score

import "math"

// False positive weights of the NAB profiles.
const (
	Standard = 0.11
	LowFP    = 0.22
)

// NAB accumulates the Numenta Anomaly Benchmark score (Lavin and Ahmad 2015) over files. The zero
// value is empty.
type NAB struct {
	Windows, Found int
	Reward         float64 // of the first alert in each window
	Penalty        float64 // of the alerts outside windows, before weighting
}

// Add scores one file. The windows are sorted and disjoint.
func (n *NAB) Add(alerts []bool, windows []Window) {
	n.Windows += len(windows)
	next, found := 0, -1
	for i := min(len(alerts)*15/100, 750); i < len(alerts); i++ {
		for next < len(windows) && windows[next].End < i {
			next++
		}

		switch {
		case !alerts[i] || next == found:
		case next < len(windows) && i >= windows[next].Start:
			w := windows[next]
			n.Reward += sigmoid(-float64(w.End-i+1)/float64(w.End-w.Start+1)) / sigmoid(-1)
			n.Found++
			found = next
		case next == 0:
			n.Penalty++
		default:
			w := windows[next-1]
			n.Penalty -= sigmoid(float64(i-w.End) / float64(w.End-w.Start))
		}
	}
}

// Score returns the normalized score: 0 without alerts and 100 for a perfect detector.
func (n *NAB) Score(falsePositiveWeight float64) float64 {
	return 100 * (n.Reward + float64(n.Found) - falsePositiveWeight*n.Penalty) / float64(2*n.Windows)
}

func sigmoid(position float64) float64 {
	if position > 3 {
		return -1
	}
	return 2/(1+math.Exp(5*position)) - 1
}
