package assembly

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// openListed is how many open traces all pages of a search together list: each goes into the cursor with 8 bytes.
const openListed = 500

// cursorPlace is the length of a cursor of the store: a place in the order of a search.
const cursorPlace = 8 + 16

// listing is where a search goes on, and the digests of the traces that it has listed while they were open. Their place may change when
// they settle, as an earlier span may come; so they are known by these, not to be listed again.
type listing struct {
	place  string
	listed []uint64
}

// readListing reads the cursor of a search:
//
//	place in the store, 8 bytes for each trace that was listed while it was open
func readListing(cursor string) (listing, error) {
	if cursor == "" {
		return listing{}, nil
	}
	if len(cursor) < cursorPlace || len(cursor)%8 != 0 {
		return listing{}, fmt.Errorf("search: cursor has %d bytes, want 24 and 8 for each open trace", len(cursor))
	}
	l := listing{place: cursor[:cursorPlace]}
	for b := []byte(cursor[cursorPlace:]); len(b) > 0; b = b[8:] {
		l.listed = append(l.listed, binary.BigEndian.Uint64(b))
	}
	return l, nil
}

func (l *listing) cursor() string {
	if l.place == "" {
		return ""
	}
	b := []byte(l.place)
	for _, digest := range l.listed {
		b = binary.BigEndian.AppendUint64(b, digest)
	}
	return string(b)
}

func (l *listing) has(t id.Trace) bool { return slices.Contains(l.listed, xxhash.Sum64(t[:])) }

// behind tells that a place is not before the one where the search goes on.
func (l *listing) behind(at blockstore.Position) bool { return placeOf(at) > l.place }

// placeOf gives the cursor of the store that goes on behind a place.
func placeOf(at blockstore.Position) string { return string(rowKey(at.Start, at.ID)[1:]) }

// searchSettled gives a page of stored traces.
func (s *Service) searchSettled(ctx context.Context, q Query) (Page, bool, error) {
	found, err := s.searchStored(ctx, q)
	return found, false, err
}

// search gives a page of stored and undecided traces, and whether there may be more undecided ones that are not listed. Those are looked
// for first, so that a trace which is stored meanwhile is not missed.
func (s *Service) search(ctx context.Context, q Query) (Page, bool, error) {
	from, err := readListing(q.Cursor)
	if err != nil {
		return Page{}, false, err
	}
	open, more, err := s.searchOpen(ctx, q, &from)
	if err != nil {
		return Page{}, false, err
	}
	q.Cursor = from.place
	stored, err := s.searchStored(ctx, q)
	if err != nil {
		return Page{}, false, err
	}
	merged := from.merge(stored, open, q.Limit)
	slices.SortStableFunc(merged.Rows, func(a, b *Row) int { return b.start().Compare(a.start()) })
	return merged, more, nil
}

// openHere gives the undecided traces of this process that the next pages may list, the newest start first, and whether there may be more.
func (s *Service) openHere(q *Query, from *listing) (found []blockstore.Position, more bool) {
	found, more = s.findOpen(q)
	return slices.DeleteFunc(found, func(at blockstore.Position) bool { return !from.behind(at) || from.has(at.ID) }), more
}

// merge puts undecided traces among the stored ones of a page.
func (l *listing) merge(stored Page, open []placed, limit int) (merged Page) {
	var all []placed
	there := make(map[id.Trace]bool, len(stored.Rows))
	for _, row := range stored.Rows {
		p := row.placed()
		if there[p.ID] = true; !l.has(p.ID) {
			all = append(all, p)
		}
	}
	next := listing{place: stored.Cursor, listed: l.listed}
	for _, o := range open {
		if !there[o.ID] && (next.place == "" || !next.behind(o.Position)) { // what is behind comes with the next page
			all = append(all, o)
		}
	}
	slices.SortFunc(all, placed.compare)
	if len(all) > limit {
		all = all[:limit]
		next.place = placeOf(all[limit-1].Position)
	}
	for _, p := range all {
		if merged.Rows = append(merged.Rows, p.row); p.row.Summary.GetPhase() == assemblyv1.TracePhase_TRACE_PHASE_OPEN {
			next.listed = append(next.listed, xxhash.Sum64(p.ID[:]))
		}
	}
	merged.Cursor = next.cursor()
	return merged
}
