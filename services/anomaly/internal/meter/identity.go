package meter

import (
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/anomaly/detect"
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

// hash extends the hash of a resource and scope.
func (i Identity) hash(scope uint64) uint64 {
	return combineStrings(combine(scope, uint64(i.Type)), i.Name, i.Unit, strconv.FormatBool(i.Delta), strconv.FormatBool(i.Monotonic))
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

// isReserved reports whether name belongs to Triflow's derived series, which clients must not
// spoof.
func isReserved(name string) bool {
	return strings.HasPrefix(name, "edge.") || strings.HasPrefix(name, "log.template.") || strings.HasPrefix(name, "service.")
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
