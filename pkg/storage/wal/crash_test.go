package wal

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// event is a log operation, stamped with the length of the disk journal at the time.
type event struct {
	steps    int
	appended Record    // append started, if Data is set
	acked    uint64    // position returned by Append
	released [2]uint64 // requested position of each checkpoint
}

// script records the operations of a log on a journaling disk.
type script struct {
	log         *Log
	checkpoints [2]*Checkpoint
	disk        *memDisk
	events      []event
}

func (s *script) record(h event) {
	s.disk.withLock(func() { h.steps = len(s.disk.journal) })
	s.events = append(s.events, h)
}

// append stores a record whose payload starts with its position.
func (s *script) append(t *testing.T, position uint64, size int) {
	data := fmt.Sprintf("%d %s", position, strings.Repeat("x", size))
	s.record(event{appended: Record{Position: position, Weight: position % 3, Data: []byte(data)}})
	require.Equal(t, position, mustAppend(t, s.log, int(position%3), data))
	s.record(event{acked: position})
}

func (s *script) release(t *testing.T, checkpoint int, position uint64) {
	h := event{}
	h.released[checkpoint] = position
	s.record(h)
	require.NoError(t, s.checkpoints[checkpoint].Release(position))
}

// runScript writes four 4 KiB segments while advancing two checkpoints, then closes the log.
func runScript(t *testing.T) *script {
	s := &script{disk: newMemDisk()}
	s.disk.journaling = true
	s.log = openMemory(t, s.disk, Options{})
	s.checkpoints[0] = s.log.defaultCheckpoint
	var err error
	s.checkpoints[1], err = s.log.Checkpoint("second")
	require.NoError(t, err)

	sizes := []int{700, 0, 1300, 513, 900, 60, 1, 1100, 400, 33, 1700, 800, 5, 250, 1200, 600}
	for i, size := range sizes {
		position := uint64(i + 1)
		s.append(t, position, size)
		if i%3 == 2 {
			s.release(t, 0, position-1)
		}
		if i%5 == 4 {
			s.release(t, 1, position-2)
		}
	}
	require.Greater(t, s.log.Stats().Position/4, uint64(3))
	require.NoError(t, s.log.Close())
	return s
}

// expectation describes the state required after a crash at a given step.
type expectation struct {
	attempted map[uint64]Record
	acked     uint64    // highest acknowledged position
	released  [2]uint64 // may or may not survive the crash
}

func (s *script) expectedAt(steps int) expectation {
	p := expectation{attempted: make(map[uint64]Record)}
	for _, h := range s.events {
		if h.steps > steps {
			break
		}
		if h.appended.Data != nil {
			p.attempted[h.appended.Position] = h.appended
		}

		p.acked = max(p.acked, h.acked)
		for i := range p.released {
			p.released[i] = max(p.released[i], h.released[i])
		}
	}
	return p
}

// verify recovers the log on d and compares it with the expectation.
func (e expectation) verify(d *memDisk) error {
	o := modelOptions
	if err := o.normalize(); err != nil {
		return err
	}

	l, err := open(d, o)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }() // cannot fail on this disk

	records, err := readAll(l, 1)
	if err != nil {
		return err
	}

	read := make(map[uint64]bool)
	for _, r := range records {
		want, ok := e.attempted[r.Position]
		if !ok || string(want.Data) != string(r.Data) || want.Weight != r.Weight {
			return fmt.Errorf("record %d has unexpected content (%d bytes)", r.Position, len(r.Data))
		}

		read[r.Position] = true
	}

	for position := min(e.released[0], e.released[1]) + 1; position <= e.acked; position++ {
		if !read[position] {
			return fmt.Errorf("acknowledged record %d is missing", position)
		}
	}

	for i, m := range l.Checkpoints() {
		if m.Released > e.released[i] {
			return fmt.Errorf("checkpoint %q is at %d, want at most %d", m.Name, m.Released, e.released[i])
		}
	}
	if s := l.Stats(); s.Corruptions+s.LostRecords+s.LostWeight > 0 {
		return fmt.Errorf("unexpected corruption: %+v", s)
	}

	next, err := l.Append(context.Background(), 1, []byte("next"))
	if err != nil {
		return err
	}
	if next <= e.acked {
		return fmt.Errorf("position %d was assigned after %d", next, e.acked)
	}

	for _, r := range records {
		if next <= r.Position {
			return fmt.Errorf("position %d was assigned after %d was read", next, r.Position)
		}
	}
	return nil
}

// The test simulates a process crash and a power loss at every disk operation and after every byte
// of every write.
func TestIntegrationCrashAtEveryByte(t *testing.T) {
	s := runScript(t)
	journal := s.disk.journal
	const parts = 8
	for part := range parts {
		t.Run(fmt.Sprintf("part %d", part), func(t *testing.T) {
			t.Parallel()

			before := newMemDisk()
			for i, step := range journal {
				p := s.expectedAt(i)
				for n := 0; i%parts == part && n <= step.bytes; n++ {
					for name, w := range crashModes(i, n) {
						d := before.clone()
						if step.bytes > 0 {
							step.do(d, n)
						}
						require.NoError(t, p.verify(d.crash(w)), "step %d of %d, byte %d, %s", i, len(journal), n, name)
					}
				}
				step.do(before, step.bytes)
			}
		})
	}
}

// crashModes returns the crashes to simulate at byte n of a step. Modes that do not depend on n are
// returned only for byte 0.
func crashModes(step, n int) map[string]crashMode {
	out := map[string]crashMode{
		"process crash":                 {keepAll, keepAll, allSectors},
		"random unsynced data survives": randomCrash(rand.New(rand.NewPCG(uint64(step), uint64(n)))),
	}
	if n == 0 {
		out["only synced data survives"] = crashMode{keepNone, keepNone, allSectors}
		out["directory changes are lost"] = crashMode{keepNone, keepAll, allSectors}
	}
	return out
}
