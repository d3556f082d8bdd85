package order

import (
	"cmp"
	"slices"
)

// Interval is one unit of work for a key, in Unix nanoseconds. Negative lengths are treated as
// zero.
type Interval[K comparable] struct {
	Key        K
	Start, End uint64
}

// Load holds the statistics of one key over a window.
type Load[K comparable] struct {
	Key K
	// Count is the number of intervals.
	Count int
	// Nearest-rank percentiles and maximum of the lengths, in nanoseconds.
	P50, P90, P99, Max uint64
	// Rate is in intervals per second, or 0 for an empty window.
	Rate float64
	// Peak and Mean are numbers of concurrent intervals.
	Peak int
	Mean float64
	// Busy is the fraction of the window covered by at least one interval.
	Busy float64
}

// ComputeLoad returns each key's load over the window that spans all intervals, by descending Mean.
func ComputeLoad[K comparable](intervals []Interval[K]) []Load[K] {
	if len(intervals) == 0 {
		return nil
	}

	from, to := intervals[0].Start, uint64(0)
	for _, s := range intervals {
		from, to = min(from, s.Start), max(to, s.Start, s.End)
	}
	return ComputeLoadWithin(from, to, intervals)
}

// ComputeLoadWithin is like ComputeLoad for a window, in Unix nanoseconds, that contains all intervals.
func ComputeLoadWithin[K comparable](from, to uint64, intervals []Interval[K]) []Load[K] {
	index := make(map[K]int)
	var groups [][]Interval[K]
	for _, s := range intervals {
		s.End = max(s.End, s.Start)
		at, known := index[s.Key]
		if !known {
			at = len(groups)
			index[s.Key] = at
			groups = append(groups, nil)
		}

		groups[at] = append(groups[at], s)
	}

	all := make([]Load[K], len(groups))
	for i, g := range groups {
		all[i] = measure(g, float64(to-from))
	}
	slices.SortStableFunc(all, func(x, y Load[K]) int { return cmp.Compare(y.Mean, x.Mean) })
	return all
}

func measure[K comparable](intervals []Interval[K], window float64) Load[K] {
	n := len(intervals)
	l := Load[K]{Key: intervals[0].Key, Count: n}
	lengths, last := make([]uint64, n), make([]uint64, n)
	slices.SortFunc(intervals, func(x, y Interval[K]) int { return cmp.Compare(x.Start, y.Start) })
	var sum, busy float64
	var until uint64
	for i, s := range intervals {
		lengths[i] = s.End - s.Start
		last[i] = s.Start + max(lengths[i], 1) - 1 // an empty interval occupies one instant
		sum += float64(lengths[i])
		if s.End > until {
			busy += float64(s.End - max(s.Start, until))
			until = s.End
		}
	}
	slices.Sort(lengths)
	slices.Sort(last)

	rank := func(percent int) uint64 { return lengths[(n*percent+99)/100-1] }
	l.P50 = rank(50)
	l.P90 = rank(90)
	l.P99 = rank(99)
	l.Max = lengths[n-1]
	ended := 0

	for i, s := range intervals {
		for last[ended] < s.Start {
			ended++
		}

		l.Peak = max(l.Peak, i+1-ended)
	}
	if window > 0 {
		l.Rate = float64(n) * 1e9 / window
		l.Mean = sum / window
		l.Busy = min(busy/window, 1)
	}
	return l
}
