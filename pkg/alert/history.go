package alert

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/detect"
)

const (
	// Harm is daily if minDays earlier days had it in the same operations and with the same errors, within jitter of the same time,
	// and it is at most dailyFactor times as large.
	minDays     = 2
	jitter      = 15 * time.Minute
	dailyFactor = 2
	// strayShare is the share of daily harm that may have other errors, because ordinary failures go on meanwhile.
	strayShare = 0.1
	// maxSymptoms limits episode.Sizes. Further symptoms are never daily.
	maxSymptoms = 500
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
	// Sizes has the highest test.size of each symptom, by the keys of test.symptoms.
	Sizes map[uint64]float64
	// Size takes the place of Sizes in an episode of format 10, for the symptoms with its Error.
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

// symptoms divides the harm of a test by a hash of its operation and its error.
func (t *test) symptoms() map[uint64]float64 {
	// The share of failures in a whole service says little about one of its routes, whereas its slowdown does.
	level := t.Operation
	if t.Kind == detect.Slow && len(t.Parts) > 0 {
		level = t.wholeSubject().Operation
	}

	hash := func(parts ...string) uint64 { return xxhash.Sum64String(fmt.Sprint(level, parts)) }

	if len(t.Parts) == 0 {
		return map[uint64]float64{hash(): 1}
	}

	counts := map[uint64]float64{}
	for _, p := range t.Parts {
		counts[hash(p.Request, p.Name, p.Status, p.Template)] += p.Count
	}

	return counts
}

// add records a test that has ended.
func (h *history) add(t *test) {
	sizes := map[uint64]float64{}

	for symptom := range t.symptoms() {
		sizes[symptom] = t.size()

		// Daily harm must not raise its own limit, or it could grow from day to day without a page.
		if t.IsDaily {
			sizes[symptom] = min(t.size(), h.largestSize(t, symptom))
		}
	}

	e := h.episodeOf(t)
	e.Start = min(e.Start, t.Start)
	e.Last = max(e.Last, t.Last)
	e.Returns = max(e.Returns, t.Returns)

	if e.Sizes == nil {
		e.Sizes = map[uint64]float64{}
	}

	for _, symptom := range slices.Sorted(maps.Keys(sizes)) {
		if known, isKnown := e.Sizes[symptom]; isKnown || len(e.Sizes) < maxSymptoms {
			e.Sizes[symptom] = max(known, sizes[symptom])
		}
	}
}

func (h *history) largestSize(t *test, symptom uint64) (largest float64) {
	for _, e := range *h {
		size, _ := e.sizeOf(t, symptom)
		largest = max(largest, size)
	}

	return largest
}

// sizeOf returns the size that a symptom of a test had in the episode.
func (e *episode) sizeOf(t *test, symptom uint64) (size float64, isKnown bool) {
	if e.Size > 0 && e.concerns(t) && e.Error == t.errorHash() {
		return e.Size, true
	}

	size, isKnown = e.Sizes[symptom]

	return size, isKnown
}

// episodeOf returns the episode that overlaps a test, which it adds if necessary.
func (h *history) episodeOf(t *test) *episode {
	for i := range slices.Backward(*h) {
		if e := &(*h)[i]; e.concerns(t) && t.Start <= e.Last && e.Start <= t.Last {
			return e
		}
	}

	for len(*h) > 0 && (len(*h) >= maxEpisodes || since((*h)[0].Last, t.Last) > historyTime) {
		*h = (*h)[1:]
	}

	*h = append(*h, episode{Service: t.Service, Owner: t.Owner, Kind: t.Kind, Start: t.Start, Last: t.Last, Error: t.errorHash()})

	return &(*h)[len(*h)-1]
}

// isDaily reports whether earlier days had the harm of a test at the same time in UTC, as a scheduled job has.
func (h *history) isDaily(t *test) bool {
	days := map[time.Duration]bool{}

	for i := range *h {
		e := &(*h)[i]

		lag := (since(e.Start, t.Start) + jitter).Truncate(detect.Day)
		isWithin := since(e.Last, t.Last)-lag <= jitter

		if e.concerns(t) && lag > 0 && isWithin && e.covers(t) {
			days[lag] = true
		}
	}

	return len(days) >= minDays
}

// covers reports whether an episode had nearly all symptoms of a test, and was not much smaller.
func (e *episode) covers(t *test) bool {
	var total, uncovered float64

	for symptom, count := range t.symptoms() {
		total += count

		if size, isKnown := e.sizeOf(t, symptom); !isKnown || t.size() > dailyFactor*size {
			uncovered += count
		}
	}

	return uncovered < min(total/2, max(fewRequests, strayShare*total))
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
