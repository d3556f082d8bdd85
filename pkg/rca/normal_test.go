package rca_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/floats"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/recovery"
)

// phase is the first window of a part of the snapshot "phases".
type phase int

const phaseWindows = 60

const (
	cachedQueries phase = iota * phaseWindows
	usualQueries
	slightlySlowQueries
	slowQueries
	halfAsSlowQueries
	failingPay
	failingSearch
	slowSearch
)

// history returns consecutive snapshots. Each has the checkpoint of the earlier ones, and none of their data.
type history struct {
	t     *testing.T
	state *detect.State
	end   evidence.Time
}

func newHistory(t *testing.T) *history {
	return &history{t: t, state: detect.NewState(), end: ledgerStart}
}

// next returns a snapshot that has the request ledger of some phases, in the given order.
func (h *history) next(phases ...phase) *evidence.Snapshot {
	s := loadPhase(h.t, phases[0])
	for _, p := range phases[1:] {
		appendLedger(s, loadPhase(h.t, p))
	}

	h.add(s)
	return s
}

// skip adds one phase repeatedly, for a duration.
func (h *history) skip(d time.Duration, p phase) {
	s := loadPhase(h.t, p)
	for range d / s.Range.Duration() {
		h.add(s)
	}
}

// add moves a snapshot to the end of the history, and gives it the checkpoint.
func (h *history) add(s *evidence.Snapshot) {
	moveLedger(s, h.end)
	h.end = s.Range.End

	var err error
	s.Checkpoint, err = h.state.Encode()
	require.NoError(h.t, err)

	h.state.Advance(s, s.Range.End, nil)
}

// moveLedger makes a snapshot that has only a request ledger begin at another time.
func moveLedger(s *evidence.Snapshot, start evidence.Time) {
	lag := start.Sub(s.Range.Start)

	s.Range = evidence.Range{Start: start, End: s.Range.End.Add(lag)}
	s.Complete = s.Range.End

	for _, e := range s.Entries {
		for i := range e.Times {
			e.Times[i] = e.Times[i].Add(lag)
		}
	}
}

// appendLedger continues s with another part of the same bundle.
func appendLedger(s, next *evidence.Snapshot) {
	moveLedger(next, s.Range.End)
	s.Range.End = next.Range.End

	for i := range s.Entries {
		e, more := &s.Entries[i], &next.Entries[i]

		e.Times = append(e.Times, more.Times...)
		e.Requests = append(e.Requests, more.Requests...)
		e.Timed = append(e.Timed, more.Timed...)
		e.Durations = append(e.Durations, more.Durations...)

		for j := range e.Charges {
			for k, column := range e.Charges[j].Columns() {
				*column = append(*column, *more.Charges[j].Columns()[k]...)
			}
		}
	}
}

func loadPhase(t *testing.T, p phase) *evidence.Snapshot {
	s := loadRange(t, "phases", windowRange(int(p), int(p)+phaseWindows))
	s.Series = nil
	s.Traces = nil
	return s
}

func TestFaultAfterACreepIsComparedWithTheProfile(t *testing.T) {
	h := newHistory(t)
	h.skip(4*time.Hour, usualQueries)

	s := h.next(slightlySlowQueries, slowQueries)

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
	assert.Regexp(t, `instead of 1[012]\.\d+ ms`, found.Diagnosis.Causes[0].Explanation, "a query took 25 ms during the creep")
}

func TestAdoptedLevelIsComparedWithTheEarlierProfile(t *testing.T) {
	h := newHistory(t)
	h.skip(15*time.Minute, usualQueries)

	usual := entryOf(t, h.next(usualQueries), "GET /search")

	var usualSeconds float64
	for _, c := range usual.Charges {
		usualSeconds += floats.Sum(c.Seconds) / floats.Sum(usual.Timed)
	}

	s := loadPhase(t, slowSearch)
	for range 36 {
		h.add(s)

		for _, found := range rca.Analyze(s, rca.Model{}) {
			if found.Adopted {
				assert.InDelta(t, usualSeconds, found.Impact.Worst.UsualSeconds, 0.003, "the new level is 25 ms higher")
				return
			}
		}
	}

	t.Fatal("the level was not adopted")
}

func TestSlowCallsThatWereAddedRecentlyAreNoFaultOfTheirClient(t *testing.T) {
	h := newHistory(t)
	h.skip(time.Hour, cachedQueries)

	incidents := rca.Analyze(h.next(usualQueries, slowQueries), rca.Model{})
	require.Len(t, incidents, 1)
	assert.Equal(t, database, incidents[0].Diagnosis.Causes[0].Entity)
}

func TestDailySlowdownIsNotHarm(t *testing.T) {
	h := newHistory(t)

	for day, want := range []int{1, 1, 0} {
		h.end = ledgerStart.Add(time.Duration(day) * 24 * time.Hour)
		h.skip(15*time.Minute, usualQueries)

		require.Len(t, rca.Analyze(h.next(slowQueries), rca.Model{}), want, "day %d", day)
		h.skip(5*time.Minute, usualQueries)
	}
}

func TestRecoveryAfterALongIncidentIsVerifiedByTheProfile(t *testing.T) {
	for name, c := range map[string]struct {
		after phase
		want  recovery.State
	}{
		"usual speed":         {after: usualQueries, want: recovery.Recovered},
		"half of the delay":   {after: halfAsSlowQueries, want: recovery.NotRecovered},
		"another owner fails": {after: failingPay, want: recovery.NotRecovered},
		"another route fails": {after: failingSearch, want: recovery.NotRecovered},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t)
			h.skip(20*time.Minute, usualQueries)

			found := incidentIn(t, rca.Analyze(h.next(slowQueries), rca.Model{}), database)
			h.skip(90*time.Minute, slowQueries)

			s := h.next(slowQueries, c.after)
			found.Window.Fault.End = s.Range.End
			assert.Equal(t, c.want, checkRecovery(s, found, phaseWindows))
		})
	}
}

func TestFewRemainingRequestsAreNoRecovery(t *testing.T) {
	const fixed = 240

	s := loadUntil(t, "pay-slow", 290)
	assert.Equal(t, recovery.NoData, checkRecovery(s, incidentIn(t, rca.Analyze(s, rca.Model{}), "pay"), fixed))
}
