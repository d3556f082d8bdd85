package wal

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// workload tracks concurrent appends and releases across repeated crashes.
type workload struct {
	seed uint64

	mu        sync.Mutex          // guards the fields below
	attempted map[string]struct{} // every payload passed to Append
	acked     map[uint64]string   // acknowledged
	highest   uint64
	released  [2]uint64 // highest position passed to Release, per checkpoint
	err       error
}

// run appends until power is lost.
func (w *workload) run(log *Log, appender int) {
	rng := rand.New(rand.NewPCG(w.seed, uint64(appender)))
	checkpoints := [2]*Checkpoint{log.defaultCheckpoint, log.defaultCheckpoint}
	if m, err := log.Checkpoint("second"); err == nil {
		checkpoints[1] = m
	}

	for i := 0; ; i++ {
		data := fmt.Sprintf("%d/%d/%d %s", w.seed, appender, i, strings.Repeat("x", rng.IntN(700)))
		w.mu.Lock()
		w.attempted[data] = struct{}{}
		w.mu.Unlock()

		p, err := log.Append(context.Background(), rng.IntN(5), []byte(data))
		if err == nil {
			w.acknowledge(p, data)
		} else if !errors.Is(err, ErrFull) {
			return
		}
		if err == nil && rng.IntN(4) > 0 {
			continue
		}
		if err := w.release(checkpoints, rng); err != nil {
			return
		}
	}
}

func (w *workload) acknowledge(p uint64, data string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if previous, ok := w.acked[p]; ok && w.err == nil {
		w.err = fmt.Errorf("position %d was assigned to both %.20q and %.20q", p, previous, data)
	}

	w.acked[p] = data
	w.highest = max(w.highest, p)
}

func (w *workload) release(checkpoints [2]*Checkpoint, rng *rand.Rand) error {
	i := rng.IntN(len(checkpoints))
	w.mu.Lock()
	to := w.highest - min(w.highest, rng.Uint64N(20))
	w.released[i] = max(w.released[i], to)
	if checkpoints[0] == checkpoints[1] { // power was lost before the second checkpoint was created
		w.released[0] = max(w.released[0], to)
	}
	w.mu.Unlock()
	return checkpoints[i].Release(to)
}

// check verifies the records recovered after a crash.
func (w *workload) check(records []Record) error {
	if w.err != nil {
		return w.err
	}

	read := make(map[uint64]string)
	for _, r := range records {
		if _, ok := w.attempted[string(r.Data)]; !ok {
			return fmt.Errorf("record %d has unexpected content %.20q", r.Position, r.Data)
		}

		read[r.Position] = string(r.Data)
		w.highest = max(w.highest, r.Position)
	}

	for p, data := range w.acked {
		previous, ok := read[p]
		changed := ok && previous != data
		lost := !ok && p > min(w.released[0], w.released[1])
		if changed || lost {
			return fmt.Errorf("record %d is %.20q, stored %.20q, released %v", p, previous, data, w.released)
		}
	}
	return nil
}

// Power is lost at a random disk operation, possibly during Open.
func TestRepeatedPowerLossKeepsAcknowledgedRecords(t *testing.T) {
	const crashes = 200
	l := &workload{attempted: make(map[string]struct{}), acked: make(map[uint64]string)}
	d := newMemDisk()
	for l.seed = range crashes {
		rng := rand.New(rand.NewPCG(l.seed, crashes))
		d.stepsLeft, d.tornBytes = rng.IntN(400), rng.IntN(2000)
		if log, err := open(d, memoryOptions(t)); err == nil {
			var wg sync.WaitGroup
			for appender := range 3 {
				wg.Go(func() { l.run(log, appender) })
			}
			wg.Wait()
			require.ErrorIs(t, log.Close(), errPowerLoss)
		}

		d = d.crash(randomCrash(rng))
		log, err := open(d, memoryOptions(t))
		require.NoError(t, err, "crash %d", l.seed)
		records := mustReadAll(t, log, 1)
		require.NoError(t, l.check(records), "crash %d", l.seed)
		// The last, unacknowledged group may be partially written, which counts as corruption.
		require.LessOrEqual(t, log.Stats().Corruptions, uint64(1), "crash %d", l.seed)
		require.NoError(t, log.Close())
	}
	t.Logf("%d records acknowledged", len(l.acked))
}

func memoryOptions(t *testing.T) Options {
	o := modelOptions
	require.NoError(t, o.normalize())
	return o
}

func TestLossStatisticsAreExact(t *testing.T) {
	corruptions := map[string]func(rng *rand.Rand, d *memDisk){
		"torn tail": func(rng *rand.Rand, d *memDisk) {
			f := d.files[segmentNames(d)[len(segmentNames(d))-1]]
			f.data = f.data[:headerBytes+rng.IntN(1000)]
		},
		"flipped byte": func(rng *rand.Rand, d *memDisk) {
			d.flip(segmentNames(d)[rng.IntN(3)], headerBytes+rng.IntN(3000), 1)
		},
		"truncated segment": func(rng *rand.Rand, d *memDisk) {
			f := d.files[segmentNames(d)[rng.IntN(3)]]
			f.data = f.data[:rng.IntN(3000)]
		},
		"missing segment": func(rng *rand.Rand, d *memDisk) {
			delete(d.files, segmentNames(d)[rng.IntN(3)])
		},
	}
	for name, corrupt := range corruptions {
		for seed := range uint64(50) {
			t.Run(fmt.Sprintf("%s/%d", name, seed), func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 1))
				d := newMemDisk()
				l := openMemory(t, d, Options{})

				for l.Stats().Segments < 4 || rng.IntN(3) > 0 {
					mustAppend(t, l, rng.IntN(5), strings.Repeat("x", rng.IntN(900)))
				}

				before := mustReadAll(t, l, 1)
				require.NoError(t, l.Close())
				corrupt(rng, d)

				l = openMemory(t, d, Options{})
				after := mustReadAll(t, l, 1)
				var want, got Stats

				for _, r := range before {
					if !slices.ContainsFunc(after, func(other Record) bool { return other.Position == r.Position }) {
						want.LostRecords++
						want.LostWeight += r.Weight
					}
				}

				got.LostRecords, got.LostWeight = l.Stats().LostRecords, l.Stats().LostWeight
				require.Equal(t, want, got)
				require.Greater(t, mustAppend(t, l, 1, "next"), before[len(before)-1].Position)
			})
		}
	}
}
