package embedded

import (
	"fmt"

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
	terms   []uint64
	indexer tracestore.Indexer
}

// maxIdleBytes is the largest buffer kept between commits.
const maxIdleBytes = 32 << 20

// reset discards all chunks and frees oversized buffers.
func (b *chunkBuilder) reset() {
	clear(b.all)
	if b.trimmer.ShouldRelease(b.bytes) || cap(b.bytes) > maxIdleBytes {
		*b = chunkBuilder{}
	}

	b.all, b.bytes, b.terms = b.all[:0], b.bytes[:0], b.terms[:0]
}

// add appends the chunk of f. Its index terms also cover the earlier spans of the trace.
func (b *chunkBuilder) add(digest id.Trace, f *tracestore.Fragment, earlier []model.Spans) error {
	from, terms := len(b.bytes), len(b.terms)
	b.bytes = model.AppendChunk(b.bytes, &f.Spans, chunkKind(f, earlier))
	known := !f.Summary.MoreGroups
	if known {
		var err error
		if b.terms, err = b.indexer.AppendTerms(b.terms, f.Summary.Tenant, f.Summary.Groups, append(earlier, f.Spans)); err != nil {
			return fmt.Errorf("index trace %s: %w", f.Trace, err)
		}
	}

	chunk := blockstore.Chunk{
		ID: digest, Start: f.Start(), Duration: int64(f.Summary.Proto.GetDuration().AsDuration()),
		Data: b.bytes[from:len(b.bytes):len(b.bytes)],
	}
	if known {
		chunk.Terms = b.terms[terms:len(b.terms):len(b.terms)]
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
