package rca_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/recovery"
)

// simulatedTime is the length of one simulated snapshot.
const simulatedTime = ledgerWindows * 5 * time.Second

// history simulates consecutive snapshots. Each has the checkpoint of the earlier ones, and none of their data.
type history struct {
	t         *testing.T
	state     *detect.State
	snapshots int
}

func newHistory(t *testing.T) *history { return &history{t: t, state: detect.NewState()} }

// next returns the next snapshot.
func (h *history) next(faults ...ledgerFault) *evidence.Snapshot {
	lag := time.Duration(h.snapshots) * simulatedTime
	h.snapshots++

	s := simulate(uint64(h.snapshots), faults...)
	s.Range = evidence.Range{Start: s.Range.Start.Add(lag), End: s.Range.End.Add(lag)}
	s.Complete = s.Range.End

	for _, e := range s.Entries {
		for i := range e.Times {
			e.Times[i] = e.Times[i].Add(lag)
		}
	}

	var err error
	s.Checkpoint, err = h.state.Encode()
	require.NoError(h.t, err)

	h.state.Advance(s, s.Range.End, nil)
	return s
}

// skip simulates several snapshots with the same faults.
func (h *history) skip(snapshots int, faults ...ledgerFault) {
	for range snapshots {
		h.next(faults...)
	}
}

func TestFaultAfterACreepIsComparedWithTheProfile(t *testing.T) {
	h := newHistory(t)
	h.skip(12)

	creep := ledgerFault{account: query, to: 200, addedSeconds: 0.01}
	s := h.next(creep, ledgerFault{account: query, from: 200, to: ledgerWindows, addedSeconds: 0.5})

	found := incidentIn(t, rca.Analyze(s, rca.Model{}), database)
	assert.Regexp(t, `instead of [56]\.\d+ ms`, found.Diagnosis.Causes[0].Explanation)
}

func TestAdoptedLevelIsComparedWithTheEarlierProfile(t *testing.T) {
	h := newHistory(t)
	h.skip(1)

	slower := ledgerFault{account: selfOf("search"), to: ledgerWindows, addedSeconds: 0.025}
	for range 9 {
		for _, found := range rca.Analyze(h.next(slower), rca.Model{}) {
			if found.Adopted {
				assert.InDelta(t, 0.025, found.Impact.Worst.UsualSeconds, 0.001)
				return
			}
		}
	}

	t.Fatal("the level was not adopted")
}

func TestSlowCallsThatWereAddedRecentlyAreNoFaultOfTheirClient(t *testing.T) {
	h := newHistory(t)
	h.skip(3, ledgerFault{account: query, to: ledgerWindows, calls: 0.1})

	s := h.next(ledgerFault{account: query, from: 40, to: ledgerWindows, addedSeconds: 0.5})

	incidents := rca.Analyze(s, rca.Model{})
	require.Len(t, incidents, 1)
	assert.Equal(t, database, incidents[0].Diagnosis.Causes[0].Entity)
}

func TestRecoveryAfterALongIncidentIsVerifiedByTheProfile(t *testing.T) {
	const fixed = 180

	slow := ledgerFault{account: query, to: ledgerWindows, addedSeconds: 0.5}
	untilFixed := ledgerFault{account: query, to: fixed, addedSeconds: 0.5}

	for name, c := range map[string]struct {
		after ledgerFault
		want  recovery.State
	}{
		"usual speed":         {want: recovery.Recovered},
		"half of the delay":   {after: ledgerFault{account: query, addedSeconds: 0.25}, want: recovery.NotRecovered},
		"another owner fails": {after: ledgerFault{account: selfOf("pay"), failed: 0.8}, want: recovery.NotRecovered},
		"another route fails": {after: ledgerFault{account: selfOf("ads"), failed: 0.8}, want: recovery.NotRecovered},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t)
			h.skip(1)

			found := incidentIn(t, rca.Analyze(h.next(slow), rca.Model{}), database)
			h.skip(3, slow)

			c.after.from = fixed
			c.after.to = ledgerWindows

			s := h.next(untilFixed, c.after)
			found.Window.Fault.End = s.Range.End
			assert.Equal(t, c.want, checkRecovery(s, found, fixed))
		})
	}
}

func TestFewRemainingRequestsAreNoRecovery(t *testing.T) {
	const fixed, remainingShare = 180, 0.05

	s := simulate(1, ledgerFault{account: selfOf("pay"), from: 120, to: fixed, failed: 1})
	found := incidentIn(t, rca.Analyze(s, rca.Model{}), "pay")

	checkout := &s.Entries[1]
	for w := fixed; w < ledgerWindows; w++ {
		checkout.Requests[w] *= remainingShare
		checkout.Timed[w] *= remainingShare

		for _, c := range checkout.Charges {
			c.Calls[w] *= remainingShare
			c.Seconds[w] *= remainingShare
		}
	}

	assert.Equal(t, recovery.NoData, checkRecovery(s, found, fixed))
}
