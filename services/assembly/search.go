package assembly

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// cursorLen is the length of a search cursor: the inverted start time and the trace ID.
const cursorPlace = 8 + 16

// FormatCursor returns the cursor that resumes a search after a position. Cursors compare bytewise
// in search order and are valid on every replica.
func placeOf(at blockstore.Position) string {
	return string(append(binary.BigEndian.AppendUint64(nil, ^uint64(at.Start)), at.ID[:]...))
}

// ParseCursor is the inverse of FormatCursor. It returns nil for the empty cursor.
func parseCursor(cursor string) (*blockstore.Position, error) {
	if cursor == "" {
		return nil, nil
	}
	if len(cursor) != cursorPlace {
		return nil, fmt.Errorf("search cursor must be %d bytes, got %d", cursorPlace, len(cursor))
	}
	b := []byte(cursor)
	return &blockstore.Position{Start: int64(^binary.BigEndian.Uint64(b)), ID: id.Trace(b[8:])}, nil
}

// Search returns one page of stored and live traces, ordered by start time (newest first) and trace
// ID, and reports whether some live traces were not scanned. Live traces are searched first so that
// a concurrent flush cannot hide a trace. A trace whose start moves back between two pages, as when
// an earlier span arrives, may be listed again.
func (s *Querier) search(ctx context.Context, q Query) (Page, bool, error) {
	live, more, err := s.searchOpen(ctx, q)
	if err != nil {
		return Page{}, false, err
	}
	stored, err := s.searchStored(ctx, q)
	if err != nil {
		return Page{}, false, err
	}
	live = slices.DeleteFunc(live, func(l *Row) bool {
		return slices.ContainsFunc(stored.Rows, func(r *Row) bool { return r.Summary.GetTraceId() == l.Summary.GetTraceId() })
	})
	merged := mergePages([]Page{stored, {Rows: live}}, q.Limit)
	slices.SortStableFunc(merged.Rows, func(a, b *Row) int { return b.start().Compare(a.start()) })
	return merged, more, nil
}
