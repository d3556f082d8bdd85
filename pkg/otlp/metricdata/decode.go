package metricdata

import (
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Decode replaces the content of r with a protobuf payload, which must not change while r is in
// use. After an error, r is empty.
func (r *Request) Decode(payload []byte) error {
	r.reset()
	d := decoder{Request: r}
	for c := fields(payload); d.next(&c); {
		if tag(&c) == 1<<3|wire.Bytes {
			r.Resources = append(r.Resources, d.resource(c.Value()))
		}
	}
	if d.status != wire.OK {
		d.err = errors.New(d.status.String())
	}
	if d.err != nil {
		r.reset()
		return fmt.Errorf("decode metrics: %w", d.err)
	}
	return nil
}

func (r *Request) reset() { *r = Request{r.Resources[:0], r.scopes[:0], r.metrics[:0], r.points[:0]} }

// decoder has one method per message. Fields with an unknown number or wire type are ignored.
type decoder struct {
	*Request
	status       wire.Status
	distribution []byte // encoded fields of the current point's Distribution
	err          error
}

func fields(message []byte) wire.Cursor { return wire.Cursor{Buf: message, End: len(message)} }

func tag(c *wire.Cursor) uint32 { return c.Num<<3 | uint32(c.Type) }

// next advances c and records its error.
func (d *decoder) next(c *wire.Cursor) bool {
	ok := c.Next()
	d.status = max(d.status, c.Status)
	return ok
}

func (d *decoder) resource(b []byte) (r Resource) {
	first := len(d.scopes)
	for c := fields(b); d.next(&c); {
		switch tag(&c) {
		case 1<<3 | wire.Bytes:
			r.Attributes = otlp.AttributesOf(c.Value(), 1)
		case 2<<3 | wire.Bytes:
			d.scopes = append(d.scopes, d.scope(c.Value()))
		case 3<<3 | wire.Bytes:
			r.SchemaURL = c.Value()
		}
	}

	r.Hash, r.Scopes = r.Attributes.Hash(), d.scopes[first:]
	return r
}

func (d *decoder) scope(b []byte) (s Scope) {
	first := len(d.metrics)
	for c := fields(b); d.next(&c); {
		switch tag(&c) {
		case 1<<3 | wire.Bytes:
			d.instrumentationScope(&s, c.Value())
		case 2<<3 | wire.Bytes:
			d.metrics = append(d.metrics, Metric{})
			d.metric(&d.metrics[len(d.metrics)-1], c.Value())
		case 3<<3 | wire.Bytes:
			s.SchemaURL = c.Value()
		}
	}

	s.Hash, s.Metrics = hashPair(s.Attributes.Hash(), s.Name, s.Version), d.metrics[first:]
	return s
}

func (d *decoder) instrumentationScope(s *Scope, b []byte) {
	s.Attributes = otlp.AttributesOf(b, 3)
	for c := fields(b); d.next(&c); {
		switch tag(&c) {
		case 1<<3 | wire.Bytes:
			s.Name = c.Value()
		case 2<<3 | wire.Bytes:
			s.Version = c.Value()
		}
	}
}

func (d *decoder) metric(m *Metric, b []byte) {
	for c := fields(b); d.next(&c); {
		if c.Type != wire.Bytes {
			continue
		}

		switch c.Num {
		case 1:
			m.Name = c.Value()
		case 2:
			m.Description = c.Value()
		case 3:
			m.Unit = c.Value()
		case 5, 7, 9, 10, 11:
			if m.Kind != otlp.MetricNone {
				d.status = wire.MultipleDataTypes
			}

			m.Kind = otlp.MetricKind(c.Num)
			d.data(m, c.Value())
		}
	}

	typ := uint64(m.Kind)<<16 | uint64(m.Temporality)<<8
	if m.Monotonic {
		typ++
	}

	m.Hash = hashPair(typ, m.Name, m.Unit)
}

// data decodes the message that holds the points of m.
func (d *decoder) data(m *Metric, b []byte) {
	first := len(d.points)
	for c := fields(b); d.next(&c); {
		switch tag(&c) {
		case 1<<3 | wire.Bytes:
			d.points = append(d.points, Point{})
			d.point(&d.points[len(d.points)-1], m.Kind, c.Value())
		case 2<<3 | wire.Varint:
			if m.Kind != otlp.MetricGauge && m.Kind != otlp.MetricSummary && c.Val <= uint64(Cumulative) {
				m.Temporality = Temporality(c.Val)
			}
		case 3<<3 | wire.Varint:
			m.Monotonic = m.Kind == otlp.MetricSum && c.Val != 0
		}
	}

	m.Points = d.points[first:]
}

func hashPair(h uint64, a, b []byte) uint64 {
	return otlp.MixHash(otlp.MixHash(h, xxhash.Sum64(a)), xxhash.Sum64(b))
}
