package profile

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	day, week = 24 * time.Hour, 7 * 24 * time.Hour
	// trafficHours covers the same hour of the previous week and its neighbors.
	trafficHours = 7*24 + 2
	// minObserved is the part of an hour from which its rate is known.
	minObserved = 30 * time.Minute
	// minSimilarDays is the number of working days that give an expectation within the first week.
	minSimilarDays = 3
)

// Traffic has the number of requests to a service in each hour of the last week. The zero value is empty.
type Traffic struct {
	// Hours is indexed by Hour.Number modulo trafficHours.
	Hours []Hour
}

// Hour counts the requests in the observed part of an hour.
type Hour struct {
	// Number counts from the Unix epoch.
	Number            int64
	Requests, Seconds float64
	// Minutes has a bit for each minute with requests.
	Minutes uint64
}

func hourOf(t evidence.Time) int64 { return max(0, int64(t-1)/time.Hour.Milliseconds()) }

// Add records the requests of a period that ends at a time.
func (t *Traffic) Add(end evidence.Time, period time.Duration, requests float64) {
	if len(t.Hours) != trafficHours {
		t.Hours = make([]Hour, trafficHours)
	}

	number := hourOf(end)

	h := &t.Hours[number%trafficHours]
	if h.Number != number {
		*h = Hour{Number: number}
	}

	h.Requests += requests
	h.Seconds += period.Seconds()

	if requests > 0 {
		h.Minutes |= minuteOf(end)
	}
}

// Expected returns a low estimate of the requests per second at a time, or 0 if there is none. It is the second
// lowest rate at that time on the earlier working days or weekend days in UTC, and at most that of the previous week.
func (t *Traffic) Expected(at evidence.Time) (perSecond float64) {
	var similar []float64
	for lag := day; lag <= week; lag += day {
		if rate, ok := t.rateAround(at.Add(-lag)); ok && isWeekend(at.Add(-lag)) == isWeekend(at) {
			similar = append(similar, rate)
		}
	}

	slices.Sort(similar)

	lastWeek, hasLastWeek := t.rateAround(at.Add(-week))
	switch {
	case hasLastWeek:
		return min(lastWeek, similar[min(1, len(similar)-1)])
	case len(similar) >= minSimilarDays:
		return similar[1]
	}
	return 0
}

// rateAround returns the lower rate of the two hours that are nearest to a time.
func (t *Traffic) rateAround(at evidence.Time) (perSecond float64, ok bool) {
	before, hasBefore := t.rateOf(hourOf(at.Add(-time.Hour / 2)))
	after, hasAfter := t.rateOf(hourOf(at.Add(time.Hour / 2)))

	return min(before, after), hasBefore && hasAfter
}

func (t *Traffic) rateOf(number int64) (perSecond float64, ok bool) {
	if len(t.Hours) != trafficHours {
		return 0, false
	}

	h := t.Hours[number%trafficHours]
	if h.Number != number || h.Seconds < minObserved.Seconds() {
		return 0, false
	}
	return h.Requests / h.Seconds, true
}

func isWeekend(t evidence.Time) bool {
	weekday := t.UTC().Weekday()
	return weekday == time.Saturday || weekday == time.Sunday
}
