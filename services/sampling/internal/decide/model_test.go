package decide_test

import (
	"bytes"
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/services/sampling/internal/decide"
)

type proposal struct {
	kind    decide.Kind
	epoch   uint64
	trace   id.Trace
	outcome decide.Outcome
	start   uint32
}

func (p proposal) proposals() *decide.Proposals {
	return &decide.Proposals{
		Kind: p.kind, Epoch: p.epoch, Outcomes: []decide.Outcome{p.outcome},
		Traces: p.trace[:], OutcomeIndexes: []uint32{0}, Starts: []uint32{p.start},
	}
}

// batchOf combines proposals of the same kind and epoch.
func batchOf(proposals []proposal) *decide.Proposals {
	p := &decide.Proposals{Kind: proposals[0].kind, Epoch: proposals[0].epoch}
	indexes := map[decide.Outcome]int{}
	for _, w := range proposals {
		at, ok := indexes[w.outcome]
		if !ok {
			at = len(indexes)
			indexes[w.outcome], p.Outcomes = at, append(p.Outcomes, w.outcome)
		}

		p.Traces, p.OutcomeIndexes, p.Starts = append(p.Traces, w.trace[:]...), append(p.OutcomeIndexes, uint32(at)), append(p.Starts, w.start)
	}
	return p
}

func trace(n uint64) (t id.Trace) {
	binary.BigEndian.PutUint64(t[8:], n)
	return t
}

// genProposals generates proposals of one kind and epoch. A small ID range makes duplicates likely.
func genProposals() *rapid.Generator[[]proposal] {
	return rapid.Custom(func(t *rapid.T) []proposal {
		kind, epoch := rapid.SampledFrom([]decide.Kind{decide.First, decide.First, decide.Upgrade}).Draw(t, "kind"), rapid.Uint64Range(1, 3).Draw(t, "epoch")
		return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) proposal {
			w := proposal{kind: kind, epoch: epoch, trace: trace(rapid.Uint64Range(1, 60).Draw(t, "trace"))}
			w.start = rapid.OneOf(rapid.Uint32Range(950, 1100), rapid.Just(uint32(decide.UnknownStart))).Draw(t, "start")
			w.outcome.Keep = rapid.Bool().Draw(t, "keep")
			w.outcome.Completeness = rapid.Uint8Range(0, decide.MaxCompleteness-1).Draw(t, "completeness")
			w.outcome.Reason = rapid.SampledFrom([]string{"slow", "error", "none"}).Draw(t, "reason")
			if rapid.Bool().Draw(t, "matched") {
				w.outcome.Matched, w.outcome.Policy = true, rapid.SampledFrom([]string{"a", "b"}).Draw(t, "policy")
				w.outcome.Threshold = threshold.Threshold(rapid.Uint64Range(0, 3).Draw(t, "threshold"))
			}
			return w
		}), 1, 30).Draw(t, "proposals")
	})
}

func snapshot(t require.TestingT, s *decide.State) []byte {
	var out bytes.Buffer
	require.NoError(t, s.Snapshot().Save(&out))
	return out.Bytes()
}

// model is a reference implementation that stores decisions in a list, oldest first.
type model struct {
	limits    decide.Limits
	decisions []decide.Decision
	ages      []time.Duration // logical time of each decision
	now       time.Time
	age       time.Duration
	horizon   time.Time
}

func (m *model) find(trace id.Trace) (found decide.Decision) {
	for _, d := range m.decisions {
		if d.Trace == trace {
			found = d
		}
	}
	return found
}

// apply returns the trace's resulting decision and whether w created it.
func (m *model) apply(w proposal, term uint64, now time.Time) (decide.Decision, bool) {
	if now.After(m.now) {
		m.age += min(time.Minute, now.Sub(m.now))
	}
	if m.now = now; m.horizon.After(now) {
		m.horizon = now.Add(-m.limits.Retention)
	}

	old := m.find(w.trace)
	wasDropped := old.Cause != nil && !old.Keep
	upgrade := wasDropped && w.kind == decide.Upgrade && w.outcome.Keep
	if old.Cause != nil && !upgrade {
		return old, false
	}

	isExpired := !m.horizon.IsZero() && w.start != decide.UnknownStart && !time.Unix(int64(w.start), 0).After(m.horizon)
	if old.Cause == nil && isExpired {
		return decide.Decision{Trace: w.trace}, false
	}

	d := decide.Decision{Trace: w.trace, Time: now, Cause: &decide.Cause{Outcome: w.outcome, Epoch: w.epoch, Term: term, Upgraded: upgrade}}
	m.decisions, m.ages = append(m.decisions, d), append(m.ages, m.age)
	for range 2 {
		oldest := m.decisions[0].Time
		if m.age-m.ages[0] <= m.limits.Retention && len(m.decisions) <= m.limits.Decisions {
			break
		}
		if oldest.After(now) {
			oldest = now.Add(-m.limits.Retention)
		}
		if oldest.After(m.horizon) {
			m.horizon = oldest
		}

		m.decisions, m.ages = m.decisions[1:], m.ages[1:]
	}
	return d, true
}

