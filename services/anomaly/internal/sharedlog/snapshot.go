package sharedlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

const chunkBytes = 4 << 20

// ErrNoSnapshot is returned if no snapshot with the requested name is complete.
var ErrNoSnapshot = errors.New("no snapshot exists")

// Snapshot identifies one version of a named file. The versions are ordered by Epoch and then by
// Time, so a former writer cannot replace the snapshot of its successor.
type Snapshot struct {
	Name  string
	Epoch uint64
	Time  time.Time
}

func (s Snapshot) key() clickhouse.SQL {
	return clickhouse.Bind("(?, ?, ?)", s.Name, s.Epoch, s.Time.UnixMicro())
}

// LatestSnapshot returns the last complete version of a file, or ErrNoSnapshot.
func (l *Log) LatestSnapshot(ctx context.Context, name string) (Snapshot, error) {
	s, found := Snapshot{Name: name}, false
	var timeUS int64
	q := clickhouse.Bind("SELECT epoch, time_us FROM "+snapshotTable+" WHERE name = ? AND last ORDER BY epoch DESC, time_us DESC LIMIT 1", name)
	err := l.query(ctx, snapshotTable, q, func() { s.Time, found = time.UnixMicro(timeUS), true }, &s.Epoch, &timeUS)
	if err == nil && !found {
		err = ErrNoSnapshot
	}
	return s, err
}

// WriteSnapshot stores the output of write, and then deletes the earlier versions. Calls must not
// overlap, and each needs a different s.
func (l *Log) WriteSnapshot(ctx context.Context, s Snapshot, write func(io.Writer) error) error {
	if err := l.prune(ctx, s); err != nil { // so that failed attempts do not accumulate
		return err
	}

	w := &chunkWriter{store: func(chunk uint32, last bool, data []byte) error {
		return l.insert(ctx, snapshotTable, s.Name, s.Epoch, s.Time.UnixMicro(), chunk, last, data)
	}}
	if err := write(w); err != nil {
		return err
	}
	if err := w.store(w.chunk, true, w.buffer); err != nil {
		return err
	}
	return l.prune(ctx, s)
}

// prune deletes the versions before the last complete one, and the failed attempts before s.
func (l *Log) prune(ctx context.Context, s Snapshot) error {
	var epoch uint64
	var timeUS int64
	var complete bool
	var obsolete []Snapshot
	replaced := false
	q := clickhouse.Bind("SELECT epoch, time_us, max(last) FROM "+snapshotTable+" WHERE name = ? GROUP BY epoch, time_us ORDER BY epoch DESC, time_us DESC", s.Name)
	err := l.query(ctx, snapshotTable, q, func() {
		// An incomplete version of an earlier epoch can still be completed, unless it has been replaced.
		isFailedAttempt := !complete && epoch == s.Epoch && timeUS < s.Time.UnixMicro()
		if replaced || isFailedAttempt {
			obsolete = append(obsolete, Snapshot{s.Name, epoch, time.UnixMicro(timeUS)})
		}

		replaced = replaced || complete
	}, &epoch, &timeUS, &complete)

	for i := 0; i < len(obsolete) && err == nil; i++ {
		err = l.dropPartition(ctx, snapshotTable, obsolete[i].key())
	}
	return err
}

// chunkWriter stores full chunks and buffers the rest.
type chunkWriter struct {
	store  func(chunk uint32, last bool, data []byte) error
	chunk  uint32
	buffer []byte
}

// Write implements io.Writer.
func (w *chunkWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		n := min(len(p)-written, chunkBytes-len(w.buffer))
		w.buffer, written = append(w.buffer, p[written:written+n]...), written+n
		if len(w.buffer) == chunkBytes {
			if err := w.store(w.chunk, false, w.buffer); err != nil {
				return written, err
			}

			w.chunk, w.buffer = w.chunk+1, w.buffer[:0]
		}
	}
	return written, nil
}

// ReadSnapshot returns the contents of s. Reading fails if s has been deleted.
func (l *Log) ReadSnapshot(ctx context.Context, s Snapshot) io.Reader {
	return &chunkReader{load: func(chunk uint32) (data string, last bool, err error) {
		found := false
		q := clickhouse.Bind("SELECT data, last FROM "+snapshotTable+" WHERE name = ? AND epoch = ? AND time_us = ? AND chunk = ? LIMIT 1",
			s.Name, s.Epoch, s.Time.UnixMicro(), chunk)
		if err = l.query(ctx, snapshotTable, q, func() { found = true }, &data, &last); err == nil && !found {
			err = wrap("read", snapshotTable, fmt.Errorf("chunk %d of %s does not exist", chunk, s.Name))
		}
		return data, last, err
	}}
}

type chunkReader struct {
	load  func(chunk uint32) (data string, last bool, err error)
	chunk uint32
	data  string
	last  bool
}

// Read implements io.Reader.
func (r *chunkReader) Read(p []byte) (int, error) {
	for r.data == "" {
		if r.last {
			return 0, io.EOF
		}

		data, last, err := r.load(r.chunk)
		if err != nil {
			return 0, err
		}

		r.data = data
		r.last = last
		r.chunk = r.chunk + 1
	}

	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}
