package otlp

import (
	"unicode/utf8"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// MetricKind is the data type of a metric. Its values are the field numbers in the Metric message.
type MetricKind uint8

// Metric kinds. A metric with missing or unknown data is MetricNone and has no points.
const (
	MetricNone        MetricKind = 0
	MetricGauge       MetricKind = 5
	MetricSum         MetricKind = 7
	MetricHistogram   MetricKind = 9
	MetricExponential MetricKind = 10
	MetricSummary     MetricKind = 11
)

// Metric is a view of one metric.
type Metric struct {
	// Name, Description and Unit locate strings.
	Name, Description, Unit Range
	// Raw is the Metric message, without its tag and length.
	Raw Range
	// Resource and Scope are indexes into the Metrics that this view belongs to.
	Resource, Scope int32
	// First and Points are the start index and length of the metric's range in Metrics.Points.
	First, Points int32
	Kind          MetricKind
}

// Metrics is a view of an ExportMetricsServiceRequest or the wire-compatible MetricsData. The zero
// value is ready to use. Concurrent reads are safe, but Scan requires exclusive access.
type Metrics struct {
	Groups
	// Metrics and Points are in request order.
	Metrics []Metric
	Points  []Point
}

// Scan indexes b, which must not change while m is in use. The error is a *MalformedError.
func (m *Metrics) Scan(b []byte, level Level) error {
	m.Metrics, m.Points = m.Metrics[:0], m.Points[:0]
	return m.scan(schema.MetricsRequest, b, level, m)
}

// PointsOf returns the points of a metric as a subslice of m.Points.
func (m *Metrics) PointsOf(metric *Metric) []Point {
	return m.Points[metric.First : metric.First+metric.Points]
}

func (m *Metrics) count() int { return len(m.Points) }

func (m *Metrics) invalidate(from int, f Violation) {
	for i := from; i < len(m.Points); i++ {
		m.Points[i].Violation = worse(m.Points[i].Violation, f)
	}
}

func (m *Metrics) add(scope int32, rng Range) (int, wire.Status) {
	metric := Metric{Raw: rng, Resource: int32(len(m.Resources)) - 1, Scope: scope, First: int32(len(m.Points))}
	violation := Violation(0)
	c := wire.NewCursor(m.Bytes, metric.Raw)
	for c.Next() {
		if c.Type != wire.Bytes {
			continue
		}
		at, status := c.Start, wire.OK
		switch c.Num {
		case 1:
			metric.Name = c.Range()
		case 2:
			metric.Description = c.Range()
		case 3:
			metric.Unit = c.Range()
		case 5, 7, 9, 10, 11:
			if metric.Kind != MetricNone {
				return c.Start, metric.Kind.duplicateError(c.Num)
			}
			at, status = m.addData(&metric, &c)
		}
		if status == wire.OK && m.level == LevelAll {
			var f Violation
			f, at, status = m.validateHeaderField(&c)
			violation = worse(violation, f)
		}
		if status != wire.OK {
			return at, status
		}
	}
	m.Metrics = append(m.Metrics, metric)
	if m.level == LevelFields && !(validText(m.Bytes, metric.Name) && validText(m.Bytes, metric.Description) && validText(m.Bytes, metric.Unit)) {
		violation = ViolationUTF8
	}
	if violation != 0 {
		m.invalidate(int(metric.First), violation)
	}
	return c.Start, c.Status
}

// validateHeaderField validates the name, description, unit or metadata at c.
func (m *Metrics) validateHeaderField(c *wire.Cursor) (f Violation, at int, status wire.Status) {
	switch {
	case c.Num == 12:
		return findViolation(m.Bytes, schema.KeyValue, c.Range())
	case c.Num < 4 && !utf8.Valid(c.Value()):
		return ViolationUTF8, 0, wire.OK
	}
	return 0, 0, wire.OK
}

// addData scans the data field of a metric.
func (m *Metrics) addData(metric *Metric, field *wire.Cursor) (int, wire.Status) {
	metric.Kind = MetricKind(field.Num)
	c := wire.NewCursor(m.Bytes, field.Range())
	for c.Next() {
		if c.Num == 1 && c.Type == wire.Bytes {
			metric.Points++
			m.Points = append(m.Points, Point{Raw: c.Range(), Metric: int32(len(m.Metrics))})
			if at, status := m.Points[len(m.Points)-1].scan(m.Bytes, metric.Kind, m.level); status != wire.OK {
				return at, status
			}
		}
	}
	return c.Start, c.Status
}

// duplicateError returns the error for data field num in a metric that already has kind k.
func (k MetricKind) duplicateError(num uint32) wire.Status {
	if num == uint32(k) {
		return wire.DuplicateField
	}
	return wire.MultipleDataTypes
}

// data and point return the message types of k's data field and data points.
func (k MetricKind) data() schema.MessageID  { return schema.Messages[schema.Metric].Fields[k].Message }
func (k MetricKind) point() schema.MessageID { return schema.Messages[k.data()].Fields[1].Message }
