package logs

import (
	"errors"
	"fmt"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

// Record implements Store.
func (s *diskStore) Record(r RecordID) (*logsv1.LogRecord, error) {
	_, done, err := s.use()
	if err != nil {
		return nil, err
	}
	defer done()
	number, index := numberAndIndex(r)
	first := number - index
	piece, ok := s.records.Find(recordID(first, 0))
	if !ok {
		return nil, ErrNotFound
	}
	data, err := s.records.Read(piece.Place)
	if errors.Is(err, blockstore.ErrGone) {
		return nil, ErrNotFound
	}
	var o opened
	if err == nil {
		err = o.read(piece.ID, data)
	}
	if err != nil {
		return nil, fmt.Errorf("read log record %s: %w", r, err)
	}
	gone := s.deleted.Load()
	if index >= uint64(len(o.logs.Records)) || gone.has(o.tenant, first) || o.position(int(index)).Start < gone.before {
		return nil, ErrNotFound
	}
	return o.whole(int(index))
}
