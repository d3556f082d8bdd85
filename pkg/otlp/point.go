package otlp

import "github.com/triflow/triflow/pkg/otlp/internal/wire"

// Point is a view of one data point of a metric of any kind.
type Point struct {
	// Raw is the message of the data point, without its tag and length.
	Raw Range
	// Metric is an index into the Metrics that this view belongs to.
	Metric int32
	// Violation is the first violation found, or zero.
	Violation Violation
}

// scan checks the framing of the message at p.Raw and, at LevelAll, its content.
func (p *Point) scan(b []byte, kind MetricKind, level Level) (at int, status wire.Status) {
	c, attributes := wire.NewCursor(b, p.Raw), kind.attributesField()
	for c.Next() {
		if c.Type == wire.Bytes && c.Num == attributes {
			c.SkipRun()
		}
	}
	at, status = c.Start, c.Status
	if status == wire.OK && level == LevelAll {
		p.Violation, at, status = findViolation(b, kind.point(), p.Raw)
	}
	return at, status
}

// attributesField returns the field number of the attributes in k's data points.
func (k MetricKind) attributesField() uint32 {
	switch k {
	case MetricHistogram:
		return 9
	case MetricExponential:
		return 1
	default:
		return 7
	}
}
