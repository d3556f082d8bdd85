package alert

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/detect"
)

const (
	// Harm is daily if minDays earlier days had it within jitter of the same time, and it is at most dailyFactor times as large.
	minDays     = 2
	jitter      = 15 * time.Minute
	dailyFactor = 2
	// historyTime includes two runs of a weekly job.
	historyTime = 15 * detect.Day
	// maxEpisodes limits the history. The oldest are forgotten.
	maxEpisodes = 5000
)

// episode is harm that has ended. The alerts of all operations of a service are one episode.
type episode struct {
	Service, Owner string
	Kind           detect.Kind
	Start, Last    int64
	// Size is the highest test.size.
	Size    float64
	Returns int
	// Error is a hash of the most frequent error of the first alert that has ended.
	Error uint64
}

// history is in the order in which its episodes have ended.
type history []episode

func (e *episode) concerns(t *test) bool {
	return e.Service == t.Service && e.Owner == t.Owner && e.Kind == t.Kind
}

// size returns the factor of a slowdown, and otherwise the share of the harmed requests.
func (t *test) size() float64 {
	if t.Kind == detect.Slow {
		return t.Total.Slowdown()
	}

	return t.Total.Share()
}

func (t *test) errorHash() uint64 {
	errors := t.Errors()
	if len(errors) == 0 {
		return 0
	}

	return xxhash.Sum64String(errors[0].Status + errors[0].Template)
}

// add records a test that has ended.
func (h *history) add(t *test) {
	for i := range slices.Backward(*h) {
		if e := &(*h)[i]; e.concerns(t) && t.Start <= e.Last && e.Start <= t.Last {
			e.Start = min(e.Start, t.Start)
			e.Last = max(e.Last, t.Last)
			e.Size = max(e.Size, t.size())
			e.Returns = max(e.Returns, t.Returns)

			return
		}
	}

	for len(*h) > 0 && (len(*h) >= maxEpisodes || since((*h)[0].Last, t.Last) > historyTime) {
		*h = (*h)[1:]
	}

	*h = append(*h, episode{
		Service: t.Service, Owner: t.Owner, Kind: t.Kind, Start: t.Start, Last: t.Last, Size: t.size(), Returns: t.Returns, Error: t.errorHash(),
	})
}

// isDaily reports whether earlier days had harm like that of a test at the same time in UTC, as a scheduled job has.
func (h *history) isDaily(t *test) bool {
	days := map[time.Duration]bool{}

	for i := range *h {
		e := &(*h)[i]

		lag := (since(e.Start, t.Start) + jitter).Truncate(detect.Day)
		isWithin := since(e.Last, t.Last)-lag <= jitter

		if e.concerns(t) && lag > 0 && isWithin && t.size() <= dailyFactor*e.Size {
			days[lag] = true
		}
	}

	return len(days) >= minDays
}

// noteReturn sets the pause and the returns of a test that fires soon after the same harm has ended.
func (h *history) noteReturn(t *test) {
	for _, e := range slices.Backward(*h) {
		if pause := since(e.Last, t.Start); e.concerns(t) && e.Error == t.errorHash() && 0 < pause && pause <= returnTime {
			t.Pause = pause
			t.Returns = e.Returns + 1

			return
		}
	}
}
