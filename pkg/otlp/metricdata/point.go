package metricdata

import (
	"encoding/binary"

	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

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
	switch kind {
	case otlp.MetricHistogram:
		p.Distribution = new(metricsv1.HistogramDataPoint)
	case otlp.MetricExponential:
		p.Distribution = new(metricsv1.ExponentialHistogramDataPoint)
	case otlp.MetricSummary:
		p.Distribution = new(metricsv1.SummaryDataPoint)
	default:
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
			d.distribution = append(d.distribution, b[c.Start:c.Pos]...)
		case t == 4<<3|wire.Fixed64 || t == 6<<3|wire.Fixed64:
			p.Number = Number{Bits: c.Val, IsSet: true, IsInt: c.Num == 6}
		}
	}

	if p.Distribution != nil {
		if err := proto.Unmarshal(d.distribution, p.Distribution); d.err == nil {
			d.err = err
		}

		d.distribution = d.distribution[:0]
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
