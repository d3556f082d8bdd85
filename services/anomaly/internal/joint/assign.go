package joint

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	// maxColumns bounds the series of an entity, because the cost of a row is quadratic in them.
	maxColumns = 40
	// maxIdleRows is the number of rows without a point after which a column becomes free.
	maxIdleRows = 120
)

// columnID holds the hashes of a series and of its name. It is zero for a free column.
type columnID struct{ Series, Name uint64 }

// admit returns the index of the column for a series that has none, or -1.
func (e *entity) admit(seriesID uint64, name string) int {
	if name == e.rejectedName {
		return -1
	}

	i := e.assign(columnID{seriesID, xxhash.Sum64String(name)})
	if i < 0 {
		e.rejectedName = name
	}

	return i
}

// findColumn returns the index of the column that is assigned to a series, or -1.
func (e *entity) findColumn(seriesID uint64) int {
	for i, id := range e.ids {
		if id.Series == seriesID {
			return i
		}
	}
	return -1
}

// assign returns a column for a new series, or -1. When all columns are in use, names share them
// equally, so that one metric with many attribute values cannot exclude the others.
func (e *entity) assign(id columnID) int {
	i := len(e.ids)
	switch {
	case e.assigned < len(e.ids):
		i = slices.Index(e.ids, columnID{})
	case len(e.ids) < maxColumns:
		e.addColumn()
	case e.countName(id.Name)+1 < e.mostPerName:
		i, _ = e.mostFrequentName()
		e.release(i)
	default:
		return -1
	}

	e.ids[i] = id
	if e.assigned++; e.assigned == maxColumns {
		_, e.mostPerName = e.mostFrequentName()
	}
	return i
}

// addColumn adds a free column. It allocates a few at a time, because doubling would leave a third of them unused.
func (e *entity) addColumn() {
	const growth = 8

	if n := len(e.ids); n%growth == 0 {
		e.ids = append(make([]columnID, 0, n+growth), e.ids...)
		e.columns = append(make([]column, 0, n+growth), e.columns...)
	}

	e.ids = append(e.ids, columnID{})
	e.columns = append(e.columns, column{})
}

func (e *entity) countName(name uint64) (n int) {
	for _, id := range e.ids {
		if id.Name == name {
			n++
		}
	}
	return n
}

// mostFrequentName returns the last column of the name with the most columns, and their number.
func (e *entity) mostFrequentName() (last, count int) {
	for i, id := range e.ids {
		if n := e.countName(id.Name); n >= count {
			last, count = i, n
		}
	}
	return last, count
}

// release frees column i and discards its points and baseline.
func (e *entity) release(i int) {
	e.addBuffered(-len(e.columns[i].pending()))
	e.ids[i] = columnID{}
	e.columns[i] = column{}
	e.rejectedName = ""
	e.assigned--
	if e.detector != nil {
		e.detector.Grow(len(e.columns))
		e.detector.Reset(i)
	}
}
