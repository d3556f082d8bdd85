package rca_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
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
