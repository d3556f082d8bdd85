package embedded

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/storage/codec"
)

// period numbers the intervals of periodNanos by start time, in the unsigned order of summary keys.
type period uint64

// periodNanos is about a minute. As a power of two, it divides the range of the keys.
const periodNanos = 1 << 36

func periodOf(start int64) period { return period(uint64(start) / periodNanos) }

// periodOfKey returns the period of a summary key.
func periodOfKey(key []byte) period { return periodOf(int64(^binary.BigEndian.Uint64(key[1:]))) }

// firstKey returns a key that precedes the summary keys of p and follows the keys of later periods.
func (p period) firstKey() []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixSummary}, ^(uint64(p)*periodNanos + periodNanos - 1))
}

// endKey returns a key that follows the summary keys of p and precedes the keys of earlier periods.
func (p period) endKey() []byte {
	if p == 0 {
		return []byte{prefixSummary + 1}
	}
	return (p - 1).firstKey()
}

// traceRows holds the few fields of the summaries of one period that counts of traces need, in about a thirtieth of
// their size. It is immutable once it is cached.
type traceRows struct {
	rows []traceRow
	// roots and services are the dictionaries of the rows.
	roots    []traceRoot
	services []string
	// serviceLists holds the indexes of the services of each row, as varints.
	serviceLists []byte
	textBytes    int64
}

type traceRow struct {
	start    int64 // Unix ns
	duration time.Duration
	weight   float64
	root     uint32
	// servicesEnd is the end of the row's part of serviceLists.
	servicesEnd uint32
}

// traceRoot holds the fields that many rows share.
type traceRoot struct {
	tenant, serviceID, operation string
	failed                       bool
}

// sizeBytes estimates the memory of t.
func (t *traceRows) sizeBytes() int64 {
	const fixedBytes, rowBytes, rootBytes, serviceBytes = 256, 32, 56, 16

	return fixedBytes + t.textBytes + int64(cap(t.rows)*rowBytes+cap(t.roots)*rootBytes+cap(t.services)*serviceBytes+cap(t.serviceLists))
}

// hasService reports whether row i has a service whose index is selected.
func (t *traceRows) hasService(i int, selected []bool) bool {
	var from uint32
	if i > 0 {
		from = t.rows[i-1].servicesEnd
	}

	for r := (codec.Reader{Buf: t.serviceLists[from:t.rows[i].servicesEnd]}); len(r.Buf) > 0; {
		if selected[r.Uvarint()] {
			return true
		}
	}
	return false
}

// traceRowsBuilder collects traceRows, reusing its buffers.
type traceRowsBuilder struct {
	traceRows
	rootIndexes, serviceIndexes map[string]uint32
	key                         []byte
}

// maxBuilderBytes limits the rows of one period that are held at once.
const maxBuilderBytes = 8 << 20

func (b *traceRowsBuilder) reset() {
	b.traceRows = traceRows{rows: b.rows[:0], roots: b.roots[:0], services: b.services[:0], serviceLists: b.serviceLists[:0]}
	b.rootIndexes = map[string]uint32{}
	b.serviceIndexes = map[string]uint32{}
}

// isFull reports whether the builder must be reset before the next add.
func (b *traceRowsBuilder) isFull() bool {
	const rowBytes = 32
	return b.textBytes+int64(len(b.rows)*rowBytes+len(b.serviceLists)) > maxBuilderBytes
}

func (b *traceRowsBuilder) add(v *summaryView) {
	for _, service := range v.services {
		b.serviceLists = binary.AppendUvarint(b.serviceLists, uint64(b.serviceIndex(service)))
	}

	b.rows = append(b.rows, traceRow{
		start: v.start, duration: time.Duration(v.duration), weight: v.weight,
		root: b.rootIndex(v), servicesEnd: uint32(len(b.serviceLists)),
	})
}

func (b *traceRowsBuilder) serviceIndex(service []byte) uint32 {
	i, ok := b.serviceIndexes[string(service)]
	if !ok {
		i = uint32(len(b.services))
		b.services = append(b.services, string(service))
		b.serviceIndexes[b.services[i]] = i
		b.textBytes += int64(len(service))
	}
	return i
}

func (b *traceRowsBuilder) rootIndex(v *summaryView) uint32 {
	b.key = codec.AppendBool(b.key[:0], v.errors > 0)
	b.key = codec.AppendBytes(b.key, v.tenant)
	b.key = codec.AppendBytes(b.key, v.root)
	b.key = append(b.key, v.operation...)

	i, ok := b.rootIndexes[string(b.key)]
	if !ok {
		i = uint32(len(b.roots))
		b.roots = append(b.roots, traceRoot{tenant: string(v.tenant), serviceID: string(v.root), operation: string(v.operation), failed: v.errors > 0})
		b.rootIndexes[string(b.key)] = i
		b.textBytes += int64(len(b.key))
	}
	return i
}

// finish returns a copy of the rows without spare capacity.
func (b *traceRowsBuilder) finish() *traceRows {
	return &traceRows{
		rows: slices.Clone(b.rows), roots: slices.Clone(b.roots), services: slices.Clone(b.services),
		serviceLists: slices.Clone(b.serviceLists), textBytes: b.textBytes,
	}
}
