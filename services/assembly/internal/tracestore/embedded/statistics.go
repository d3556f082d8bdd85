package embedded

import (
	"encoding/binary"
	"slices"

	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// indexBlock implements blockstore.Options.Index, and requires writeMu. The statistics are:
//
//	length | indexes of the partial chunks (varints) | filter.Statistics of the spans in the block
//
// The trace of a partial chunk has earlier spans, which may be in other blocks. A block with a
// malformed chunk is not indexed, which leaves the error to the searches that read it.
func (s *Store) indexBlock(chunks []blockstore.Chunk) (terms []uint64, statistics []byte) {
	s.indexer.Reset()

	var partial []byte
	var partialTerms []uint64
	for i := range chunks {
		spans, kind, err := model.ParseChunk(chunks[i].Data)
		if err != nil {
			return nil, nil
		}
		if err := s.indexer.Add(&spans, kind); err != nil {
			return nil, nil
		}

		if kind == model.ChunkComplete {
			continue
		}
		if chunks[i].Terms == nil { // left unflushed by an earlier version
			return nil, nil
		}

		partial = binary.AppendUvarint(partial, uint64(i))
		partialTerms = append(partialTerms, chunks[i].Terms...)
	}

	statistics = s.indexer.AppendStatistics(codec.AppendBytes(nil, partial))
	return append(s.indexer.Terms(), partialTerms...), statistics
}

// parseStatistics decodes the statistics of indexBlock, which may be nil.
func parseStatistics(b []byte) (partial []uint32, spans filter.Statistics) {
	r := codec.Reader{Buf: b}
	for indexes := (codec.Reader{Buf: r.Bytes()}); len(indexes.Buf) > 0; {
		partial = append(partial, uint32(indexes.Uvarint()))
	}
	return partial, r.Buf
}

// pruneBy returns a blockstore.Query.Prune for the filters and exclusions of q. If no complete trace of a block can
// match, only its partial chunks remain.
func pruneBy(q *tracestore.Query) func([]byte) ([]uint32, bool) {
	if !q.HasFilters() {
		return nil
	}

	return func(statistics []byte) ([]uint32, bool) {
		partial, spans := parseStatistics(statistics)

		for _, e := range q.Filters {
			if !spans.MayMatch(e) || !spans.MayMatchRoot(e) {
				return partial, true
			}
		}

		if len(q.Excluded) > 0 && !spans.MayMatchRoot(filter.Not{Expr: filter.AnyOf(q.Excluded...)}) {
			return partial, true
		}

		return partial, slices.ContainsFunc(q.Excluded, spans.EveryTraceMatches)
	}
}

// mayMatchChunks reports whether each filter may be satisfied in the block of one of the chunks.
func (s *Store) mayMatchChunks(filters []filter.Expr, chunks []blockstore.Location) bool {
	for _, e := range filters {
		mayMatch := false
		for i := 0; i < len(chunks) && !mayMatch; i++ {
			_, spans := parseStatistics(s.spans.Statistics(chunks[i]))
			mayMatch = spans.MayMatch(e)
		}

		if !mayMatch {
			return false
		}
	}
	return true
}
