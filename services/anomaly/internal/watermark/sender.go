package watermark

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	// Grace is the wait for data after a window ends. SDKs export spans every 5 s by default.
	Grace = int64(7 * time.Second)
	// A sender is punctual if its latest data arrives between minDelay and maxDelay after it occurred.
	minDelay, maxDelay = int64(-time.Second), int64(6 * time.Second)
	// A sender is silent after twice its longest recent export interval, within these limits.
	minSilence, maxSilence = int64(12 * time.Second), int64(150 * time.Second)
	maxLateness            = int64(eventtime.MaxLateness)
	maxReports             = 128
)

// Report is the progress of a sender at one receive time.
type Report struct {
	Latest, Received int64
	Tentative        bool
}

func (r Report) delay() int64 { return r.Received - r.Latest }

// position extrapolates the report to a later receive time.
func (r Report) position(frontier int64) int64 {
	if minDelay <= r.delay() && r.delay() <= maxDelay {
		return frontier - Grace
	}
	return frontier - r.delay() - Grace
}

// sender is one instance of a service.
type sender struct {
	instance  string
	last      Report
	earlier   []Report // by receive time
	intervals [4]int64 // between the last reports
	anchor    Report   // first report with the current delay
	first     Report
}

func newSender(instance string, r Report) *sender {
	return &sender{instance: instance, last: r, anchor: r, first: r}
}

func (s *sender) add(r Report) {
	last := s.last
	if r.Received < last.Received {
		return
	}
	if r.Received == last.Received && r.Latest <= last.Latest {
		return
	}

	if drift := r.delay() - s.anchor.delay(); max(drift, -drift) > maxDelay {
		s.anchor = r
	} else if !last.Tentative {
		r.Tentative = false // the consumer restarted
	}

	copy(s.intervals[1:], s.intervals[:])
	s.intervals[0] = r.Received - last.Received

	if len(s.earlier) < maxReports-1 {
		s.earlier = append(s.earlier, last)
	}

	s.last = r
}

// asOf returns the last report received up to the given time.
func (s *sender) asOf(received int64) (Report, bool) {
	if s.last.Received <= received {
		return s.last, true
	}

	for _, r := range slices.Backward(s.earlier) {
		if r.Received <= received {
			return r, true
		}
	}
	return Report{}, false
}

// trim removes the reports that asOf does not need from the given time on.
func (s *sender) trim(received int64) {
	if s.last.Received <= received {
		s.earlier = s.earlier[:0]
		return
	}

	n := 0
	for n+1 < len(s.earlier) && s.earlier[n+1].Received <= received {
		n++
	}

	s.earlier = slices.Delete(s.earlier, 0, n)
}

// silenceTimeout returns the time without data after which the sender is silent.
func (s *sender) silenceTimeout() int64 {
	return min(max(minSilence, 2*slices.Max(s.intervals[:])), maxSilence)
}

// realTime reports whether the sender has a constant delay, unlike a recording at full speed.
func (s *sender) realTime() bool { return s.last.Received-s.anchor.Received >= minSilence }
