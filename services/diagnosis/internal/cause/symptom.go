package cause

import "strings"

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
	TemplateRate = "log.template.rate"
	// Utilization stands for every metric of a service whose name ends in ".utilization".
	Utilization = "utilization"
)

// Symptom identifies an increase in a series. Server is the service, and Client is set only for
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
	switch name {
	case RequestRate, ErrorRatio, Latency, SelfTime, OwnError, RootRatio:
		return Symptom{Series: name, Server: labels["service"]}, labels["service"] != ""
	case EdgeRate, EdgeError, EdgeLatency, EdgeFanout:
		return Symptom{name, labels["client"], labels["server"]}, labels["client"] != "" && labels["server"] != ""
	}
	if strings.HasSuffix(name, ".utilization") {
		return Symptom{Series: Utilization, Server: labels["service"]}, labels["service"] != ""
	}
	return Symptom{}, false
}

// Family returns the family of s.
func (s Symptom) Family() Family {
	switch s.Series {
	case Latency, SelfTime, EdgeLatency:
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
