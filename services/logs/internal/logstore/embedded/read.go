package embedded

import (
	"context"
	"errors"
	"fmt"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Record implements logstore.Store.
func (s *Store) Record(_ context.Context, r logstore.RecordID) (*logsv1.LogRecord, error) {
	_, done, err := s.acquire()
	if err != nil {
		return nil, err
	}
	defer done()

	number, index := splitRecordID(r)
	first := number - index
	chunk, ok := s.records.Find(recordID(first, 0))
	if !ok {
		return nil, logstore.ErrNotFound
	}

	data, err := s.records.Read(chunk.Location)
	if errors.Is(err, blockstore.ErrDropped) {
		return nil, logstore.ErrNotFound
	}

	o := chunkView{store: s}
	if err == nil {
		err = o.read(chunk.ID, data)
	}
	if err != nil {
		return nil, fmt.Errorf("read log record %s: %w", r, err)
	}
	if index >= uint64(len(o.logs.Records)) || o.expired(int(index)) {
		return nil, logstore.ErrNotFound
	}
	return o.fullRecord(int(index))
}
