package summary

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/codec"
)

const (
	// maxExamples limits Row.Traces.
	maxExamples = 16
	// bytesPerRow is the approximate memory of a row with its histogram, but without the text of its key.
	bytesPerRow = 700
	// maxKeyNumber limits the memory that a malformed block can claim.
	maxKeyNumber = 1 << 20
)

// Merger sums blocks into rows. It is not safe for concurrent use.
type Merger struct {
	ranges  Ranges
	settled int64

	rows       map[string]*mergedRow
	sizeBytes  int64
	incomplete bool

	partition    int64
	dictionaries map[dictionaryID][]definition

	// touched lists the rows with observations in the current window.
	window  int64
	touched []*mergedRow
}

type dictionaryID struct{ writer, id uint64 }

// definition is a key of a dictionary. Its row is nil until a block refers to it.
type definition struct {
	key []byte
	row *mergedRow
}

type mergedRow struct {
	Row
	micros float64
	// exampleMean is the mean of the block from which the example of successful spans comes.
	exampleMean float64

	// These describe the current window. Its examples are dropped if all its observations are retracted.
	isTouched      bool
	windowCount    float64
	windowExamples []example
}

type example struct {
	trace id.Trace
	mean  float64
}

// NewMerger returns a Merger for the windows in ranges. It omits unfinished traces after the time settled,
// because their other spans may still arrive.
func NewMerger(ranges Ranges, settled int64) *Merger {
	return &Merger{ranges: ranges, settled: settled, rows: map[string]*mergedRow{}, dictionaries: map[dictionaryID][]definition{}}
}

// Add adds a block of a writer, without retaining it. Blocks must be ordered by partition and then by window.
func (m *Merger) Add(writer uint64, b Block) {
	if b.Partition != m.partition {
		m.partition = b.Partition
		clear(m.dictionaries)
	}

	if b.Window == 0 {
		m.addKeys(writer, b.Data)
		return
	}

	if b.Window != m.window {
		m.endWindow()
		m.window = b.Window
	}

	m.addRows(writer, b.Data)
}

func (m *Merger) addKeys(writer uint64, data []byte) {
	r := decompress(data)
	key := dictionaryID{writer, r.Uvarint()}
	definitions := m.dictionaries[key]

	for number := r.Uvarint(); len(r.Buf) > 0 && !r.Failed && number < maxKeyNumber; number++ {
		for uint64(len(definitions)) <= number {
			definitions = append(definitions, definition{})
		}

		definitions[number].key = r.Bytes()
	}

	m.dictionaries[key] = definitions
}

func (m *Merger) addRows(writer uint64, data []byte) {
	r := codec.Reader{Buf: data}
	readTotals(&r)
	definitions := m.dictionaries[dictionaryID{writer, r.Uvarint()}]
	traces := r.Bytes()

	var skipped Counts

	for len(r.Buf) > 0 && !r.Failed {
		row := m.findRow(definitions, r.Uvarint())
		traceIndex := r.Uvarint()
		micros := readSigned(&r)

		if row == nil || row.Measure == Unfinished && m.window > m.settled {
			readBuckets(&r, &skipped.Histogram)
			continue
		}

		count := readBuckets(&r, &row.Histogram)
		row.micros += micros
		row.windowCount += count

		if !row.isTouched {
			row.isTouched = true
			m.touched = append(m.touched, row)
		}

		// exampleMean stays 0 for the rows that keep several examples.
		mayBeExample := count > 0 && micros >= count*row.exampleMean
		if mayBeExample && traceIndex < uint64(len(traces))/traceBytes {
			row.windowExamples = append(row.windowExamples, example{id.Trace(traces[traceIndex*traceBytes:]), micros / count})
		}
	}

	m.incomplete = m.incomplete || r.Failed
}

// findRow returns nil if the key is unknown, as after the store has lost earlier blocks.
func (m *Merger) findRow(definitions []definition, number uint64) *mergedRow {
	if number >= uint64(len(definitions)) {
		m.incomplete = true
		return nil
	}

	d := &definitions[number]
	if d.row == nil {
		d.row = m.rows[string(d.key)]
	}
	if d.row != nil {
		return d.row
	}

	encoded := string(d.key)

	key, ok := parseKey(encoded)
	if !ok {
		m.incomplete = true
		return nil
	}

	d.row = &mergedRow{Row: Row{Key: key}}
	m.rows[encoded] = d.row
	m.sizeBytes += int64(bytesPerRow + len(encoded))

	return d.row
}

func (m *Merger) endWindow() {
	slot := m.slotOf(m.window)

	for _, r := range m.touched {
		r.Count += r.windowCount

		if r.windowCount > 0 {
			if r.First == 0 {
				r.First = m.window
			}

			r.Last = m.window
			r.Slots |= 1 << slot

			for _, e := range r.windowExamples {
				r.offer(e)
			}
		}

		r.isTouched = false
		r.windowCount = 0
		r.windowExamples = r.windowExamples[:0]
	}

	m.touched = m.touched[:0]
}

// slotOf returns the index of a window in Counts.Slots.
func (m *Merger) slotOf(window int64) int {
	var elapsed int64

	for _, r := range m.ranges {
		elapsed += max(0, min(r.End, window-1)-r.Start)
	}

	return int(64 * elapsed / max(1, m.ranges.Duration().Milliseconds()))
}

func (r *mergedRow) offer(e example) {
	switch {
	case e.trace.IsZero():
	case !r.prefersLongest():
		if i, found := slices.BinarySearchFunc(r.Traces, e.trace, compareTraces); !found {
			r.Traces = slices.Insert(r.Traces, i, e.trace)
			r.Traces = r.Traces[:min(len(r.Traces), maxExamples)]
		}
	case e.mean >= r.exampleMean:
		r.exampleMean = e.mean
		r.Traces = append(r.Traces[:0], e.trace)
	}
}

// SizeBytes returns the approximate memory of the rows.
func (m *Merger) SizeBytes() int64 { return m.sizeBytes }

// Rows returns the rows with a positive count, in an order that depends only on their keys. incomplete is
// true if a block was malformed or referred to an unknown key. The Merger must not be used afterward.
func (m *Merger) Rows() (rows []*Row, incomplete bool) {
	m.endWindow()

	for _, key := range slices.Sorted(maps.Keys(m.rows)) {
		if r := m.rows[key]; r.Count > 0 {
			r.Seconds = r.micros / 1e6
			rows = append(rows, &r.Row)
		}
	}

	return rows, m.incomplete
}
