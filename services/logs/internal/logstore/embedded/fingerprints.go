package embedded

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

func putFingerprints(w *blockdb.Batch, c *logstore.Commit) {
	for _, f := range c.Fingerprints {
		value := binary.BigEndian.AppendUint64(make([]byte, 0, 8+8*len(f.Hashes)), uint64(f.Received.UnixNano()))
		for _, h := range f.Hashes {
			value = binary.BigEndian.AppendUint64(value, h)
		}
		w.Set(numberKey(kindFingerprints, f.ID), value)
	}

	for _, id := range c.ExpiredFingerprints {
		w.Delete(numberKey(kindFingerprints, id))
	}
}

func parseFingerprints(key, value []byte) (f logstore.Fingerprints, err error) {
	if len(value) == 0 || len(value)%8 != 0 {
		return f, fmt.Errorf("record fingerprints have %d bytes, want a positive multiple of 8", len(value))
	}

	f.Received = time.Unix(0, int64(binary.BigEndian.Uint64(value)))
	for b := range slices.Chunk(value[8:], 8) {
		f.Hashes = append(f.Hashes, binary.BigEndian.Uint64(b))
	}

	f.ID, err = parseUint64(key[1:], "ID of record fingerprints")
	return f, err
}
