package otlpseries

import (
	"fmt"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// labelAttributes lists the resource attributes that become labels.
var labelAttributes = []string{
	"service.instance.id", "host.name", "container.name", "k8s.cluster.name", "k8s.node.name",
	"k8s.namespace.name", "k8s.pod.name", "k8s.container.name",
}

// Entities returns the entities of a stream's resource.
func Entities(stream *metricstore.StreamRef) *anomalyv1.Entities {
	r := stream.Resource.Value()
	out := &anomalyv1.Entities{
		ServiceId: r.ServiceID, Instance: r.Instance, Version: r.Version, Host: r.Host,
		Cluster: r.Cluster, Namespace: r.Namespace, Pod: r.Pod, Container: r.Container,
	}
	if r.Workload.Name != "" {
		out.Workload = r.Workload.Kind + "/" + r.Workload.Name
	}
	return out
}

// ResourceLabels returns a new map with the labels that identify a stream's resource.
func ResourceLabels(stream *metricstore.StreamRef) map[string]string {
	r, attributes := stream.Resource.Value(), stream.ResourceAttributes()
	labels := map[string]string{"service": r.Service.Name}
	if r.ServiceID != r.Service.Name {
		labels["service_id"] = r.ServiceID
	}

	for _, key := range labelAttributes {
		if value := attributes[key]; value != "" {
			labels[key] = value
		}
	}
	if id, hasInfo := stream.ResourceID(); hasInfo {
		labels["resource_id"] = fmt.Sprintf("%016x", id)
	}
	return labels
}

// Labels returns a new map with the ResourceLabels and the point attributes of a stream. As in
// Prometheus, an attribute that conflicts with a label of the resource gets the prefix "exported_".
func Labels(stream *metricstore.StreamRef) map[string]string {
	labels := ResourceLabels(stream)
	for key, value := range stream.PointAttributes() {
		own, ok := labels[key]
		conflicts := ok && own != value
		if conflicts || key == "service_id" {
			key = "exported_" + key
		}

		labels[key] = value
	}
	return labels
}
