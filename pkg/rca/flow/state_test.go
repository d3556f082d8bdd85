package flow

import (
	"bytes"
	"encoding/gob"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const tracesPerHour = 1200

func skipPayment(s *shop) { s.orders.calls = s.orders.calls[:2] }

func changesIn(s *evidence.Snapshot) []Change {
	var state State
	state.Advance(s, s.Traces[len(s.Traces)-1].Start)

	return state.Changes()
}

// stream advances a state as the service does: each snapshot has only recent traces, and the state is stored between them.
func stream(t *testing.T, all *evidence.Snapshot, interval time.Duration) *State {
	t.Helper()

	state := new(State)

	for at := all.Traces[0].Start; at <= all.Traces[len(all.Traces)-1].Start; at = at.Add(interval) {
		covered := evidence.Range{Start: at.Add(-evidence.History), End: at.Add(interval)}

		s := *all
		s.Traces = filter(all.Traces, func(t evidence.Trace) bool { return covered.Contains(t.Start) })
		state.Advance(&s, covered.End)

		var stored bytes.Buffer
		require.NoError(t, gob.NewEncoder(&stored).Encode(state))

		state = new(State)
		require.NoError(t, gob.NewDecoder(&stored).Decode(state))
	}
	return state
}

func TestChangeOutlastsTheTracesOfItsBaseline(t *testing.T) {
	for _, fault := range []func(*shop){skipPayment, logError, loseContext} {
		r := recording{before: 100, during: tracesPerHour / 2, after: 50, fault: fault}

		for _, interval := range []time.Duration{7 * time.Second, 10 * time.Minute} {
			changes := stream(t, r.snapshot(), interval).Changes()

			require.Len(t, changes, 1)
			assert.Equal(t, r.window().Fault, changes[0].Range)
			assert.False(t, changes[0].Ongoing || changes[0].Adopted)
			assert.Equal(t, changesIn(r.snapshot()), changes)
		}
	}
}

func TestLastingChangeIsAdoptedOnce(t *testing.T) {
	r := recording{before: 100, during: 3 * tracesPerHour, fault: skipPayment}

	changes := stream(t, r.snapshot(), time.Minute).Changes()

	require.Len(t, changes, 1)
	assert.True(t, changes[0].Adopted)
	assert.InDelta(t, time.Hour, changes[0].Range.Duration(), float64(time.Minute))
}

func TestChangeOfAnUnusedOperationEndsWithItsLastRequest(t *testing.T) {
	r := recording{before: 100, during: 20, after: 2 * tracesPerHour, fault: skipPayment, usual: func(s *shop) {
		if s.sequence >= 120 {
			s.web = s.ads
		}
	}}

	changes := changesIn(r.snapshot())

	require.Len(t, changes, 1)
	assert.Equal(t, r.window().Fault, changes[0].Range)
	assert.False(t, changes[0].Ongoing || changes[0].Adopted)
}

func TestProfileRemembersARarePath(t *testing.T) {
	r := recording{before: 2 * tracesPerHour, during: 5, after: 20, fault: logError}
	require.Len(t, stream(t, r.snapshot(), time.Minute).Changes(), 1)

	// The last snapshots do not have these requests.
	r.usual = func(s *shop) {
		if s.sequence < 3*tracesPerHour/2 && s.sequence%8 == 0 {
			logError(s)
		}
	}

	assert.Empty(t, stream(t, r.snapshot(), time.Minute).Changes())
}

func TestChangeIsNotLearned(t *testing.T) {
	r := recording{before: 100, usual: func(s *shop) {
		if s.sequence%50 >= 44 {
			skipPayment(s)
		}
	}}

	assert.Len(t, changesIn(r.snapshot()), 2)
}

func TestChangeInOneReplicaRarelyEndsEarly(t *testing.T) {
	const seeds, allowed = 50, 3

	ended := 0

	for seed := range uint64(seeds) {
		r := recording{before: 200, during: 600, seed: seed, fault: func(s *shop) {
			if s.random.IntN(3) == 0 {
				skipPayment(s)
			}
		}}

		changes := changesIn(r.snapshot())
		require.NotEmpty(t, changes)

		if !changes[0].Ongoing {
			ended++
		}
	}

	assert.LessOrEqual(t, ended, allowed)
}

func TestGradualShiftBetweenBranchesIsNoChange(t *testing.T) {
	r := recording{before: tracesPerHour, during: 3 * tracesPerHour, usual: func(s *shop) {
		if s.random.Float64() < max(0.05, float64(s.sequence-tracesPerHour)/(3*tracesPerHour)) {
			skipPayment(s)
		}
	}}

	assert.Empty(t, changesIn(r.snapshot()))
}

func TestNewIdentityOfACalleeIsNoChange(t *testing.T) {
	var state State
	state.Advance(recording{before: 100}.snapshot(), timeOf(100))

	renamed := recording{before: 200, usual: func(s *shop) { s.db.entity = "postgres" }}
	state.Advance(renamed.snapshot(), timeOf(200))

	assert.Empty(t, state.Changes())
}

func TestChangeIsFoundAmongSpanNamesWithIDs(t *testing.T) {
	r := recording{
		before: 600, during: 30, fault: skipPayment,
		usual: func(s *shop) { s.db.name = "GET cart:" + strconv.Itoa(s.sequence) },
	}

	changes := changesIn(r.snapshot())

	require.Len(t, changes, 1)
	assert.Equal(t, r.window().Fault, changes[0].Range)
}

func TestStateIsBounded(t *testing.T) {
	r := recording{
		before: 6000, during: 10, fault: skipPayment,
		usual: func(s *shop) { s.web.name = "GET /users/" + strconv.Itoa(s.sequence) },
	}

	var state State
	state.Advance(r.snapshot(), r.window().Fault.End)

	assert.Less(t, len(state.Subjects), maxSize/10)
	assert.Len(t, state.Changes(), 1)
}

func TestCacheThatFillsIsNoChange(t *testing.T) {
	const seeds, allowed = 20, 2

	changes := 0

	for seed := range uint64(seeds) {
		cached := map[int]bool{}
		r := recording{before: 600, seed: seed, usual: func(s *shop) {
			key := s.random.IntN(100)
			if cached[key] {
				skipPayment(s)
			}

			cached[key] = true
		}}

		changes += len(changesIn(r.snapshot()))
	}

	assert.LessOrEqual(t, changes, allowed)
}

func TestStatementsWithOneSpanNameAreDistinctSteps(t *testing.T) {
	r := recording{before: 40, during: 20, fault: skipPayment, usual: func(s *shop) {
		s.orders.calls = nil

		for _, query := range []string{"SELECT ?", "INSERT INTO orders VALUES (?)", "INSERT INTO audit VALUES (?)"} {
			call := store("db", "sql.conn.exec")
			call.query = query
			s.orders.calls = append(s.orders.calls, call)
		}
	}}

	assert.Len(t, changesIn(r.snapshot()), 1)
}

func TestCallWithoutSpansIsNoSelfTime(t *testing.T) {
	r := recording{
		before: 40, during: 30,
		usual: func(s *shop) { s.mail.self = 200 * ms },
		fault: func(s *shop) {
			s.orders.calls = s.orders.calls[:3]
			s.orders.self += s.mail.self
		},
	}

	checkSymptoms(t, r.snapshot(), r.window(), "code_path orders")
}

func TestChangeMayContinueUntilRequestsAreUsual(t *testing.T) {
	r := recording{before: 40, during: 20, after: 20, fault: skipPayment}

	var state State

	assert.Empty(t, state.Advance(r.snapshot(), timeOf(41)))
	assert.True(t, state.MayContinue("orders", r.window().Fault))
	assert.False(t, state.MayContinue("web", r.window().Fault))

	assert.Len(t, state.Advance(r.snapshot(), timeOf(80)), 2)
	assert.False(t, state.MayContinue("orders", r.window().Fault))
}
