package metricdata

import (
	"encoding/binary"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// pointFields returns the field numbers that differ between the kinds of points.
func pointFields(kind otlp.MetricKind) (attributes, exemplars, flags uint32) {
	switch kind {
	case otlp.MetricHistogram:
		return 9, 8, 10
	case otlp.MetricExponential:
		return 1, 11, 10
	case otlp.MetricSummary:
		return 7, 0, 8
	}
	return 7, 5, 8
}

func (d *decoder) point(p *Point, kind otlp.MetricKind, b []byte) {
	attributes, exemplars, flags := pointFields(kind)
	p.Attributes = otlp.AttributesOf(b, attributes)
	if kind != otlp.MetricGauge && kind != otlp.MetricSum {
		p.Distribution = &Distribution{HasSum: kind == otlp.MetricSummary}
	} else {
		b = commonNumberFields(p, b)
	}
	for c := fields(b); d.next(&c); {
		switch t := tag(&c); {
		case t == attributes<<3|wire.Bytes:
			p.Hash += otlp.HashKeyValue(c.Value())
			p.NumAttributes++
		case t == 2<<3|wire.Fixed64:
			p.Start = c.Val
		case t == 3<<3|wire.Fixed64:
			p.Time = c.Val
		case t == flags<<3|wire.Varint:
			p.NoRecordedValue = c.Val&1 != 0
		case t == exemplars<<3|wire.Bytes:
			p.Exemplars = append(p.Exemplars, d.exemplar(c.Value()))
		case p.Distribution != nil:
			d.distributionField(p.Distribution, kind, &c)
		case t == 4<<3|wire.Fixed64 || t == 6<<3|wire.Fixed64:
			p.Number = Number{Bits: c.Val, IsSet: true, IsInt: c.Num == 6}
		}
	}
}

// commonNumberFields is the fast path of point. It decodes the leading attributes, times and value of
// a NumberDataPoint and returns the remaining fields.
func commonNumberFields(p *Point, b []byte) []byte {
	for len(b) >= 9 {
		size, word := 9, binary.LittleEndian.Uint64(b[1:])
		switch b[0] {
		case 7<<3 | wire.Bytes:
			if size = 2 + int(b[1]); b[1] >= 0x80 || size > len(b) {
				return b
			}
			p.Hash += otlp.HashKeyValue(b[2:size])
			p.NumAttributes++
		case 2<<3 | wire.Fixed64:
			p.Start = word
		case 3<<3 | wire.Fixed64:
			p.Time = word
		case 4<<3 | wire.Fixed64, 6<<3 | wire.Fixed64:
			p.Number = Number{Bits: word, IsSet: true, IsInt: b[0]>>3 == 6}
		default:
			return b
		}
		b = b[size:]
	}
	return b
}

func (d *decoder) distributionField(v *Distribution, kind otlp.MetricKind, c *wire.Cursor) {
	switch t := tag(c); {
	case t == 4<<3|wire.Fixed64:
		v.Count = c.Val
	case t == 5<<3|wire.Fixed64:
		v.Sum, v.HasSum = math.Float64frombits(c.Val), true
	case kind == otlp.MetricHistogram && c.Num == 6:
		v.Counts = appendFixed64(d, v.Counts, c, func(n uint64) uint64 { return n })
	case kind == otlp.MetricHistogram && c.Num == 7:
		v.Bounds = appendFixed64(d, v.Bounds, c, math.Float64frombits)
	case kind == otlp.MetricSummary && t == 6<<3|wire.Bytes:
		v.Quantiles = append(v.Quantiles, d.quantile(c.Value()))
	case kind == otlp.MetricExponential:
		d.exponentialField(v, c)
	}
}

// appendFixed64 appends the values of a packed or unpacked field.
func appendFixed64[T any](d *decoder, dst []T, c *wire.Cursor, convert func(uint64) T) []T {
	if c.Type != wire.Bytes && c.Type != wire.Fixed64 {
		return dst
	}
	b := c.Value()
	for dst = slices.Grow(dst, len(b)/8); len(b) >= 8; b = b[8:] {
		dst = append(dst, convert(binary.LittleEndian.Uint64(b)))
	}
	if len(b) > 0 {
		d.status = wire.BadPacked
	}
	return dst
}

func (d *decoder) exponentialField(v *Distribution, c *wire.Cursor) {
	switch tag(c) {
	case 6<<3 | wire.Varint:
		v.Scale = sint32(c.Val)
	case 7<<3 | wire.Fixed64:
		v.ZeroCount = c.Val
	case 8<<3 | wire.Bytes:
		d.buckets(&v.Positive, c.Value())
	case 9<<3 | wire.Bytes:
		d.buckets(&v.Negative, c.Value())
	case 14<<3 | wire.Fixed64:
		v.ZeroThreshold = math.Float64frombits(c.Val)
	}
}

func sint32(v uint64) int32 { return int32(protowire.DecodeZigZag(v & math.MaxUint32)) }

func (d *decoder) buckets(v *Buckets, b []byte) {
	for c := fields(b); d.next(&c); {
		switch tag(&c) {
		case 1<<3 | wire.Varint:
			v.Offset = sint32(c.Val)
		case 2<<3 | wire.Varint, 2<<3 | wire.Bytes:
			v.Counts = d.appendVarints(v.Counts, c.Value())
		}
	}
}

func (d *decoder) appendVarints(dst []uint64, b []byte) []uint64 {
	for len(b) > 0 {
		v, size := wire.Uvarint(b, 0)
		if size < 0 {
			d.status = wire.BadPacked
			break
		}
		dst, b = append(dst, v), b[size:]
	}
	return dst
}

func (d *decoder) quantile(b []byte) (q Quantile) {
	for c := fields(b); d.next(&c); {
		switch tag(&c) {
		case 1<<3 | wire.Fixed64:
			q.Quantile = math.Float64frombits(c.Val)
		case 2<<3 | wire.Fixed64:
			q.Value = math.Float64frombits(c.Val)
		}
	}
	return q
}

func (d *decoder) exemplar(b []byte) Exemplar {
	e := Exemplar{Attributes: otlp.AttributesOf(b, 7)}
	for c := fields(b); d.next(&c); {
		switch t := tag(&c); {
		case t == 2<<3|wire.Fixed64:
			e.Time = c.Val
		case t == 3<<3|wire.Fixed64 || t == 6<<3|wire.Fixed64:
			e.Number = Number{Bits: c.Val, IsSet: true, IsInt: c.Num == 6}
		case t == 4<<3|wire.Bytes && len(c.Value()) == len(e.SpanID):
			e.SpanID = [8]byte(c.Value())
		case t == 5<<3|wire.Bytes && len(c.Value()) == len(e.TraceID):
			e.TraceID = [16]byte(c.Value())
		}
	}
	return e
}
