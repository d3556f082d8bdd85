package ingest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/embedded"
)

// Each crash loses a random part of the unsynced data, after which all unacknowledged batches are
// redelivered.
func TestExactlyOnceAcrossCrashes(t *testing.T) {
	cfg := testConfig()
	cfg.MaxTemplates = 3
	rapid.Check(t, func(t *rapid.T) {
		fs := vfs.NewCrashableMem()
		open := func() *Ingester {
			st, err := embedded.Open(fs, "logs", smallOptions)
			require.NoError(t, err)
			s, err := New(cfg, deps(), st)
			require.NoError(t, err)
			return s
		}
		s := open()
		senders := []string{"a", "b"}
		sent, done := map[string]uint64{}, map[string]uint64{}
		bodies := map[string][]byte{}
		records := uint64(0)
		crashes := 0
		newJob := func(sender string, position uint64) job {
			records, lines, err := decode(bodies[fmt.Sprint(sender, position)], received)
			require.NoError(t, err)
			return job{sender: sender, position: position, batch: logstore.Batch{Received: received, Logs: records}, lines: lines, done: func() { done[sender] = max(done[sender], position) }}
		}
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			if crashes < 3 && rapid.IntRange(0, 6).Draw(t, "crash") == 0 {
				crashes++
				after := fs.CrashClone(vfs.CrashCloneCfg{
					UnsyncedDataPercent: rapid.IntRange(0, 100).Draw(t, "unsynced"),
					RNG:                 rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)),
				})
				require.NoError(t, s.store.Close())
				fs = after
				s = open()
				for _, sender := range senders {
					for p := done[sender] + 1; p <= sent[sender]; p++ {
						require.NoError(t, s.apply(context.Background(), []job{newJob(sender, p)}))
					}
				}
			}
			var group []job
			for range rapid.IntRange(1, 3).Draw(t, "group") {
				sender := rapid.SampledFrom(senders).Draw(t, "sender")
				sent[sender]++
				lines := rapid.SliceOfN(rapid.SampledFrom([]string{"ann in", "bob out", "x y z", "7", "a b c d", "q=1", ""}), 0, 4).Draw(t, "lines")
				records += uint64(len(lines))
				bodies[fmt.Sprint(sender, sent[sender])] = payload(t, "s", lines...)
				group = append(group, newJob(sender, sent[sender]))
			}
			if rapid.IntRange(0, 4).Draw(t, "lost in the queue") > 0 {
				require.NoError(t, s.apply(context.Background(), group))
				continue
			}
			crashes = min(crashes, 2) // lost batches are only redelivered after a restart
			require.NoError(t, s.store.Close())
			s = open()
			for _, sender := range senders {
				for p := done[sender] + 1; p <= sent[sender]; p++ {
					require.NoError(t, s.apply(context.Background(), []job{newJob(sender, p)}))
				}
			}
		}
		stored, _ := s.store.Size()
		require.EqualValues(t, records, stored)
		require.Equal(t, records, counts(s)["s"])
		page, err := s.store.Search(logstore.Query{Limit: 10_000, ScanLimit: 10_000})
		require.NoError(t, err)
		require.Len(t, page.Logs, int(records))
		require.NoError(t, s.store.Close())
	})
}

type failingStore struct{ logstore.Store }

func (failingStore) Commit(*logstore.Commit) error { return errors.New("disk is gone") }

func TestFailedCommitStopsWithoutAcknowledging(t *testing.T) {
	st, err := embedded.Open(vfs.Default, t.TempDir(), smallOptions)
	require.NoError(t, err)
	s, err := New(testConfig(), deps(), failingStore{st})
	require.NoError(t, err)
	require.NoError(t, s.Push(t.Context(), batch("a", 1, payload(t, "cart", "x"), func() { t.Error("batch was acknowledged") })))
	require.ErrorContains(t, s.Run(t.Context()), "disk is gone")
	require.ErrorContains(t, s.Ready(), "disk is gone")
	require.NoError(t, st.Close())
}
