package pointdb

import (
	"encoding/binary"
	"math"
)

const (
	minute = 60_000
	hour   = 60 * minute

	partitionLength = 6 * hour
	topLevel        = 3

	sectionModified, sectionSeries = 'm', 's'

	// logPartition follows all others and holds the log of the head.
	logPartition = math.MaxUint32

	// MaxTime is the latest supported time, in the year 2527. The earliest is zero.
	MaxTime = 1 << 44
)

// levelLength returns the length of the intervals of a level.
func levelLength(level byte) int64 {
	return [...]int64{1, 5 * minute, hour, partitionLength}[level]
}

// IntervalEnd rounds a non-negative time up to a multiple of length.
func IntervalEnd(t, length int64) int64 { return (t + length - 1) / length * length }

// partition numbers the intervals of partitionLength by their end.
type partition uint32

func partitionOf(t int64) partition {
	return partition(IntervalEnd(t, partitionLength) / partitionLength)
}

func (p partition) end() int64   { return int64(p) * partitionLength }
func (p partition) start() int64 { return p.end() - partitionLength }

func (t *Table) partitionKey(p partition) []byte {
	const longestSuffix = 4 + 1 + 8 + 4 + 16
	key := append(make([]byte, 0, len(t.prefix)+longestSuffix), t.prefix...)
	return binary.BigEndian.AppendUint32(key, uint32(p))
}

func (t *Table) seriesKey(p partition, section byte, id uint64) []byte {
	return binary.BigEndian.AppendUint64(append(t.partitionKey(p), section), id)
}

func (t *Table) rowKey(level byte, id uint64, at int64) []byte {
	p := partitionOf(at)
	return binary.BigEndian.AppendUint32(t.seriesKey(p, level, id), uint32(at-p.start()))
}

// rowTime decodes the part of a row's key that follows its seriesKey.
func (p partition) rowTime(suffix []byte) int64 {
	return p.start() + int64(binary.BigEndian.Uint32(suffix))
}
