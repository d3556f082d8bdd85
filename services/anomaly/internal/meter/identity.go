package meter

import (
	"bytes"
	"strings"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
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
func checkName(name []byte) Reason {
	switch {
	case len(name) == 0:
		return Invalid
	case len(name) > maxNameBytes:
		return NameTooLong
	case IsReserved(name):
		return ReservedName
	}
	return ""
}

// series returns the empty series of a new stream. Only the last one can be evaluated.
func (i Identity) series() []Series {
	switch {
	case i.isGaugeLike():
		return []Series{{Name: i.Name, Kind: gaugeKind(i.Name)}}
	case i.IsNumeric():
		return []Series{{Name: i.Name, Kind: detect.DisplayOnly}}
	}
	p90 := Series{Name: i.Name + ".p90", Kind: detect.DisplayOnly}
	if _, ok := secondsOf(i.Unit); ok {
		p90.Kind = detect.Duration
	}
	return []Series{{Name: i.Name + ".rate", Kind: detect.DisplayOnly}, {Name: i.Name + ".mean", Kind: detect.DisplayOnly}, p90}
}

// IsReserved reports whether name belongs to Triflow's derived series, which clients must not
// spoof.
func IsReserved(name []byte) bool {
	return bytes.HasPrefix(name, []byte("edge.")) || bytes.HasPrefix(name, []byte("log.template.")) || bytes.HasPrefix(name, []byte("service."))
}

// gaugeKind classifies a metric by its semantic convention suffix.
func gaugeKind(name string) detect.Kind {
	switch last := name[strings.LastIndexAny(name, "._")+1:]; last {
	case "utilization":
		return detect.Utilization
	case "depth", "backlog", "lag", "pending", "queued", "waiting":
		return detect.Backlog
	}
	return detect.DisplayOnly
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
