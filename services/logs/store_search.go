package logs

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// cursorSize is that of Page.Cursor: a time, so that the newest is first, and the id of a record.
const cursorSize = 8 + len(RecordID{})

// Search implements Store. It looks at the records of the blocks that may have what is asked for, from the newest.
func (s *diskStore) Search(q Query) (page Page, err error) {
	_, done, err := s.use()
	if err != nil {
		return Page{}, err
	}
	defer done()
	look, err := s.looking(&q, s.deleted.Load())
	if err != nil {
		return Page{}, err
	}
	found := make(map[blockstore.Place]*source)
	hits, next, err := s.records.SearchParts(look.within, func(h *blockstore.Hit, take func(blockstore.Position)) (int, error) {
		data, may, err := look.open(h)
		if !may || err != nil {
			return len(data)/recordBytes + 1, err
		}
		for i := range look.piece.logs.Records {
			if at := look.piece.position(i); look.within.Has(at) && look.matches(i) {
				if found[h.Place] == nil {
					found[h.Place] = &source{piece: h.ID, data: slices.Clone(data)} // its block is much larger
				}
				take(at)
			}
		}
		return len(data)/recordBytes + 1, nil
	})
	if err != nil {
		return Page{}, fmt.Errorf("search logs: %w", err)
	}
	for _, h := range hits {
		log, err := found[h.Place].log(h.ID)
		if err != nil {
			return Page{}, fmt.Errorf("search logs: %w", err)
		}
		page.Logs = append(page.Logs, log)
	}
	if next != nil {
		page.Cursor = string(append(binary.BigEndian.AppendUint64(nil, ^uint64(next.Start)), next.ID[:]...))
	}
	return page, nil
}

// recordBytes is about what a record takes: so the work at a piece is known before it is read.
const recordBytes = 256

// source is a piece in which there is something.
type source struct {
	piece RecordID
	data  []byte
	read  *opened
}

func (s *source) log(r RecordID) (*logsv1.LogRecord, error) {
	if s.read == nil {
		s.read = new(opened)
		if err := s.read.read(s.piece, s.data); err != nil {
			return nil, err
		}
	}
	_, index := numberAndIndex(r)
	return s.read.log(int(index))
}

// within gives what the archive has to look for.
func (q *Query) within() (blockstore.Query, error) {
	in := blockstore.All()
	in.Parts, in.Terms, in.Limit, in.Effort = true, q.terms(), q.Limit, q.Scan
	if !q.From.IsZero() {
		in.MinStart = blockstore.UnixNano(q.From)
	}
	if !q.Until.IsZero() {
		in.MaxStart = blockstore.UnixNano(q.Until.Add(-1))
	}
	if q.Cursor != "" {
		if len(q.Cursor) != cursorSize {
			return in, fmt.Errorf("search logs: cursor of %d bytes, want %d", len(q.Cursor), cursorSize)
		}
		in.After = &blockstore.Position{Start: int64(^binary.BigEndian.Uint64([]byte(q.Cursor))), ID: RecordID([]byte(q.Cursor[8:]))}
	}
	return in, nil
}
