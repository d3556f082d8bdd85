package embedded

import (
	"context"
	"fmt"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Scan implements logstore.Store.
func (s *Store) Scan(ctx context.Context, q logstore.Query, visit func(logstore.ScannedRecord)) (complete bool, err error) {
	_, done, err := s.acquire()
	if err != nil {
		return false, err
	}
	defer done()

	searcher, err := s.newSearcher(&q)
	if err != nil {
		return false, err
	}

	scanned, c := 0, &searcher.chunk
	scanChunk := func(h *blockstore.Hit) error {
		if _, candidate, err := searcher.open(h); !candidate || err != nil {
			return err
		}

		scanned += len(c.logs.Records)
		for i := range c.logs.Records {
			if at := c.position(i); searcher.blockQuery.Contains(at) && searcher.matches(i) {
				visit(logstore.ScannedRecord{
					Logs: &c.logs, Record: &c.logs.Records[i], Template: searcher.template(i), Time: at.Start, Number: c.first + uint64(i),
				})
			}
		}
		return ctx.Err()
	}
	for _, block := range s.records.SelectBlocks(searcher.blockQuery) {
		if scanned >= q.ScanLimit {
			return false, nil
		}
		if err := s.records.ScanBlock(&searcher.blockQuery, block, scanChunk); err != nil {
			return false, fmt.Errorf("scan logs: %w", err)
		}
	}
	return true, nil
}
