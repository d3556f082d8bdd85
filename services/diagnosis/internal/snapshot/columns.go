package snapshot

import (
	"hash/maphash"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// ShareColumns makes the equal columns of some series refer to the same memory, and returns an estimate of
// the bytes that the series then use. The series of one subject usually have the same times and counts.
func ShareColumns(all []*Series) (sizeBytes int) {
	const (
		seriesBytes             = 1200 // without the columns
		sliceBytes, bucketBytes = 24, 16
	)

	times := newColumnPool[evidence.Time]()
	values := newColumnPool[float64]()

	for _, s := range all {
		s.Times = times.share(s.Times)

		for _, column := range []*[]float64{&s.Values, &s.Counts, &s.P50, &s.P90} {
			*column = values.share(*column)
		}

		for _, buckets := range s.durations {
			sizeBytes += sliceBytes + bucketBytes*len(buckets)
		}
	}
	return sizeBytes + seriesBytes*len(all) + 8*(times.elements+values.elements)
}

// columnPool holds distinct columns.
type columnPool[T evidence.Time | float64] struct {
	seed     maphash.Seed
	byHash   map[uint64][]T
	elements int
}

func newColumnPool[T evidence.Time | float64]() *columnPool[T] {
	return &columnPool[T]{seed: maphash.MakeSeed(), byHash: map[uint64][]T{}}
}

// share returns an earlier column that equals the given one, or else that one.
func (p *columnPool[T]) share(column []T) []T {
	if len(column) == 0 {
		return column
	}

	// A collision only costs memory, so a weighted sum identifies a column well enough.
	var sum T
	for i, v := range column {
		sum += v * T(i+1)
	}

	hash := maphash.Comparable(p.seed, [2]T{sum, T(len(column))})
	if earlier := p.byHash[hash]; slices.Equal(earlier, column) {
		return earlier
	}

	p.byHash[hash] = column
	p.elements += len(column)
	return column
}
