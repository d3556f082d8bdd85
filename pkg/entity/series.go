package entity

import (
	"github.com/triflow/triflow/internal/truncate"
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
	// Kubernetes is for the log records that are Kubernetes events or reports of the watcher, and that name no other service.
	Kubernetes Signal = "kubernetes"
)

const (
	// SignalLabel is the label of ItemsSeries that holds the Signal.
	SignalLabel  = "signal"
	serviceLabel = "service_id"
	// maxLabelBytes limits label values other than the service ID.
	maxLabelBytes = 256
)

type labelField struct {
	name  string
	value *string
}

// labelFields returns the fields that are stored as labels, sorted by name. An array needs no allocation.
func (r *Resource) labelFields() [22]labelField {
	return [...]labelField{
		{"address", &r.Address},
		{"cluster", &r.Cluster},
		{"commit", &r.Commit},
		{"container", &r.Container},
		{"container_id", &r.ContainerID},
		{"criticality", &r.Criticality},
		{"dependency", &r.Dependency},
		{"executable", &r.Executable},
		{"exporter", &r.Exporter},
		{"host", &r.Host},
		{"hostname", &r.Hostname},
		{"ip", &r.IP},
		{"namespace", &r.Namespace},
		{"pod", &r.Pod},
		{"process", &r.Process},
		{"service_instance_id", &r.Instance},
		{"service_version", &r.Version},
		{"target", &r.Target},
		{"target_pod", &r.TargetPod},
		{"workload", &r.Workload.Name},
		{"workload_kind", &r.Workload.Kind},
		{"zone", &r.Zone},
	}
}

// Truncated returns r with the values that Labels uses, which have a bounded length.
func (r Resource) Truncated() Resource {
	for _, field := range r.labelFields() {
		*field.value = truncate.Valid(*field.value, maxLabelBytes)
	}
	return r
}

// Labels returns the labels of the resource's ItemsSeries for a signal, as alternating names and
// values in a fixed order.
func (r *Resource) Labels(signal Signal) []string {
	labels := []string{SignalLabel, string(signal), serviceLabel, r.Service.ID()}
	for _, field := range r.labelFields() {
		if value := *field.value; value != "" {
			labels = append(labels, field.name, truncate.Valid(value, maxLabelBytes))
		}
	}
	return labels
}

// FromLabels reverses Resource.Labels.
func FromLabels(labels map[string]string) (Resource, Signal) {
	r := Resource{Service: ParseService(labels[serviceLabel])}
	for _, field := range r.labelFields() {
		*field.value = labels[field.name]
	}
	return r, Signal(labels[SignalLabel])
}
