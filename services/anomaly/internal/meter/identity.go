package meter

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
)

// maxNameBytes leaves room for a suffix within the 256 bytes of a series name.
const maxNameBytes = 256 - len(".rate")

// Type is an OTLP metric type.
type Type int

// Metric types.
const (
	Gauge Type = iota
	Sum
	Histogram
	ExponentialHistogram
	Summary
)

// Identity describes a metric. Together with the resource, the complete scope and the attributes of
// a point, it identifies a stream (OpenTelemetry metrics data model).
type Identity struct {
	Name, Unit, Scope string
	Type              Type
	Delta             bool // delta temporality
	Monotonic         bool
}

// isGaugeLike reports whether points are used directly rather than converted to rates.
func (i Identity) isGaugeLike() bool {
	return i.Type == Gauge || i.Type == Sum && !i.Monotonic && !i.Delta
}

// IsNumeric reports whether points are numbers rather than distributions.
func (i Identity) IsNumeric() bool { return i.Type == Gauge || i.Type == Sum }

func newIdentity(scope *metricdata.Scope, m *metricdata.Metric) Identity {
	types := [...]Type{
		otlp.MetricGauge: Gauge, otlp.MetricSum: Sum, otlp.MetricHistogram: Histogram,
		otlp.MetricExponential: ExponentialHistogram, otlp.MetricSummary: Summary,
	}
	return Identity{
		Name: clip(m.Name, maxNameBytes), Unit: clip(m.Unit, maxValueBytes), Scope: clip(scope.Name, maxValueBytes),
		Type: types[m.Kind], Delta: m.Temporality == metricdata.Delta, Monotonic: m.Monotonic,
	}
}

// checkName returns the reason for ignoring the points of a metric, or "".
func checkName(m *metricdata.Metric) Reason {
	switch {
	case len(m.Name) == 0:
		return Invalid
	case len(m.Name) > maxNameBytes:
		return NameTooLong
	case isReserved(m):
		return ReservedName
	}
	return ""
}

// series returns the empty series of a new stream.
func (i Identity) series() []Series {
	switch {
	case i.isGaugeLike():
		return []Series{{Name: i.Name, Kind: detect.Untyped}} // untyped Prometheus counters arrive as gauges
	case i.IsNumeric():
		return []Series{{Name: i.Name, Kind: detect.Gauge}}
	}
	p90 := Series{Name: i.Name + ".p90", Kind: detect.Gauge}
	if _, ok := secondsOf(i.Unit); ok {
		p90.Kind = detect.Duration
	}
	return []Series{{Name: i.Name + ".rate", Kind: detect.Gauge}, {Name: i.Name + ".mean", Kind: detect.Gauge}, p90}
}

// IsRate reports whether the series with the given index in Stream.Series is an increase per second.
func (i *Identity) IsRate(series int) bool { return series == 0 && !i.isGaugeLike() }

// SeriesUnit returns the UCUM unit of the series with the given index, or "" if it is unknown.
func (i *Identity) SeriesUnit(series int) string {
	switch _, isTime := secondsOf(i.Unit); {
	case i.IsRate(series) && i.IsNumeric():
		return cmp.Or(i.Unit, "1") + "/s"
	case i.IsRate(series):
		return "1/s"
	case isTime && !i.IsNumeric():
		return "s"
	}
	return i.Unit
}

// isReserved reports whether a metric would yield one of Triflow's derived series, which clients must
// not spoof.
func isReserved(m *metricdata.Metric) bool {
	if !bytes.HasPrefix(m.Name, []byte("edge.")) && !bytes.HasPrefix(m.Name, []byte("service.")) && !bytes.HasPrefix(m.Name, []byte("log.")) {
		return false
	}
	return slices.ContainsFunc(newIdentity(&metricdata.Scope{}, m).series(), func(s Series) bool { return derive.IsReserved(s.Name) })
}

// secondsOf returns the length of a time unit in seconds.
func secondsOf(unit string) (float64, bool) {
	switch unit {
	case "s":
		return 1, true
	case "ms":
		return 1e-3, true
	case "us":
		return 1e-6, true
	case "ns":
		return 1e-9, true
	}
	return 0, false
}
