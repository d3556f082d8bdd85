package summary

import (
	"cmp"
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
	// peakGrowth is the factor by which a peak must exceed the previous one.
	peakGrowth = 1.5

	unresolved = none - 1
)

// Merger sums blocks into rows. It is not safe for concurrent use.
type Merger struct {
	ranges  Ranges
	settled int64
	// services, if not nil, has the only senders whose rows are summed.
	services        map[string]bool
	includesCharges bool

	// indexes has the index of each encoded key in rows and sums.
	indexes    map[string]int32
	rows       []*Row
	sums       []rowSum
	sizeBytes  int64
	incomplete bool

	partition    int64
	dictionaries map[dictionaryID][]definition

	// touched lists the rows with observations in the current window.
	window  int64
	touched []int32
	// examples has the candidates of the current window. They are dropped if all observations of their row are retracted.
	examples []example
}

type dictionaryID struct{ writer, id uint64 }

// definition is a key of a dictionary. Its index is unresolved until a block refers to it, and none if its row is omitted.
type definition struct {
	key   []byte
	index int32
}

// rowSum is the part of a row that each block changes. It is apart from the key, which is twice as large, because
// cache misses dominate the time of a merge.
type rowSum struct {
	windowCount, windowMicros float64
	// exampleMicros is the mean of the block from which the example of successful spans comes. It stays 0 for the
	// rows that keep several examples.
	exampleMicros           float64
	isTouched, isUnfinished bool

	micros, peakMicros float64
	Counts
}

type example struct {
	index      int32
	trace      id.Trace
	meanMicros float64
}

// NewMerger returns a Merger for the windows in ranges. It omits unfinished traces after the time settled,
// because their other spans may still arrive. It also omits the measures Charged and Delivery.
func NewMerger(ranges Ranges, settled int64) *Merger {
	return &Merger{ranges: ranges, settled: settled, indexes: map[string]int32{}, dictionaries: map[dictionaryID][]definition{}}
}

// IncludeCharges adds the measure Charged to the result. It must be called before Add.
func (m *Merger) IncludeCharges() { m.includesCharges = true }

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
			definitions = append(definitions, definition{index: unresolved})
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

	for len(r.Buf) > 0 && !r.Failed {
		index := m.findRow(definitions, r.Uvarint())
		traceIndex := r.Uvarint()
		micros := readSigned(&r)

		if index == none || m.sums[index].isUnfinished && m.window > m.settled {
			skipBuckets(&r)
			continue
		}

		sum := &m.sums[index]
		count := readBuckets(&r, &sum.Histogram)
		sum.windowMicros += micros
		sum.windowCount += count

		if !sum.isTouched {
			sum.isTouched = true
			m.touched = append(m.touched, index)
		}

		mayBeExample := count > 0 && micros >= count*sum.exampleMicros
		if mayBeExample && traceIndex < uint64(len(traces))/traceBytes {
			m.examples = append(m.examples, example{index, id.Trace(traces[traceIndex*traceBytes:]), micros / count})
		}
	}

	m.incomplete = m.incomplete || r.Failed
}

// findRow returns the index of a row, or none if its key is unknown, as after the store has lost earlier blocks.
func (m *Merger) findRow(definitions []definition, number uint64) int32 {
	if number >= uint64(len(definitions)) {
		m.incomplete = true
		return none
	}

	d := &definitions[number]
	if d.index == unresolved {
		d.index = m.indexOf(d.key)
	}

	return d.index
}

// indexOf adds the row of a key if necessary. It returns none for a malformed or omitted key.
func (m *Merger) indexOf(encoded []byte) int32 {
	if m.omits(encoded) {
		return none
	}
	if index, ok := m.indexes[string(encoded)]; ok {
		return index
	}

	text := string(encoded)

	key, ok := parseKey(text)
	if !ok {
		m.incomplete = true
		return none
	}

	index := int32(len(m.rows))
	m.indexes[text] = index
	m.rows = append(m.rows, &Row{Key: key})
	m.sums = append(m.sums, rowSum{isUnfinished: key.Measure == Unfinished})
	m.sizeBytes += int64(bytesPerRow + len(text))

	return index
}

// omits reports whether a key is of another sender, or has a measure that was not asked for.
func (m *Merger) omits(encoded []byte) bool {
	measure, service := peekKey(encoded)
	isOtherSender := m.services != nil && !m.services[string(service)]

	return measure == Charged && !m.includesCharges || measure == Delivery || isOtherSender
}

func (m *Merger) endWindow() {
	for _, e := range m.examples {
		m.offer(e)
	}

	slot := m.slotOf(m.window)

	for _, index := range m.touched {
		sum := &m.sums[index]
		sum.Count += sum.windowCount
		sum.micros += sum.windowMicros

		if sum.windowCount > 0 {
			sum.First = cmp.Or(sum.First, m.window)
			sum.Last = m.window
			sum.Slots |= 1 << slot

			if mean := sum.windowMicros / sum.windowCount; mean > peakGrowth*sum.peakMicros {
				sum.peakMicros = mean
				m.rows[index].Peaks = append(m.rows[index].Peaks, Peak{Window: m.window, Seconds: mean / 1e6})
			}
		}

		sum.isTouched = false
		sum.windowCount = 0
		sum.windowMicros = 0
	}

	m.touched = m.touched[:0]
	m.examples = m.examples[:0]
}

// slotOf returns the index of a window in Counts.Slots.
func (m *Merger) slotOf(window int64) int {
	var elapsed int64

	for _, r := range m.ranges {
		elapsed += max(0, min(r.End, window-1)-r.Start)
	}

	return int(64 * elapsed / max(1, m.ranges.Duration().Milliseconds()))
}

func (m *Merger) offer(e example) {
	r, sum := m.rows[e.index], &m.sums[e.index]

	switch {
	case e.trace.IsZero(), sum.windowCount <= 0:
	case !r.prefersLongest():
		if i, found := slices.BinarySearchFunc(r.Traces, e.trace, compareTraces); !found {
			r.Traces = slices.Insert(r.Traces, i, e.trace)
			r.Traces = r.Traces[:min(len(r.Traces), maxExamples)]
		}
	case e.meanMicros >= sum.exampleMicros:
		sum.exampleMicros = e.meanMicros
		r.Traces = append(r.Traces[:0], e.trace)
	}
}

// SizeBytes returns the approximate memory of the rows.
func (m *Merger) SizeBytes() int64 { return m.sizeBytes }

// Rows returns the rows with a positive count, in an order that depends only on their keys. incomplete is
// true if a block was malformed or referred to an unknown key. The Merger must not be used afterward.
func (m *Merger) Rows() (rows []*Row, incomplete bool) {
	m.endWindow()

	for _, key := range slices.Sorted(maps.Keys(m.indexes)) {
		index := m.indexes[key]

		if r, sum := m.rows[index], &m.sums[index]; sum.Count > 0 {
			r.Counts = sum.Counts
			r.Seconds = sum.micros / 1e6
			rows = append(rows, r)
		}
	}

	return rows, m.incomplete
}
