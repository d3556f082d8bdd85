package sharedlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

const (
	// A page has at most pageEntries entries. It ends with the entry that reaches pageBytes.
	pageEntries = 1024
	pageBytes   = 16 << 20
)

// ErrMissing is returned if entries have been deleted, or if a position is from another database.
var ErrMissing = errors.New("the shared log does not continue from the position")

// header describes an entry.
type header struct {
	Position
	metricsBytes, otherBytes uint64
}

// Follow calls visit for the entries after a position in order, until it reaches the end of the log
// or visit fails. It returns ErrMissing unless the log contains the position.
func (l *Log) Follow(ctx context.Context, after Position, visit func(Entry) error) error {
	for {
		headers, err := l.list(ctx, after)
		if err != nil {
			return err
		}
		if len(headers) == 0 || headers[0].Position != after {
			return fmt.Errorf("%w %v", ErrMissing, after)
		}

		for _, h := range headers[1:] {
			if h.Position != after.next() && h.Index != 0 {
				return fmt.Errorf("%w %v", ErrMissing, after)
			}

			after = h.Position
		}
		if err := l.read(ctx, headers[1:], "metrics", visit); err != nil || len(headers) < pageEntries {
			return err
		}
	}
}

// Replay calls visit in order for the entries in (checkpoint, until], without their Metrics field. It
// skips the entries that have been deleted.
func (l *Log) Replay(ctx context.Context, checkpoint, until Position, visit func(Entry) error) error {
	for from := checkpoint.next(); from.Compare(until) <= 0; {
		headers, err := l.list(ctx, from)
		if err != nil {
			return err
		}
		if len(headers) == 0 {
			return wrap("read", logTable, fmt.Errorf("entry %v does not exist", until))
		}

		from = headers[len(headers)-1].next()
		headers = slices.DeleteFunc(headers, func(h header) bool { return h.Compare(until) > 0 })
		if err := l.read(ctx, headers, "''", visit); err != nil {
			return err
		}
	}
	return nil
}

func (p Position) next() Position { return Position{p.Epoch, p.Index + 1} }

func notBefore(p Position) clickhouse.SQL {
	return clickhouse.Bind("(epoch > ? OR epoch = ? AND idx >= ?)", p.Epoch, p.Epoch, p.Index)
}

// list returns up to pageEntries headers, starting at from. A repeated write is listed once.
func (l *Log) list(ctx context.Context, from Position) (headers []header, err error) {
	var h header
	q := clickhouse.Bind("SELECT DISTINCT epoch, idx, metrics_bytes, other_bytes FROM "+logTable+" WHERE ? ORDER BY epoch, idx LIMIT ?", notBefore(from), pageEntries)
	err = l.query(ctx, logTable, q, func() { headers = append(headers, h) }, &h.Epoch, &h.Index, &h.metricsBytes, &h.otherBytes)
	return headers, err
}

// read calls visit for the entries with the given headers. metrics is the expression for
// Entry.Metrics.
func (l *Log) read(ctx context.Context, headers []header, metrics string, visit func(Entry) error) error {
	for len(headers) > 0 {
		first, n := headers[0], 0
		var indexes []uint64
		for size := uint64(0); n < len(headers) && size < pageBytes; n++ {
			h := headers[n]
			if h.Epoch != first.Epoch {
				break
			}

			indexes, size = append(indexes, h.Index), size+h.metricsBytes+h.otherBytes
		}

		entries, err := l.fetch(ctx, first.Epoch, indexes, metrics)
		if err != nil {
			return err
		}

		for _, e := range entries {
			if err := visit(e); err != nil {
				return err
			}
		}

		headers = headers[n:]
	}
	return nil
}

// fetch returns entries of an epoch. metricsColumn is the expression for Entry.Metrics.
func (l *Log) fetch(ctx context.Context, epoch uint64, indexes []uint64, metricsColumn string) (entries []Entry, err error) {
	var index uint64
	var timeUS int64
	var metrics, rest string
	q := clickhouse.Bind("SELECT idx, time_us, "+metricsColumn+", other FROM "+logTable+" WHERE epoch = ? AND idx IN (?) ORDER BY idx LIMIT 1 BY idx", epoch, indexes)
	err = l.query(ctx, logTable, q, func() {
		entries = append(entries, Entry{Position{epoch, index}, time.UnixMicro(timeUS), []byte(metrics), []byte(rest)})
	}, &index, &timeUS, &metrics, &rest)
	if err == nil && len(entries) != len(indexes) {
		err = wrap("read", logTable, fmt.Errorf("received %d of %d entries", len(entries), len(indexes)))
	}
	return entries, err
}
