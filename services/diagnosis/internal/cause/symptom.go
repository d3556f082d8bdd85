package cause

import (
	"cmp"
	"strings"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Names of the derived series; see anomaly.proto.
const (
	RequestRate  = "service.request.rate"
	ErrorRatio   = "service.error.ratio"
	Latency      = "service.latency.p90"
	SelfTime     = "service.self_time.p90"
	OwnError     = "service.own_error.ratio"
	RootRatio    = "service.root.ratio"
	EdgeRate     = "edge.request.rate"
	EdgeError    = "edge.error.ratio"
	EdgeLatency  = "edge.latency.p90"
	EdgeFanout   = "edge.fanout"
	EdgeTransit  = "edge.transit.p90"
	EdgeConnect  = "edge.connect.p90"
	TemplateRate = "log.template.rate"
	// Utilization stands for every metric of a service whose name ends in ".utilization".
	Utilization = "utilization"
)

// Symptom identifies an increase in a series. Server is the service ID, and Client is set only for
// edges.
type Symptom struct{ Series, Client, Server string }

// Family groups symptoms that measure the same quantity.
type Family int

// Symptom families. Other and Load cannot open an incident.
const (
	Other  Family = iota
	Load          // request rate and utilization
	Slow          // durations
	Errors        // error ratios
	Fanout        // calls per request
	Roots         // fraction of requests that start a trace
)

// SymptomOf returns the symptom for a series and whether the model covers it.
func SymptomOf(name string, labels map[string]string) (Symptom, bool) {
	service := ServiceID(labels, "service")
	switch name {
	case RequestRate, ErrorRatio, Latency, SelfTime, OwnError, RootRatio:
		return Symptom{Series: name, Server: service}, service != ""
	case EdgeRate, EdgeError, EdgeLatency, EdgeFanout, EdgeTransit, EdgeConnect:
		s := Symptom{name, ServiceID(labels, "client"), ServiceID(labels, "server")}
		return s, s.Client != "" && s.Server != ""
	}
	if strings.HasSuffix(name, ".utilization") {
		return Symptom{Series: Utilization, Server: service}, service != ""
	}
	return Symptom{}, false
}

// ServiceID returns the ID of the service in the label "service", "client" or "server".
func ServiceID(labels map[string]string, name string) string {
	return cmp.Or(labels[name+"_id"], labels[name])
}

// Family returns the family of s.
func (s Symptom) Family() Family {
	switch s.Series {
	case Latency, SelfTime, EdgeLatency, EdgeTransit, EdgeConnect:
		return Slow
	case ErrorRatio, OwnError, EdgeError:
		return Errors
	case EdgeFanout:
		return Fanout
	case RootRatio:
		return Roots
	case RequestRate, EdgeRate, Utilization:
		return Load
	}
	return Other
}

// Increase returns the symptom that an anomaly shows, or false if it is not an increase of a series
// that the model covers.
func Increase(a *anomalyv1.Anomaly) (Symptom, bool) {
	s, ok := SymptomOf(a.GetSeries().GetName(), a.GetSeries().GetLabels())
	return s, ok && a.GetDirection() == anomalyv1.Direction_DIRECTION_UP
}
