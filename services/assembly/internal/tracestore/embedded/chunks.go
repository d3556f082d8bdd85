package embedded

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// chunkBuilder converts fragments to block store chunks, reusing its buffers.
type chunkBuilder struct {
	all     []blockstore.Chunk
	bytes   []byte
	trimmer membudget.Trimmer // of bytes
}

// maxIdleBytes is the largest buffer kept between commits.
const maxIdleBytes = 32 << 20

// reset discards all chunks and frees oversized buffers.
func (b *chunkBuilder) reset() {
	clear(b.all)
	if b.trimmer.ShouldRelease(b.bytes) || cap(b.bytes) > maxIdleBytes {
		*b = chunkBuilder{}
	}

	b.all, b.bytes = b.all[:0], b.bytes[:0]
}

// add appends the chunk of f. A chunk is indexed with its block, which lacks the earlier spans of the
// trace. If there are any, the chunk therefore carries the terms of the entire trace.
func (b *chunkBuilder) add(x *tracestore.Indexer, digest id.Trace, f *tracestore.Fragment, earlier []model.Spans) error {
	from := len(b.bytes)
	b.bytes = model.AppendChunk(b.bytes, &f.Spans, chunkKind(f, earlier))

	chunk := blockstore.Chunk{
		ID: digest, Start: f.Start(), Duration: int64(f.Summary.Proto.GetDuration().AsDuration()),
		Data: b.bytes[from:len(b.bytes):len(b.bytes)],
	}

	if !model.IsCompleteChunk(chunk.Data) {
		x.Reset()

		for _, spans := range append(earlier, f.Spans) {
			if err := x.Add(&spans, model.ChunkReplace); err != nil {
				return fmt.Errorf("index trace %s: %w", f.Trace, err)
			}
		}

		chunk.Terms = slices.Clone(x.Terms())
	}

	b.all = append(b.all, chunk)
	return nil
}

func chunkKind(f *tracestore.Fragment, earlier []model.Spans) model.ChunkKind {
	switch {
	case f.ReplacesSome:
		return model.ChunkReplace
	case len(earlier) > 0:
		return model.ChunkAppend
	}
	return model.ChunkComplete
}
