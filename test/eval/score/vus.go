// Package score implements accuracy measures for anomaly detectors.
package score

import (
	"math"
	"slices"
	"sort"
)

const (
	maxBuffer  = 100 // points
	thresholds = 250
)

// Window is an inclusive range of point indexes.
type Window struct{ Start, End int }

// Windows returns the runs of true labels.
func Windows(labels []bool) []Window {
	var windows []Window
	for i, label := range labels {
		switch {
		case !label:
		case i > 0 && labels[i-1]:
			windows[len(windows)-1].End = i
		default:
			windows = append(windows, Window{i, i})
		}
	}
	return windows
}

// VUSPR returns the volume under the precision-recall surface (Paparrizos et al. 2022) as TSB-AD
// defines it, for buffers of 0 to 100 points and 250 thresholds. The slices have equal length. It
// returns 0 if no label is true.
func VUSPR(scores []float64, labels []bool) float64 {
	windows := Windows(labels)
	if len(windows) == 0 {
		return 0
	}

	sorted, last := slices.Sorted(slices.Values(scores)), len(scores)-1
	r := ranking{first: make([]int, len(scores))}
	for i, s := range scores {
		r.first[i] = sort.Search(thresholds, func(k int) bool { return s >= sorted[last-k*last/(thresholds-1)] })
		r.count[r.first[i]]++
	}

	sum := 0.0
	for buffer := range maxBuffer + 1 {
		sum += r.averagePrecision(labels, windows, buffer)
	}
	return sum / (maxBuffer + 1)
}

// ranking assigns points to descending thresholds.
type ranking struct {
	first []int               // per point, the first threshold that it reaches
	count [thresholds]float64 // per threshold, the points that reach it first
}

func (r *ranking) averagePrecision(labels []bool, windows []Window, buffer int) float64 {
	var inside, near, touched [thresholds]float64
	positives := 0.0
	segments := widen(windows, buffer/2, len(labels))
	for _, segment := range segments {
		touched[slices.Min(r.first[segment.Start:segment.End+1])]++
		for i := segment.Start; i <= segment.End; i++ {
			if labels[i] {
				inside[r.first[i]]++
				positives++
			} else {
				near[r.first[i]] += softLabel(i, windows, buffer)
			}
		}
	}
	var area, hits, soft, found, predicted, previous float64
	for k := range thresholds {
		hits += inside[k] + near[k]
		soft += near[k]
		found += touched[k]
		predicted += r.count[k]
		recall := min(1, hits/(positives+soft/2)) * found / float64(len(segments))
		area += (recall - previous) * hits / predicted
		previous = recall
	}
	return area
}

// softLabel returns the label of point i, which is outside all windows.
func softLabel(i int, windows []Window, buffer int) float64 {
	sum := 0.0
	for _, w := range windows {
		if d := max(w.Start-i, i-w.End); d <= buffer/2 {
			sum += math.Sqrt(1 - float64(d)/float64(buffer))
		}
	}
	return min(sum, 1)
}

// widen extends the windows by margin on both sides, within n points, and merges overlaps.
func widen(windows []Window, margin, n int) []Window {
	var merged []Window
	for _, w := range windows {
		w = Window{max(0, w.Start-margin), min(n-1, w.End+margin)}
		if last := len(merged) - 1; last >= 0 && w.Start <= merged[last].End {
			merged[last].End = w.End
		} else {
			merged = append(merged, w)
		}
	}
	return merged
}
