// Package derive computes the service, edge and log template series documented in anomaly.proto from
// stored increments. Detection, the REST API and PromQL all use it. Times are in Unix nanoseconds.
package derive

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
)

// Series names.
const (
	ServiceRate     = "service.request.rate"
	ServiceErrors   = "service.error.ratio"
	ServiceLatency  = "service.latency.p90"
	ServiceSelfTime = "service.self_time.p90"
	ServiceOwnError = "service.own_error.ratio"
	ServiceRoot     = "service.root.ratio"
	EdgeRate        = "edge.request.rate"
	EdgeErrors      = "edge.error.ratio"
	EdgeLatency     = "edge.latency.p90"
	EdgeTransit     = "edge.transit.p90"
	EdgeConnect     = "edge.connect.p90"
	EdgeFanout      = "edge.fanout"
	LogRate         = "log.template.rate"
)

// definition describes how a series is computed from the stored series with the name input.
type definition struct {
	input   string
	measure spanseries.Measure // nil for EdgeFanout
	unit    string             // UCUM
	kind    detect.Kind
}

var definitions = map[string]definition{
	ServiceRate:     {spanseries.InstanceRequests, spanseries.Rate, "{request}/s", detect.Rate},
	ServiceErrors:   {spanseries.InstanceRequests, spanseries.ErrorRatio, "1", detect.Ratio},
	ServiceLatency:  {spanseries.InstanceRequests, spanseries.P90, "s", detect.Duration},
	ServiceSelfTime: {spanseries.SelfTime, spanseries.P90, "s", detect.Duration},
	ServiceOwnError: {spanseries.SelfTime, spanseries.ErrorRatio, "1", detect.Ratio},
	ServiceRoot:     {spanseries.SelfTime, spanseries.RootRatio, "1", detect.Ratio},
	EdgeRate:        {spanseries.EdgeClient, spanseries.Rate, "{request}/s", detect.Rate},
	EdgeErrors:      {spanseries.EdgeClient, spanseries.ErrorRatio, "1", detect.Ratio},
	EdgeLatency:     {spanseries.EdgeClient, spanseries.P90, "s", detect.Duration},
	EdgeTransit:     {spanseries.EdgeTransit, spanseries.P90, "s", detect.Duration},
	EdgeConnect:     {spanseries.EdgeConnect, spanseries.P90, "s", detect.Duration},
	EdgeFanout:      {spanseries.EdgeClient, nil, "{call}/{request}", detect.Fanout},
	LogRate:         {logRecords, spanseries.Rate, "{record}/s", detect.Rate},
}

// Names returns all series names, sorted.
func Names() []string { return slices.Sorted(maps.Keys(definitions)) }

// IsReserved reports whether a series name belongs to Triflow.
func IsReserved(name string) bool {
	return definitions[name].input != "" || strings.HasPrefix(name, "log.template.")
}

// MaxZeroFill is the longest result of Key.ZeroFill.
const MaxZeroFill = time.Hour

// Key identifies a series within a tenant.
type Key struct {
	Name               string
	Service            string // ID of the service, or of the server of an edge
	Client             string // ID; edges only
	Template, Severity string // logs only
}

// Compare orders keys by name and then by labels.
func (k Key) Compare(o Key) int {
	if c := strings.Compare(k.Name, o.Name); c != 0 {
		return c
	}
	if c := strings.Compare(k.Client, o.Client); c != 0 {
		return c
	}
	if c := strings.Compare(k.Service, o.Service); c != 0 {
		return c
	}
	if c := strings.Compare(k.Template, o.Template); c != 0 {
		return c
	}
	return strings.Compare(k.Severity, o.Severity)
}

// IsEdge reports whether the series describes calls from Client to Service.
func (k Key) IsEdge() bool { return strings.HasPrefix(k.Name, "edge.") }

// IsProblemLog reports whether the series counts warnings or errors of a log template.
func (k Key) IsProblemLog() bool { return k.Severity == "warn" || k.Severity == "error" }

// Involves reports whether a filter, as in entity.MatchService, selects the service or the client.
func (k Key) Involves(filter string) bool {
	if entity.MatchService(filter, k.Service) {
		return true
	}
	return k.IsEdge() && entity.MatchService(filter, k.Client)
}

// ZeroFill returns how long after its last event a rate is zero rather than absent.
func (k Key) ZeroFill() time.Duration {
	switch k.Name {
	case ServiceRate, EdgeRate:
		return MaxZeroFill
	case LogRate:
		return 10 * time.Minute
	}
	return 0
}

// RatesOf returns the names of the rates whose earlier points the named series need: for their zeros, or to know that
// an edge exists.
func RatesOf(names []string) (rates []string) {
	for _, name := range names {
		switch {
		case name == EdgeFanout:
			rates = append(rates, EdgeRate)
		case Key{Name: name}.ZeroFill() > 0:
			rates = append(rates, name)
		}
	}
	return rates
}

// NeedsBuckets reports whether the named series is a quantile.
func NeedsBuckets(name string) bool { return definitions[name].kind == detect.Duration }

// Unit returns the UCUM unit of the values.
func (k Key) Unit() string { return definitions[k.Name].unit }

// Kind returns the noise model of the values.
func (k Key) Kind() detect.Kind { return definitions[k.Name].kind }

// Labels returns the public labels.
func (k Key) Labels() map[string]string {
	labels := map[string]string{}
	set := func(label, id string) {
		if labels[label] = entity.ServiceName(id); labels[label] != id {
			labels[label+"_id"] = id
		}
	}
	if k.IsEdge() {
		set("client", k.Client)
		set("server", k.Service)
	} else {
		set("service", k.Service)
	}
	if k.Name == LogRate {
		labels[templateLabel], labels[severityLabel] = k.Template, k.Severity
	}
	return labels
}

func (k Key) named(name string) Key {
	k.Name = name
	return k
}
