package decide_test

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/sampling/internal/decide"
)

func apply(t testing.TB, s *decide.State, seconds int64, proposals ...proposal) decide.Result {
	t.Helper()

	result, err := s.Apply(3, decide.EncodeProposals(time.Unix(seconds, 0), batchOf(proposals)))
	require.NoError(t, err)
	return result
}

func keep(n uint64, reason string) proposal {
	return proposal{trace: trace(n), epoch: 1, start: decide.UnknownStart, outcome: decide.Outcome{Keep: true, Reason: reason}}
}

func drop(n uint64, reason string) proposal {
	w := keep(n, reason)
	w.outcome.Keep = false
	return w
}

func upgrade(w proposal) proposal {
	w.kind = decide.Upgrade
	return w
}

func TestDropIsUpgradedOnlyOnce(t *testing.T) {
	s := decide.New(1)
	require.Equal(t, decide.Result{Kept: 1, Dropped: 1}, apply(t, s, 1, drop(1, "probabilistic"), keep(2, "slow")))
	require.Len(t, apply(t, s, 2, keep(1, "error")).Earlier, 1, "only an upgrade may change a drop")
	require.Equal(t, decide.Result{Kept: 1, Upgraded: 1}, apply(t, s, 3, upgrade(keep(1, "error"))))

	for _, w := range []proposal{upgrade(keep(1, "again")), upgrade(drop(1, "probabilistic")), drop(1, "probabilistic")} {
		got := apply(t, s, 4, w)
		require.Len(t, got.Earlier, 1)
		require.Equal(t, "error", got.Earlier[0].Reason)
		require.True(t, got.Earlier[0].Upgraded)
	}
	require.Len(t, apply(t, s, 5, upgrade(drop(2, "probabilistic"))).Earlier, 1, "a keep is final")
}

func TestProposalsAreIdempotent(t *testing.T) {
	s := decide.New(1)
	apply(t, s, 1, drop(1, "probabilistic"))
	apply(t, s, 2, upgrade(keep(1, "error")))
	retry := apply(t, s, 3, upgrade(keep(1, "error"))) // after a lost response
	require.Equal(t, decide.Result{Earlier: retry.Earlier}, retry, "nothing is decided again")
	require.Len(t, retry.Earlier, 1)
	require.True(t, retry.Earlier[0].Keep)
}

func TestExpiredTraceIsNotDecidedAgain(t *testing.T) {
	s := decide.New(1)
	_, err := s.Apply(1, decide.EncodeLimits(decide.Limits{Decisions: 2, Retention: time.Hour}))
	require.NoError(t, err)

	started := func(w proposal, at uint32) proposal { w.start = at; return w }
	require.Empty(t, apply(t, s, 100, started(drop(1, "probabilistic"), 5)).Earlier, "no horizon before the first eviction")
	apply(t, s, 101, drop(2, "probabilistic"))
	apply(t, s, 102, drop(3, "probabilistic")) // evicts trace 1
	got := apply(t, s, 103, started(keep(1, "error"), 100), upgrade(started(keep(9, "error"), 99)), started(keep(4, "error"), 101))
	require.Equal(t, []decide.Earlier{{Index: 0, Decision: decide.Decision{Trace: trace(1)}}, {Index: 1, Decision: decide.Decision{Trace: trace(9)}}}, got.Earlier)
	require.Equal(t, 1, got.Kept)
}

func TestClockJumpDoesNotAffectRetention(t *testing.T) {
	const right, wrong = 1_000_000, 900_000_000
	s := decide.New(1)
	_, err := s.Apply(1, decide.EncodeLimits(decide.Limits{Decisions: 10, Retention: time.Hour}))
	require.NoError(t, err)

	recent := func(n uint64) proposal {
		w := drop(n, "probabilistic")
		w.start = right + 1
		return w
	}
	for n := range uint64(5) {
		require.Empty(t, apply(t, s, right, recent(n)).Earlier)
	}

	for n := range uint64(5) {
		require.Empty(t, apply(t, s, wrong, recent(10+n)).Earlier)
	}
	require.Equal(t, 10, s.Len())

	for n := range uint64(10) { // evict all earlier decisions
		require.Empty(t, apply(t, s, right+2, recent(20+n)).Earlier)
	}
	require.Equal(t, int64(right), s.Horizon().Unix())
}

func TestMalformedCommandChangesNothing(t *testing.T) {
	s := decide.New(1)
	before := snapshot(t, s)
	encoded := decide.EncodeProposals(time.Unix(1, 0), batchOf([]proposal{keep(1, "none"), drop(2, "slow")}))
	head := len(decide.EncodeProposals(time.Unix(1, 0)))
	for n := range encoded {
		if n == head {
			continue // a valid command without proposals
		}

		_, err := s.Apply(1, encoded[:n])
		require.Error(t, err, "%d bytes", n)
	}

	for _, l := range []decide.Limits{{}, {Decisions: decide.MaxLimit + 1, Retention: 1}, {Decisions: 1, Retention: decide.MaxRetention + 1}} {
		_, err := s.Apply(1, decide.EncodeLimits(l))
		require.ErrorContains(t, err, "must be between 1 and")
	}
	require.Equal(t, before, snapshot(t, s))
}

func TestRejectsCorruptSnapshot(t *testing.T) {
	s := decide.New(1)
	apply(t, s, 1, keep(1, "none"), drop(2, "slow"))
	encoded := snapshot(t, s)
	for i := range encoded {
		corrupted := bytes.Clone(encoded)
		corrupted[i] ^= 1
		_, err := decide.Restore(bytes.NewReader(corrupted), 1)
		require.Error(t, err, "byte %d", i)
		_, err = decide.Restore(bytes.NewReader(encoded[:i]), 1)
		require.Error(t, err, "%d bytes", i)
	}

	rest := bytes.NewReader(append(bytes.Clone(encoded), "more"...))
	_, err := decide.Restore(rest, 1)
	require.NoError(t, err)
	require.Equal(t, 4, rest.Len(), "Restore must not read past the snapshot")
}

func FuzzCommand(f *testing.F) {
	f.Add(decide.EncodeProposals(time.Unix(1, 0), batchOf([]proposal{keep(1, "none"), drop(2, "slow")})))
	f.Add(decide.EncodeLimits(decide.Limits{Decisions: 1, Retention: time.Second}))
	f.Fuzz(func(t *testing.T, command []byte) {
		s := decide.New(1)
		apply(t, s, 1, drop(1, "none"))
		before := snapshot(t, s)
		_, err := s.Apply(1, command)
		after := snapshot(t, s)
		if err != nil {
			require.Equal(t, before, after)
		}

		restored, err := decide.Restore(bytes.NewReader(after), 2)
		require.NoError(t, err)
		require.Equal(t, after, snapshot(t, restored))
	})
}

func FuzzSnapshot(f *testing.F) {
	s := decide.New(1)
	apply(f, s, 1, keep(1, "none"), drop(2, "slow"))
	f.Add(snapshot(f, s)[8:])
	f.Fuzz(func(t *testing.T, content []byte) {
		restored, err := decide.Restore(bytes.NewReader(framed(content)), 1)
		if err == nil {
			apply(t, restored, 1, keep(3, "none"))
		}
	})
}

// framed adds a valid length and checksum so that the fuzzer reaches the record decoder.
func framed(content []byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(content)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(content, crc32.MakeTable(crc32.Castagnoli)))
	return append(b, content...)
}
