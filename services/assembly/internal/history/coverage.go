package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
)

// maxSilence is the longest time without any telemetry of a tenant that counts as a time without
// requests. During a longer silence, Triflow or the export is assumed to have been off. It is a guess.
const maxSilence = int64(15 * time.Minute / time.Millisecond)

const (
	// silenceResolution is the length of the shortest rollups. Every silence longer than maxSilence contains one.
	silenceResolution = int64(5 * time.Minute / time.Millisecond)
	// probedResources is the number of resources whose services probeOf selects.
	probedResources = 16
	// maxGaps limits the reads of all resources.
	maxGaps = 4
)

// coveredLength returns the part of a range for which the tenant has data. It omits the time before the
// first telemetry, and silences longer than maxSilence. The range starts at in.start and has the given
// length, but senders whose clocks are ahead have data until in.end. The result is length if there is
// no data.
//
// probe is the result of probeOf. Its few series usually cover the whole range. The series of all resources are
// read only where they do not.
func (rd *Reader) coveredLength(ctx context.Context, in interval, length int64, probe string) (int64, error) {
	searched := interval{roundDown(in.start-maxSilence, silenceResolution), in.end}
	resolution := max(peakResolution(length), silenceResolution)

	active, err := rd.activeIntervals(ctx, searched, resolution, probe)
	if err != nil {
		return 0, err
	}

	periods, err := rd.activePeriods(ctx, active, in.start, probe)
	if err != nil || coveredBy(periods, in, length) == length {
		return length, err
	}

	for _, gap := range gapsBetween(active, searched) {
		found, err := rd.activeIntervals(ctx, gap, resolution, entity.ItemsSeries)
		if err != nil {
			return 0, err
		}

		active = append(active, found...)
	}

	slices.SortFunc(active, func(a, b interval) int { return cmp.Compare(a.start, b.start) })

	periods, err = rd.activePeriods(ctx, slices.Compact(active), in.start, entity.ItemsSeries)
	return cmp.Or(coveredBy(periods, in, length), length), err
}

// probeOf returns a selector for the resources of the services whose spans are the latest among some series.
func probeOf(all []*series) string {
	var resources []*series

	for _, s := range all {
		if s.GetName() == entity.ItemsSeries {
			resources = append(resources, s)
		}
	}

	slices.SortStableFunc(resources, func(a, b *series) int { return cmp.Compare(lastTime(b), lastTime(a)) })

	services := map[string]bool{}
	for _, s := range resources[:min(len(resources), probedResources)] {
		services[s.GetLabels()[spanseries.Service]] = true
	}
	return entity.ItemsSeries + "{" + spanseries.Service + oneOf(services) + "}"
}

// gapsBetween returns the parts of in that sorted intervals leave. Too many are returned as one that encloses them.
func gapsBetween(sorted []interval, in interval) (gaps []interval) {
	start := in.start

	for _, next := range append(slices.Clip(sorted), interval{in.end, in.end}) {
		if start < next.start {
			gaps = append(gaps, interval{start, next.start})
		}

		start = next.end
	}

	if len(gaps) > maxGaps {
		return []interval{{gaps[0].start, gaps[len(gaps)-1].end}}
	}
	return gaps
}

// coveredBy returns the part of a range that periods cover.
func coveredBy(periods []interval, in interval, length int64) int64 {
	end := in.start + length

	var covered int64

	for i, p := range periods {
		isOngoing := i == len(periods)-1 && end-p.end <= maxSilence
		if isOngoing {
			p.end = max(p.end, end)
		}

		covered += max(p.end-max(p.start, in.start), 0)
	}
	return min(covered, length)
}

// activePeriods returns the periods with telemetry that are separated by more than maxSilence, in order.
// active is the result of activeIntervals, so it finds the silences that contain a whole interval.
func (rd *Reader) activePeriods(ctx context.Context, active []interval, rangeStart int64, selector string) (periods []interval, err error) {
	for i, a := range active {
		// Only the intervals next to an empty one are read in detail.
		followsGap := i == 0 || active[i-1].end < a.start
		precedesGap := i == len(active)-1 || a.end < active[i+1].start

		// The start of the first period matters only if it is within the range.
		if followsGap && (i > 0 || a.end > rangeStart) {
			if a.start, err = rd.firstActivity(ctx, a, selector); err != nil {
				return nil, err
			}
		}
		if precedesGap {
			if a.end, err = rd.lastActivity(ctx, a, selector); err != nil {
				return nil, err
			}
		}

		if last := len(periods) - 1; last >= 0 && a.start-periods[last].end <= maxSilence {
			periods[last].end = a.end
		} else {
			periods = append(periods, a)
		}
	}
	return periods, nil
}

// activeIntervals divides in at the multiples of resolution, and returns the parts with telemetry in order.
func (rd *Reader) activeIntervals(ctx context.Context, in interval, resolution int64, selector string) ([]interval, error) {
	found, err := rd.read(ctx, in, resolution, selector)
	if err != nil {
		return nil, err
	}

	var ends []int64

	for _, s := range found {
		for _, inc := range s.GetIncrements() {
			ends = append(ends, roundUp(inc.GetTime(), resolution))
		}
	}

	slices.Sort(ends)

	var active []interval
	for _, end := range slices.Compact(ends) {
		active = append(active, interval{max(end-resolution, in.start), min(end, in.end)})
	}
	return active, nil
}

// firstActivity returns the start of the first window with telemetry in an interval that has some.
func (rd *Reader) firstActivity(ctx context.Context, in interval, selector string) (int64, error) {
	found, err := rd.readTimes(ctx, in, selector)

	first := in.end
	for _, s := range found {
		first = min(first, s.GetFirstTime())
	}
	return first - step, err
}

// lastActivity returns the end of the last window with telemetry in an interval that has some.
func (rd *Reader) lastActivity(ctx context.Context, in interval, selector string) (int64, error) {
	found, err := rd.readLastTimes(ctx, in, selector)

	last := in.start
	for _, s := range found {
		last = max(last, lastTime(s))
	}
	return last, err
}
