package point

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

// Method selects how gauge and sum values are combined.
type Method uint8

// Merge methods.
const (
	Sum Method = iota
	Last
	Min
	Max
	Mean
)

// Fields that have the same number in all points.
const (
	fieldStart protowire.Number = 2
	fieldTime  protowire.Number = 3
)

// noRecordedValue is the OTLP data point flag for a staleness marker.
const noRecordedValue = 1

// Merger merges data points into one. Call Reset before use. It is not safe for concurrent use.
type Merger struct {
	kind   protowire.Number
	method Method
	common
	body
	next body // scratch space for the next point
}

// common holds the fields shared by all point types.
type common struct {
	start, time uint64
	flags       uint64
	exemplars   [][]byte // alias the input points
}

// body holds the type-specific fields of a point.
type body interface {
	// reset clears the body and retains its buffers.
	reset()
	// field decodes one field.
	field(f *record.Field) (ok bool)
	// empty reports whether there is no value.
	empty() bool
	// valid reports whether the decoded point is consistent enough to merge.
	valid() bool
	// add merges a body of the same type, which it may modify. On failure it returns false and
	// changes nothing.
	add(other body, method Method) bool
	// finish computes the result after the last add.
	finish(method Method)
	append(dst []byte) []byte
}

// fieldsOf returns the field numbers that differ between point types.
func fieldsOf(kind protowire.Number) (flags, exemplars protowire.Number) {
	switch kind {
	case record.Histogram:
		return 10, 8
	case record.ExponentialHistogram:
		return 10, 11
	}
	return 8, 5
}

func newBody(kind protowire.Number) body {
	switch kind {
	case record.Gauge, record.Sum:
		return &number{}
	case record.Histogram:
		return &histogram{}
	case record.ExponentialHistogram:
		return &exponential{}
	}
	return nil
}

// Mergeable reports whether points of a metric type can be merged. Summaries cannot.
func Mergeable(kind protowire.Number) bool { return newBody(kind) != nil }

// Times returns the start time and time of a point in Unix nanoseconds.
func Times(raw []byte) (start, time uint64) {
	for c := record.NewCursor(raw); c.Next(); {
		switch {
		case c.Num == fieldStart && c.Type == protowire.Fixed64Type:
			start = c.Bits
		case c.Num == fieldTime && c.Type == protowire.Fixed64Type:
			time = c.Bits
		}
	}
	return start, time
}

// Reset starts a merge with its first point. kind must be Mergeable. Reset returns false if the
// point is invalid.
func (m *Merger) Reset(kind protowire.Number, method Method, raw []byte) bool {
	*m = Merger{kind: kind, method: method, body: newBody(kind), next: newBody(kind)}
	return m.common.read(m.body, kind, raw)
}

// read decodes a point into co and the empty body b.
func (co *common) read(b body, kind protowire.Number, raw []byte) bool {
	flags, exemplars := fieldsOf(kind)
	c := record.NewCursor(raw)
	for c.Next() {
		switch {
		case c.Num == fieldStart && c.Type == protowire.Fixed64Type:
			co.start = c.Bits
		case c.Num == fieldTime && c.Type == protowire.Fixed64Type:
			co.time = c.Bits
		case c.Num == flags && c.Type == protowire.VarintType:
			co.flags = c.Bits
		case c.Is(exemplars):
			co.exemplars = append(co.exemplars, c.Value)
		case !b.field(&c.Field):
			return false
		}
	}
	return c.Err() == nil && b.valid()
}

// Add merges a point and reports whether it could. raw must not change until Append.
func (m *Merger) Add(raw []byte) bool {
	m.next.reset()
	var next common
	if !next.read(m.next, m.kind, raw) {
		return false
	}
	switch {
	case next.flags&noRecordedValue != 0 || m.next.empty():
	case m.flags&noRecordedValue != 0 || m.empty():
		m.body, m.next, m.flags = m.next, m.body, next.flags
	case !m.add(m.next, m.method):
		return false
	}
	m.start = min(m.start, next.start) // 0 means unknown and takes precedence
	m.time = max(m.time, next.time)
	m.exemplars = append(m.exemplars, next.exemplars...)
	return true
}

// Append appends the merged point without attributes. Add must not be called afterward.
func (m *Merger) Append(dst []byte) []byte {
	m.finish(m.method)
	flags, exemplars := fieldsOf(m.kind)
	dst = appendFixed(dst, fieldStart, m.start)
	dst = appendFixed(dst, fieldTime, m.time)
	dst = m.append(dst)
	for _, e := range m.exemplars {
		dst = record.AppendBytes(dst, exemplars, e)
	}
	if m.flags != 0 {
		dst = protowire.AppendVarint(protowire.AppendTag(dst, flags, protowire.VarintType), m.flags)
	}
	return dst
}

// appendFixed omits zero values, as protobuf does.
func appendFixed(dst []byte, num protowire.Number, v uint64) []byte {
	if v == 0 {
		return dst
	}
	return protowire.AppendFixed64(protowire.AppendTag(dst, num, protowire.Fixed64Type), v)
}

// optional is a float64 that may be unset.
type optional struct {
	value float64
	known bool
}

func known(bits uint64) optional { return optional{math.Float64frombits(bits), true} }

// combine returns f of both values, or unset if either is.
func (o optional) combine(other optional, f func(a, b float64) float64) optional {
	if !o.known || !other.known {
		return optional{}
	}
	return optional{f(o.value, other.value), true}
}

func (o optional) append(dst []byte, num protowire.Number) []byte {
	if !o.known {
		return dst
	}
	return protowire.AppendFixed64(protowire.AppendTag(dst, num, protowire.Fixed64Type), math.Float64bits(o.value))
}

func plus(a, b float64) float64 { return a + b }
