package embedded

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Search implements logstore.Store.
func (s *Store) Search(ctx context.Context, q logstore.Query) (page logstore.Page, err error) {
	_, done, err := s.acquire()
	if err != nil {
		return logstore.Page{}, err
	}
	defer done()

	searcher, err := s.newSearcher(&q)
	if err != nil {
		return logstore.Page{}, err
	}

	var usedBytes int64

	found := make(map[blockstore.Location]*matchedChunk)
	hits, next, err := s.records.SearchParts(searcher.blockQuery, func(h *blockstore.Hit, take func(blockstore.Position)) (int, error) {
		data, candidate, err := searcher.open(h)
		if !candidate || err != nil {
			return len(data)/recordBytes + 1, err
		}

		for i := range searcher.chunk.logs.Records {
			if at := searcher.chunk.position(i); searcher.blockQuery.Contains(at) && searcher.matches(i) {
				if found[h.Location] == nil {
					usedBytes += matchedChunkCopies * int64(len(data))
					if err := membudget.Reserve(ctx, usedBytes); err != nil {
						return 0, err
					}

					found[h.Location] = &matchedChunk{chunk: h.ID, data: slices.Clone(data)} // avoid retaining the entire block
				}
				take(at)
			}
		}
		return len(data)/recordBytes + 1, nil
	})
	if err != nil {
		return logstore.Page{}, fmt.Errorf("search logs: %w", err)
	}

	for _, h := range hits {
		log, err := found[h.Location].record(s, h.ID)
		if err != nil {
			return logstore.Page{}, fmt.Errorf("search logs: %w", err)
		}

		usedBytes += logstore.RecordBytes(log)
		if err := membudget.Reserve(ctx, usedBytes); err != nil {
			return logstore.Page{}, err
		}

		page.Logs = append(page.Logs, log)
	}
	if next != nil {
		page.Cursor = string(append(binary.BigEndian.AppendUint64(nil, ^uint64(next.Start)), next.ID[:]...))
	}
	return page, nil
}

// recordBytes is a typical record size, used to estimate scan cost without decoding a chunk.
const recordBytes = 256

// matchedChunkCopies allows for the data of a matchedChunk and its view.
const matchedChunkCopies = 2

// matchedChunk is a lazily decoded chunk that contains a search hit.
type matchedChunk struct {
	chunk logstore.RecordID
	data  []byte
	view  *chunkView
}

func (s *matchedChunk) record(store *Store, r logstore.RecordID) (*logsv1.LogRecord, error) {
	if s.view == nil {
		s.view = &chunkView{store: store}
		if err := s.view.read(s.chunk, s.data); err != nil {
			return nil, err
		}
	}

	_, index := splitRecordID(r)
	return s.view.record(int(index))
}

// blockQuery translates q to a block store query.
func blockQuery(q *logstore.Query) (blockstore.Query, error) {
	in := blockstore.MatchAll()
	in.Parts, in.Terms, in.Limit, in.ScanLimit = true, queryTerms(q), q.Limit, q.ScanLimit
	if !q.From.IsZero() {
		in.MinStart = blockstore.UnixNano(q.From)
	}
	if !q.Until.IsZero() {
		in.MaxStart = blockstore.UnixNano(q.Until.Add(-1))
	}
	if q.Cursor != "" {
		if len(q.Cursor) != logstore.CursorSize {
			return in, fmt.Errorf("search logs: cursor must be %d bytes, got %d", logstore.CursorSize, len(q.Cursor))
		}

		in.After = &blockstore.Position{Start: int64(^binary.BigEndian.Uint64([]byte(q.Cursor))), ID: logstore.RecordID([]byte(q.Cursor[8:]))}
	}
	return in, nil
}
