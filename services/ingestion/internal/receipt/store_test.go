package receipt_test

import (
	"crypto/sha256"
	"encoding/base64"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

func digest(text string) receipt.Digest { return sha256.Sum256([]byte(text)) }

func batch(n uint64) receipt.Batch {
	return receipt.Batch{Stream: "cart", Sequence: n, Signal: handoffv1.Signal_SIGNAL_TRACES}
}

func signer(t require.TestingT, name string) *receipt.Signer {
	s, err := receipt.NewSigner(name, seed(name))
	require.NoError(t, err)
	return s
}

func ring(t require.TestingT, names ...string) receipt.Keyring {
	keys := map[string]string{}
	for _, name := range names {
		keys[name] = signer(t, name).PublicKey()
	}

	k, err := receipt.NewKeyring(keys)
	require.NoError(t, err)
	return k
}

// seconds is one second in nanoseconds, a valid signing time.
const seconds = int64(time.Second)

func at(ns int64) time.Time { return time.Unix(0, ns) }

// sign uses a new Store each time, so it can equivocate. The time increases with the sequence
// number.
func sign(t require.TestingT, instance string, b receipt.Batch, contents string) receipt.Receipt {
	return signAt(t, seconds+int64(b.Sequence), instance, b, contents)
}

func signAt(t require.TestingT, ns int64, instance string, b receipt.Batch, contents string) receipt.Receipt {
	r, _, err := receipt.NewStore(signer(t, instance), receipt.Keyring{}, 1).Sign(at(ns), b, digest(contents))
	require.NoError(t, err)
	return r
}

func add(t require.TestingT, w *receipt.Store, r receipt.Receipt) *receipt.Contradiction {
	found, err := w.Add(r)
	require.NoError(t, err)
	require.LessOrEqual(t, len(found), 1)
	if len(found) == 0 {
		return nil
	}
	return found[0]
}

func retained(w *receipt.Store) int {
	batches, _ := w.Counts()
	return batches
}

func TestMatchingReceipts(t *testing.T) {
	w := receipt.NewStore(signer(t, "a"), ring(t, "a", "b", "c"), 10)
	require.Nil(t, add(t, w, sign(t, "b", batch(1), "x")))
	r, c, err := w.Sign(at(seconds), batch(1), digest("x"))
	require.NoError(t, err)
	require.Nil(t, c)
	require.Nil(t, add(t, w, r), "the local receipt is echoed")
	require.Nil(t, add(t, w, sign(t, "c", batch(1), "x")))
	require.Nil(t, add(t, w, sign(t, "c", batch(2), "y")), "another batch")
}

func TestTwoInstancesTie(t *testing.T) {
	for _, names := range [][]string{{"b"}, {"a", "b"}, {"a", "b", "c"}} {
		w := receipt.NewStore(signer(t, "a"), ring(t, names...), 10)
		own, _, err := w.Sign(at(seconds), batch(1), digest("x"))
		require.NoError(t, err)
		conflicting := sign(t, "b", batch(1), "y")
		c := add(t, w, conflicting)
		require.NotNil(t, c)
		require.Empty(t, c.Suspects)
		require.Equal(t, []string{"a", "b"}, c.Instances())
		require.True(t, c.First)
		require.Equal(t, []receipt.Receipt{own}, w.Conflicting(conflicting))
		require.Empty(t, w.Conflicting(own))

		for _, part := range []string{"a at 1970-01-01T00:00:01Z: sha256 2d711642b726b044", "b at 1970", "signed " + base64.StdEncoding.EncodeToString(conflicting.Signature[:])} {
			require.Contains(t, c.Evidence(), part)
		}
		require.Equal(t, "batch 1 of cart: a signed 2d711642, b signed a1fce436; no majority", c.String())
		require.Nil(t, add(t, w, conflicting), "reported once")
	}
}

func TestMajorityIdentifiesSuspect(t *testing.T) {
	w := receipt.NewStore(signer(t, "a"), ring(t, "a", "b", "c"), 10)
	require.Nil(t, add(t, w, sign(t, "b", batch(1), "y")))
	_, c, err := w.Sign(at(seconds), batch(1), digest("x"))
	require.NoError(t, err)
	require.Empty(t, c.Suspects, "still a tie")
	require.True(t, c.First)
	c = add(t, w, sign(t, "c", batch(1), "x"))
	require.Equal(t, []string{"b"}, c.Suspects)
	require.False(t, c.First, "the conflict was already known")
	require.Empty(t, c.Equivocators)
	require.Equal(t, []int{2, 3}, []int{c.Agreed, c.Known})
	require.Contains(t, c.String(), "; 2 of 3 agree against b")
}

func TestThreeDigestsTie(t *testing.T) {
	w := receipt.NewStore(nil, ring(t, "a", "b", "c"), 10)
	for _, name := range []string{"a", "b"} {
		add(t, w, sign(t, name, batch(1), name))
	}

	c := add(t, w, sign(t, "c", batch(1), "c"))
	require.Empty(t, c.Suspects)
	require.Equal(t, []string{"a", "b", "c"}, c.Instances())
}

func TestEquivocatorIsSuspect(t *testing.T) {
	w := receipt.NewStore(nil, ring(t, "a", "b"), 10)
	require.Nil(t, add(t, w, sign(t, "b", batch(1), "x")))
	c := add(t, w, sign(t, "b", batch(1), "y"))
	require.Equal(t, []string{"b"}, c.Suspects)
	require.Equal(t, []string{"b"}, c.Equivocators)
	require.Contains(t, c.String(), "; b signed both")
	require.Nil(t, add(t, w, sign(t, "b", batch(1), "z")), "a third digest adds nothing")
	c = add(t, w, sign(t, "a", batch(1), "x"))
	require.Equal(t, []string{"b"}, c.Suspects, "a is not suspected")
}

func TestSignRejectsSecondDigest(t *testing.T) {
	w := receipt.NewStore(signer(t, "a"), ring(t), 10)
	first, _, err := w.Sign(at(seconds), batch(1), digest("x"))
	require.NoError(t, err)
	again, c, err := w.Sign(at(seconds), batch(1), digest("x"))
	require.NoError(t, err)
	require.Nil(t, c)
	require.Equal(t, first, again)

	_, _, err = w.Sign(at(seconds), batch(1), digest("y"))
	require.ErrorIs(t, err, receipt.ErrChanged)
	require.EqualError(t, err, `batch 1 of "cart": batch was resent with different contents`)
}

func TestEvictionIsPerInstance(t *testing.T) {
	w := receipt.NewStore(nil, ring(t, "a", "b"), 3)
	require.Nil(t, add(t, w, sign(t, "a", batch(1), "x")))

	for n := range uint64(20) {
		require.Nil(t, add(t, w, sign(t, "b", batch(100+n), "x")))
	}
	require.Equal(t, 4, retained(w))
	require.NotNil(t, add(t, w, signAt(t, 2*seconds, "b", batch(1), "y")), "a's receipt is retained")
	require.Nil(t, add(t, w, sign(t, "a", batch(100), "y")), "b's oldest receipt was evicted")
}

func TestStaleReceiptsEvictNothing(t *testing.T) {
	w := receipt.NewStore(nil, ring(t, "a", "b"), 3)
	var old []receipt.Receipt
	for n := range uint64(20) {
		r := sign(t, "a", batch(n), "x")
		require.Nil(t, add(t, w, r))
		old = append(old, r)
	}

	found, err := w.Add(old...)
	require.NoError(t, err)
	require.Empty(t, found)

	_, stale := w.Counts()
	require.EqualValues(t, 17, stale)
	require.NotNil(t, add(t, w, sign(t, "b", batch(19), "y")), "the latest receipt is retained")
}

func TestOwnReceiptIsRestoredAfterRestart(t *testing.T) {
	before := sign(t, "a", batch(1), "x")
	w := receipt.NewStore(signer(t, "a"), ring(t, "a"), 10)
	require.Nil(t, add(t, w, before))
	_, _, err := w.Sign(at(1), batch(1), digest("y"))
	require.ErrorIs(t, err, receipt.ErrChanged)
	next, _, err := w.Sign(at(1), batch(2), digest("y"))
	require.NoError(t, err)
	require.Greater(t, next.Time, before.Time, "time increases despite the clock step")
}

func TestConcurrentSignAndAdd(t *testing.T) {
	w := receipt.NewStore(signer(t, "a"), ring(t, "a", "b"), 1000)
	var wg sync.WaitGroup
	var found atomic.Int32
	for worker := range 4 {
		wg.Go(func() {
			for n := range uint64(20) {
				var c *receipt.Contradiction
				if worker%2 == 0 {
					_, c, _ = w.Sign(at(seconds), batch(n), digest("x"))
				} else {
					c = add(t, w, sign(t, "b", batch(n), "y"))
				}
				if c != nil {
					found.Add(1)
				}
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 20, found.Load(), "each contradiction is reported once")
}

func BenchmarkSignAndAdd(b *testing.B) {
	w := receipt.NewStore(nil, ring(b, "a"), 100)
	for n := uint64(0); b.Loop(); n++ {
		add(b, w, sign(b, "a", batch(n), "x"))
	}
}
