package entity

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/truncate"
)

// ItemsSeries is the counter of spans, log records and metric points by resource, in event time. The
// list of entities is derived from it.
const ItemsSeries = "triflow_resource_items_total"

// Signal is the value of the label "signal" of ItemsSeries.
type Signal string

// The signals.
const (
	Traces  Signal = "traces"
	Logs    Signal = "logs"
	Metrics Signal = "metrics"
)

const (
	signalLabel  = "signal"
	serviceLabel = "service_id"
	// maxLabelBytes limits label values other than the service ID.
	maxLabelBytes = 256
)

func (r *Resource) labelFields() map[string]*string {
	return map[string]*string{
		"dependency": &r.Dependency, "service_instance_id": &r.Instance, "service_version": &r.Version,
		"host": &r.Host, "zone": &r.Zone, "cluster": &r.Cluster, "namespace": &r.Namespace,
		"workload_kind": &r.Workload.Kind, "workload": &r.Workload.Name, "pod": &r.Pod,
		"container": &r.Container, "container_id": &r.ContainerID,
	}
}

// Truncated returns r with the values that Labels uses, which have a bounded length.
func (r Resource) Truncated() Resource {
	for _, field := range r.labelFields() {
		*field = truncate.Valid(*field, maxLabelBytes)
	}
	return r
}

// Labels returns the labels of the resource's ItemsSeries for a signal, as alternating names and
// values in a fixed order.
func (r *Resource) Labels(signal Signal) []string {
	labels, fields := []string{signalLabel, string(signal), serviceLabel, r.Service.ID()}, r.labelFields()
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if value := *fields[name]; value != "" {
			labels = append(labels, name, truncate.Valid(value, maxLabelBytes))
		}
	}
	return labels
}

// FromLabels reverses Resource.Labels.
func FromLabels(labels map[string]string) (Resource, Signal) {
	r := Resource{Service: ParseService(labels[serviceLabel])}
	for name, field := range r.labelFields() {
		*field = labels[name]
	}
	return r, Signal(labels[signalLabel])
}
