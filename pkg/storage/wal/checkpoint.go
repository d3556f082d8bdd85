package wal

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Checkpoint tracks the progress of one consumer. The log retains all later records, so the
// consumer can resume reading at Released()+1. It is safe for concurrent use.
type Checkpoint struct {
	log  *Log
	name string
	file slotFile

	cursor  cursor // Log.mu guards this field and the next
	deleted bool
}

// CheckpointStats describes the position and backlog of a checkpoint.
type CheckpointStats struct {
	Name          string // empty for the default checkpoint
	Released      uint64
	ReleasedTotal uint64 // cumulative weight through Released; see Record.Total

	Bytes   int64  // backlog size, including record headers
	Records uint64 // backlog records
	Weight  uint64 // backlog weight
}

// Checkpoint returns the named checkpoint, creating it if necessary. A name has 1 to 64 characters
// from a-z, 0-9 and -. A new checkpoint starts at the default checkpoint, since older records may
// have been deleted. It is durable on return and retains records, across restarts, until it is
// deleted. After Close the error is ErrClosed.
func (l *Log) Checkpoint(name string) (*Checkpoint, error) {
	if !validCheckpointName(name) {
		return nil, fmt.Errorf("checkpoint name must match [a-z0-9-]{1,64}, got %q", name)
	}
	l.releaseMu.Lock()
	defer l.releaseMu.Unlock()
	if c, err := l.lookup(name); c != nil || err != nil {
		return c, err
	}
	l.mu.Lock()
	c := l.newCheckpoint(name)
	c.cursor = l.defaultCheckpoint.cursor
	s := c.slot()
	l.mu.Unlock()
	if err := c.file.create(s); err != nil {
		return nil, fmt.Errorf("create checkpoint %s: %w", name, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addCheckpoint(c)
	return c, nil
}

func (l *Log) newCheckpoint(name string) *Checkpoint {
	c := &Checkpoint{log: l, name: name}
	c.file = slotFile{disk: l.disk, name: c.fileName()}
	return c
}

// lookup returns the named checkpoint, or nil if it does not exist.
func (l *Log) lookup(name string) (*Checkpoint, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, fmt.Errorf("checkpoint %s: %w", name, ErrClosed)
	}

	for _, c := range l.checkpoints {
		if c.name == name {
			return c, nil
		}
	}
	return nil, nil
}

// addCheckpoint inserts a checkpoint in name order. The caller must hold mu.
func (l *Log) addCheckpoint(c *Checkpoint) {
	at, _ := slices.BinarySearchFunc(l.checkpoints, c.name, func(c *Checkpoint, name string) int { return cmp.Compare(c.name, name) })
	l.checkpoints = slices.Insert(slices.Clone(l.checkpoints), at, c)
}

// DeleteCheckpoint deletes the named checkpoint, if it exists, and frees the segments that only it
// retained. Later calls to its Release method fail.
func (l *Log) DeleteCheckpoint(name string) error {
	if !validCheckpointName(name) {
		return fmt.Errorf("checkpoint name must match [a-z0-9-]{1,64}, got %q", name)
	}

	l.releaseMu.Lock()
	defer l.releaseMu.Unlock()

	c, err := l.lookup(name)
	if c == nil || err != nil {
		return err
	}

	// Remove the file first. If a power loss restores it, it merely retains extra records.
	if err := l.disk.Remove(c.file.name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("delete checkpoint %s: %w", name, err)
	}

	l.mu.Lock()
	c.deleted = true
	var remaining []*Checkpoint
	for _, other := range l.checkpoints {
		if other != c {
			remaining = append(remaining, other)
		}
	}

	l.checkpoints = remaining
	l.mu.Unlock()
	if err := errors.Join(c.file.close(), l.disk.Sync(), l.freeSegmentsLocked()); err != nil {
		return fmt.Errorf("delete checkpoint %s: %w", name, err)
	}

	return nil
}

// Checkpoints returns the statistics of all checkpoints, sorted by name with the default first.
func (l *Log) Checkpoints() []CheckpointStats {
	l.mu.Lock()
	defer l.mu.Unlock()

	out := make([]CheckpointStats, len(l.checkpoints))
	for i, c := range l.checkpoints {
		out[i] = c.stats()
	}
	return out
}

// Stats returns the checkpoint's current statistics.
func (c *Checkpoint) Stats() CheckpointStats {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.stats()
}

// stats requires Log.mu to be held.
func (c *Checkpoint) stats() CheckpointStats {
	l := c.log
	records, bytes := l.backlog(c.cursor)
	return CheckpointStats{
		Name: c.name, Released: c.cursor.position, ReleasedTotal: c.cursor.total,
		Bytes: bytes, Records: records, Weight: l.total - c.cursor.total,
	}
}

// Released returns the highest released position.
func (c *Checkpoint) Released() uint64 {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.cursor.position
}

// Release advances the checkpoint to position, clamped to the newest record; it never moves
// backward. Segments that every checkpoint has passed are freed, except the active one. The new
// position survives a process crash, but a power loss may roll it back. An error means that the
// position was not persisted or a segment was not freed; the next call retries.
func (c *Checkpoint) Release(position uint64) error {
	l := c.log
	if ok, err := c.canAdvance(position); !ok {
		return err
	}
	l.releaseMu.Lock()
	defer l.releaseMu.Unlock()
	if ok, err := c.canAdvance(position); !ok { // a concurrent call already advanced it
		return err
	}
	l.mu.Lock()
	from, position := c.cursor, min(position, l.position)
	l.mu.Unlock()
	to := l.locate(from, position)
	l.mu.Lock()
	c.cursor = to
	s := c.slot()
	l.mu.Unlock()
	if err := errors.Join(c.file.write(s), l.freeSegmentsLocked()); err != nil {
		return fmt.Errorf("release %d: %w", position, err)
	}
	l.prepareSpare()
	return nil
}

// canAdvance reports whether releasing position would move the checkpoint.
func (c *Checkpoint) canAdvance(position uint64) (bool, error) {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()

	switch {
	case l.closed:
		return false, fmt.Errorf("release %d: %w", position, ErrClosed)
	case c.deleted:
		return false, fmt.Errorf("release %d: checkpoint %s was deleted", position, c.name)
	}
	return min(position, l.position) > c.cursor.position, nil
}

// slot returns the state to persist. The caller must hold Log.mu.
func (c *Checkpoint) slot() slot {
	l := c.log
	return slot{id: l.id, released: c.cursor.position, last: l.newest, total: l.total, assigned: max(l.position, l.reserved)}
}

func (c *Checkpoint) fileName() string {
	if c.name == "" {
		return checkpointFileName
	}
	return checkpointFileName + "-" + c.name
}

// parseCheckpointName is the inverse of fileName.
func parseCheckpointName(file string) (name string, ok bool) {
	if file == checkpointFileName {
		return "", true
	}

	name, ok = strings.CutPrefix(file, checkpointFileName+"-")
	return name, ok && validCheckpointName(name)
}

func validCheckpointName(name string) bool {
	if len(name) < 1 || len(name) > 64 {
		return false
	}

	for _, r := range name {
		isLetter := 'a' <= r && r <= 'z'
		isDigit := '0' <= r && r <= '9'
		if !isLetter && !isDigit && r != '-' {
			return false
		}
	}
	return true
}
