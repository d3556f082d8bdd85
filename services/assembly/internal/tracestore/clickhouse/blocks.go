package clickhouse

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// blockBytes is the uncompressed size at which a block is complete. A read decompresses a whole block.
const blockBytes = 128 << 10

// location is the position of a chunk in an uncompressed block. Its size is zero if there is no chunk.
type location struct {
	block        uint64
	offset, size uint32
}

// blockKey identifies a block. id is a hash of its data, so a retry inserts the same rows.
type blockKey struct {
	id, write uint64
	tenant    string
}

// blockCodec compresses blocks. It is safe for concurrent use and starts no goroutines.
type blockCodec struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

func newBlockCodec() (*blockCodec, error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(2*blockBytes))
	if err != nil {
		return nil, fmt.Errorf("create compressor: %w", err)
	}
	decoder, err := zstd.NewReader(nil)
	if err != nil {
		return nil, fmt.Errorf("create decompressor: %w", err)
	}
	return &blockCodec{encoder, decoder}, nil
}

// insertBlocks stores the spans of w and returns the location of each fragment.
func (s *Store) insertBlocks(ctx context.Context, w *write) ([]location, error) {
	byTenant := make(map[string][]int) // a block holds one tenant, so that it can be deleted
	for i := range w.fragments {
		tenant := w.fragments[i].Summary.Tenant
		byTenant[tenant] = append(byTenant[tenant], i)
	}
	locations := make([]location, len(w.fragments))
	return locations, s.insert(ctx, blocksSchema(), func(add addRow) error {
		var block, compressed []byte
		for tenant, remaining := range byTenant {
			for len(remaining) > 0 {
				n := 0
				for block = block[:0]; n < len(remaining) && len(block) < blockBytes; n++ {
					f, kind, offset := &w.fragments[remaining[n]], model.ChunkAppend, len(block)
					if f.ReplacesAll {
						kind = model.ChunkReplace
					}
					block = model.AppendChunk(block, &f.Spans, kind)
					locations[remaining[n]] = location{offset: uint32(offset), size: uint32(len(block) - offset)}
				}
				compressed = s.codec.encoder.EncodeAll(block, compressed[:0])
				id := xxhash.Sum64(compressed)
				for _, i := range remaining[:n] {
					locations[i].block = id
				}
				if err := add(id, tenant, w.id, w.time, compressed); err != nil {
					return err
				}
				remaining = remaining[n:]
			}
		}
		return nil
	})
}

// readChunks sets the chunk of each part that has spans, unless its block has been deleted.
func (s *Store) readChunks(ctx context.Context, traces []*trace) error {
	wanted, ids := make(map[blockKey][]*part), make(map[uint64]bool)
	for _, t := range traces {
		for i := range t.parts {
			if p := &t.parts[i]; p.hasSpans() {
				key := blockKey{p.at.block, p.write, t.key.Tenant}
				wanted[key], ids[key.id] = append(wanted[key], p), true
			}
		}
	}
	var key blockKey
	var compressed, block []byte
	for batch := range slices.Chunk(slices.Collect(maps.Keys(ids)), maxQueryKeys) {
		statement := clickhouse.Bind("SELECT BlockId, WriteId, Tenant, Data FROM "+blocksTable+" WHERE BlockId IN (?)", batch)
		err := s.query(ctx, statement, []any{&key.id, &key.write, &key.tenant, &compressed}, func() (err error) {
			if block, err = s.codec.decoder.DecodeAll(compressed, block[:0]); err != nil {
				return fmt.Errorf("decompress block %d: %w", key.id, err)
			}
			for _, p := range wanted[key] {
				end := int(p.at.offset) + int(p.at.size)
				if end > len(block) {
					return fmt.Errorf("block %d has %d bytes, want at least %d", key.id, len(block), end)
				}
				p.chunk = slices.Clone(block[p.at.offset:end])
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
