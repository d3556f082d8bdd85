package monitor

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/schedule"
)

const (
	// A stream is at most maxStreamLag behind the clock, which covers a wrong time zone, and at most maxStreamLead
	// ahead, from which timestamps count as invalid.
	maxStreamLag, maxStreamLead = 24 * time.Hour, 10*time.Minute + eventtime.Step
	// A stream is steady once it has advanced for minStreamAge, at most maxStreamSpeed times as fast as the clock. That
	// allows for a queue that drains slowly. A recording is sent far faster.
	minStreamAge, maxStreamSpeed = 2 * time.Minute, 2
	// maxStreams limits the streams of a tenant.
	maxStreams = 8
)

// stream is a sequence of writes whose lag behind the clock changes only gradually. Its fields are exported so that it
// can be stored.
type stream struct {
	// First is the write since which the stream has not been too fast, and Last the one with the latest telemetry.
	First, Last write
}

// write is the end of some telemetry, with the wall-clock time of its arrival.
type write struct {
	End  evidence.Time
	Time time.Time
}

func (w write) lag() time.Duration { return w.Time.Sub(w.End.UTC()) }

func (s stream) isSteady() bool { return s.Last.Time.Sub(s.First.Time) >= minStreamAge }

// streams tells telemetry that arrives as it is produced from a recording, although a queue or a wrong clock makes it
// appear old. The least recently written stream comes first. The zero value is empty.
type streams []stream

// add records a write. It may belong to no stream.
func (all *streams) add(w write) {
	if w.lag() > maxStreamLag || w.lag() < -maxStreamLead {
		return
	}

	s := stream{First: w}

	if at := all.continuedBy(w); at >= 0 {
		s = (*all)[at]
		if w.End <= s.Last.End {
			return
		}

		*all = slices.Delete(*all, at, at+1)
	}

	s.Last = w
	if isTooFast := w.End.Sub(s.First.End) > maxStreamSpeed*w.Time.Sub(s.First.Time); isTooFast {
		s.First = w
	}

	// Each write of a recording begins a stream, which must not displace the steady ones.
	if len(*all) == maxStreams {
		at := max(0, slices.IndexFunc(*all, func(s stream) bool { return !s.isSteady() }))
		*all = slices.Delete(*all, at, at+1)
	}

	*all = append(*all, s)
}

// continuedBy returns the index of the oldest stream that has about the lag of a write, or -1.
func (all *streams) continuedBy(w write) int {
	oldest := -1

	for i, s := range *all {
		isNear := (w.lag() - s.Last.lag()).Abs() <= lifecycle.MaxLiveLag
		if isNear && (oldest < 0 || s.First.Time.Before((*all)[oldest].First.Time)) {
			oldest = i
		}
	}
	return oldest
}

// endsAt returns the latest event time of each steady stream that had not stopped by a wall-clock time.
func (all *streams) endsAt(t time.Time) (ends []evidence.Time) {
	for _, s := range *all {
		if s.isSteady() && t.Sub(s.Last.Time) <= lifecycle.MaxLiveLag {
			ends = append(ends, s.Last.End)
		}
	}
	return ends
}

// hasBacklog reports whether a range that awaits analysis continues a steady stream or has its latest telemetry.
func (all *streams) hasBacklog(pending evidence.Range) bool {
	pending.Start = pending.Start.Add(-schedule.MaxLive)

	return slices.ContainsFunc(*all, func(s stream) bool { return s.isSteady() && pending.Contains(s.Last.End) })
}
