package track

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/eventtime"
)

// Buffer is the Source of one Track whose points are not otherwise in memory.
type Buffer []detect.Point

// After implements Source.
func (b *Buffer) After(at int64) []detect.Point { return (*b)[search(*b, at+1):] }

// Replace sets the points in [from, to], which must be sorted, and notifies t. It discards the
// points up to t.Final.
func (b *Buffer) Replace(t *Track, from, to int64, points []detect.Point) {
	old := b.After(t.Final())
	points = points[search(points, t.Final()+1):]
	i, j := search(old, from), search(old, to+1)
	for i < j && len(points) > 0 && old[i] == points[0] {
		i++
		points = points[1:]
	}

	removalInvalidates := i < j && t.head.dependsOn(old[i])
	additionInvalidates := len(points) > 0 && t.head.dependsOn(points[0])
	if removalInvalidates || additionInvalidates {
		t.Invalidate()
	}

	*b = slices.Replace(old, i, j, points...)
}

// LastBefore returns the time of the latest point before at, or 0. Final points are assumed to be
// in consecutive windows.
func (t *Track) LastBefore(at int64) int64 {
	points := t.source.After(t.Final())
	if i := search(points, at); i > 0 {
		return points[i-1].At
	}
	return min(t.Final(), at-step)
}

// dependsOn reports whether adding or removing p invalidates s. A sampled point also affects the
// zeros before it.
func (s *state) dependsOn(p detect.Point) bool {
	if p.At <= s.At {
		return true
	}

	sampled := p.Exposure > 0 && p.Exposure < eventtime.Step.Seconds()
	return sampled && s.At > s.Last
}

func search(points []detect.Point, at int64) int {
	i, _ := slices.BinarySearchFunc(points, at, func(p detect.Point, at int64) int { return cmp.Compare(p.At, at) })
	return i
}