// normalizedCause clears or overrides the fields that do not affect equivalence.
func normalizedCause(d decide.Decision, completeness uint8) (c decide.Cause) {
	c = *d.Cause
	c.Term, c.Upgraded, c.Completeness = 0, false, completeness
	return c
}

func TestStateMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		left, right := decide.New(1), decide.New(2)
		m := &model{limits: decide.DefaultLimits()}
		now := time.Unix(1000, 0).UTC()
		for range rapid.IntRange(1, 25).Draw(t, "steps") {
			now = now.Add(rapid.SampledFrom([]time.Duration{0, time.Millisecond, 1500 * time.Millisecond, 20 * time.Second, 90 * time.Second, -5 * time.Second}).Draw(t, "wait"))
			term := rapid.Uint64Range(1, 2).Draw(t, "term")
			if rapid.IntRange(0, 4).Draw(t, "limit") == 0 {
				m.limits = decide.Limits{Decisions: rapid.IntRange(1, 40).Draw(t, "decisions"), Retention: time.Duration(rapid.IntRange(1, 30).Draw(t, "retention")) * time.Second}
				for _, s := range []*decide.State{left, right} {
					_, err := s.Apply(term, decide.EncodeLimits(m.limits))
					require.NoError(t, err)
				}
			}

			first, second := genProposals().Draw(t, "first"), genProposals().Draw(t, "second")
			result, err := left.Apply(term, decide.EncodeProposals(now, batchOf(first), batchOf(second)))
			require.NoError(t, err)
			var earlier []decide.Earlier
			for i, w := range append(first, second...) {
				// The right replica gets the same proposals one by one.
				_, err := right.Apply(term, decide.EncodeProposals(now, w.proposals()))
				require.NoError(t, err)

				existing, won := m.apply(w, term, now)
				if won {
					continue
				}

				proposed := decide.Cause{Outcome: w.outcome, Epoch: w.epoch}
				isSameDrop := existing.Cause != nil && !existing.Keep && normalizedCause(existing, w.outcome.Completeness) == proposed
				if !isSameDrop {
					earlier = append(earlier, decide.Earlier{Index: i, Decision: existing})
				}
			}
			require.Equal(t, earlier, result.Earlier)
			require.Equal(t, len(m.decisions), left.Len())
			require.Equal(t, m.horizon, left.Horizon())
			bytesLeft := snapshot(t, left)
			require.Equal(t, bytesLeft, snapshot(t, right))
			right, err = decide.Restore(bytes.NewReader(bytesLeft), 3)
			require.NoError(t, err)
		}

		for n := range uint64(61) {
			got, ok := right.Get("", trace(n))
			require.Equal(t, m.find(trace(n)), got)
			require.Equal(t, got.Cause != nil, ok)
		}
	})
}

// This covers shard growth and multiple chunks, for which the model is too slow.
func TestLargeTable(t *testing.T) {
	const limit, batch, steps = 50_000, 1000, 200
	s := decide.New(7)
	_, err := s.Apply(1, decide.EncodeLimits(decide.Limits{Decisions: limit, Retention: time.Hour}))
	require.NoError(t, err)
	var old *decide.Snapshot
	var then []byte
	for step := range uint64(steps) {
		var all []proposal
		for i := range uint64(batch) {
			all = append(all, proposal{trace: trace(step*batch + i), start: decide.UnknownStart, outcome: decide.Outcome{Reason: []string{"a", "b"}[i%2]}})
		}

		_, err := s.Apply(1, decide.EncodeProposals(time.Unix(int64(step), 0), batchOf(all)))
		require.NoError(t, err)
		if step == steps/2 {
			old, then = s.Snapshot(), snapshot(t, s)
		}
	}
	require.Equal(t, limit, s.Len())

	for n := range uint64(batch * steps) {
		d, ok := s.Get("", trace(n))
		require.Equal(t, n >= batch*steps-limit, ok)
		if ok {
			require.Equal(t, []string{"a", "b"}[n%2], d.Reason)
			require.Equal(t, int64(n/batch), d.Time.Unix())
		}
	}
	var later bytes.Buffer
	err = old.Save(&later)
	require.NoError(t, err)
	require.Equal(t, then, later.Bytes(), "later commands modified the snapshot")
}
