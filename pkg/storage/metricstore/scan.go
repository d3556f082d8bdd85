package metricstore

import (
	"context"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

// ScannedStream is a stream with its stored points in the range of a query. It is valid only during the call that receives it.
type ScannedStream struct {
	ID uint64
	// Points is not empty, and is sorted by time. The caller may retain its elements.
	Points []Point

	reader *streamReader
	stored *storedStream
}

// Describe returns the stream without its columns.
func (s ScannedStream) Describe() Stream {
	attributes, rest := s.stored.Attributes(s.stored.labels)
	return Stream{ID: s.ID, Name: s.stored.Name, Unit: s.stored.Unit, Attributes: attributes, Resource: s.reader.resource(rest)}
}

// IsGauge reports whether the values of the stream are independent of earlier points.
func (s ScannedStream) IsGauge() bool { return s.Converter().Temporality == translate.Instant }

// Converter returns a new Converter for the points of the stream.
func (s ScannedStream) Converter() Converter {
	return Converter{Temporality: s.stored.Temporality(s.stored.isDelta())}
}

// ScanPoints calls visit for each selected stream that has points, in the order of their IDs. Unlike ReadStreams, it reads
// no point before q.Start, and ignores q.OmitConstant. It reports whether q.Limit excluded any stream.
func (s *Store) ScanPoints(ctx context.Context, q StreamQuery, visit func(ScannedStream)) (truncated bool, err error) {
	r := &streamReader{StreamQuery: q, federate: true}

	err = s.selectStreams(ctx, r, func(r *streamReader) error {
		for _, id := range slices.Sorted(maps.Keys(r.streams)) {
			points, err := r.readPoints(r.streams[id], q.Start)
			if err != nil {
				return err
			}

			if len(points) > 0 {
				visit(ScannedStream{ID: id, Points: points, reader: r, stored: r.streams[id]})
			}
		}

		return nil
	})

	return r.truncated, err
}
