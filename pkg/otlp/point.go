package otlp

import (
	"iter"
	"math"

	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Number is an optional double or integer. The zero value is unset.
type Number struct {
	bits uint64
	kind ValueKind // ValueEmpty, ValueDouble or ValueInt
}

// Float returns n as a float64 and reports whether n is set.
func (n Number) Float() (float64, bool) {
	switch n.kind {
	case ValueDouble:
		return math.Float64frombits(n.bits), true
	case ValueInt:
		return float64(int64(n.bits)), true
	}
	return 0, false
}

// Int returns n and reports whether it is an integer.
func (n Number) Int() (int64, bool) { return int64(n.bits), n.kind == ValueInt }

// Point is a view of one data point of a metric of any kind.
type Point struct {
	// Start and Time are in Unix nanoseconds, or 0 if unset.
	Start, Time uint64
	// Value is set for gauges and sums.
	Value Number
	// Count and Sum are set for histograms, exponential histograms and summaries.
	Count uint64
	Sum   Number
	// Raw is the message of the data point, without its tag and length.
	Raw Range
	// Flags holds the OTLP DataPointFlags.
	Flags uint32
	// Metric is an index into the Metrics that this view belongs to.
	Metric int32
	// Attrs and Exemplars are element counts.
	Attrs, Exemplars uint32
	// Violation is the first violation found, or zero.
	Violation Violation
}

// NoRecordedValue reports whether the point is a staleness marker.
func (p *Point) NoRecordedValue() bool { return p.Flags&1 != 0 }

// InvalidTimes reports whether Time is unset or before Start.
func (p *Point) InvalidTimes() bool { return times{p.Start, p.Time}.invalid() }

// PointAttr finds an attribute of a point. It allocates nothing.
func (m *Metrics) PointAttr(p *Point, key string) (Value, bool) {
	return findAttr(m.Bytes, p.Raw, m.layoutOf(p).attributes, key)
}

// PointAttrs yields the attributes of a point. The keys alias m.Bytes.
func (m *Metrics) PointAttrs(p *Point) iter.Seq2[[]byte, Value] {
	return attrs(m.Bytes, p.Raw, m.layoutOf(p).attributes)
}

// pointLayout holds the field numbers that differ between data point types. 0 means no such field.
type pointLayout struct{ attributes, exemplars, flags, low, high uint32 }

func (k MetricKind) layout() pointLayout {
	switch k {
	case MetricGauge, MetricSum:
		return pointLayout{attributes: 7, exemplars: 5, flags: 8}
	case MetricHistogram:
		return pointLayout{attributes: 9, exemplars: 8, flags: 10, low: 11, high: 12}
	case MetricExponential:
		return pointLayout{attributes: 1, exemplars: 11, flags: 10, low: 12, high: 13}
	case MetricSummary:
		return pointLayout{attributes: 7, flags: 8}
	}
	return pointLayout{}
}

func (m *Metrics) layoutOf(p *Point) pointLayout { return m.Metrics[p.Metric].Kind.layout() }

// scan decodes the message at p.Raw. As in protobuf, the last occurrence of a scalar wins.
func (p *Point) scan(b []byte, kind MetricKind, level Level) (at int, status wire.Status) {
	at, status = p.fill(b, kind)
	if status == wire.OK && level == LevelAll {
		p.Violation, at, status = findViolation(b, kind.point(), p.Raw)
	}
	return at, status
}

func (p *Point) fill(b []byte, kind MetricKind) (int, wire.Status) {
	number, at := kind == MetricGauge || kind == MetricSum, kind.layout()
	c := wire.NewCursor(b, p.Raw)
	for c.Next() {
		switch c.Type {
		case wire.Bytes:
			switch c.Num {
			case at.attributes:
				p.Attrs += 1 + c.SkipRun()
			case at.exemplars:
				p.Exemplars++
			}
		case wire.Varint:
			if c.Num == at.flags {
				p.Flags = uint32(c.Val)
			}
		case wire.Fixed64:
			switch {
			case c.Num == 2:
				p.Start = c.Val
			case c.Num == 3:
				p.Time = c.Val
			case number && c.Num == 4:
				p.Value = Number{c.Val, ValueDouble}
			case number && c.Num == 6:
				p.Value = Number{c.Val, ValueInt}
			case !number && c.Num == 4:
				p.Count = c.Val
			case !number && c.Num == 5:
				p.Sum = Number{c.Val, ValueDouble}
			}
		}
	}
	return c.Start, c.Status
}
