package meter

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Limits on the attributes that are displayed. Streams are identified by all attributes in full.
const maxAttributes, maxKeyBytes, maxValueBytes = 128, 256, 1024

// labelAttributes lists the resource attributes that become labels.
var labelAttributes = []string{
	"service.instance.id", "host.name", "container.name", "k8s.cluster.name", "k8s.node.name",
	"k8s.namespace.name", "k8s.pod.name", "k8s.container.name",
}

// Resource is an OTLP resource. Its streams share it, and it must not be modified.
type Resource struct {
	// ID is a hash of all attributes. It identifies the resource within its tenant and is stable over
	// restarts. Streams of the same resource may have different Resource pointers.
	ID         uint64
	Attributes map[string]string
	Entities   *anomalyv1.Entities

	firstScope string // affects Entities
	labels     map[string]string
}

func newResource(in *metricdata.Resource) *Resource {
	e := entity.FromAttributes(func(key string) string {
		if key == entity.ScopeName {
			return in.FirstScope()
		}
		return string(appendText(nil, in.Attributes.Get(key), 0))
	})
	r := &Resource{
		ID: in.Hash, Attributes: unpackAttributes(packAttributes(in.Attributes)),
		firstScope: in.FirstScope(), labels: map[string]string{"service": e.Service.Name},
	}
	r.Entities = &anomalyv1.Entities{
		ServiceId: e.Service.ID(), Instance: e.Instance, Version: e.Version, Host: e.Host,
		Cluster: e.Cluster, Namespace: e.Namespace, Pod: e.Pod, Container: e.Container,
	}
	if e.Workload.Name != "" {
		r.Entities.Workload = e.Workload.Kind + "/" + e.Workload.Name
	}
	if id := e.Service.ID(); id != e.Service.Name {
		r.labels["service_id"] = id
	}
	for key, value := range r.Attributes {
		if slices.Contains(labelAttributes, key) {
			r.labels[key] = value
		} else if key != "service.name" && r.labels["resource_id"] == "" {
			r.labels["resource_id"] = fmt.Sprintf("%016x", in.Hash)
		}
	}
	return r
}

// Labels returns a new map with the labels that identify the resource.
func (r *Resource) Labels() map[string]string { return maps.Clone(r.labels) }

// labelsOf returns the labels of a point. As in Prometheus, an attribute that conflicts with a label
// of the resource gets the prefix "exported_".
func (r *Resource) labelsOf(packed string) map[string]string {
	labels := maps.Clone(r.labels)
	for key, value := range unpackAttributes(packed) {
		if own, ok := r.labels[key]; ok && own != value || key == "service_id" {
			key = "exported_" + key
		}
		labels[key] = value
	}
	return labels
}

// terminator does not occur in valid UTF-8.
const terminator = "\xff"

// packAttributes returns the displayed keys and values, each followed by terminator.
func packAttributes(attributes otlp.Attributes) string {
	var text []byte
	packed, n := make([]byte, 0, 256), 0
	for key, value := range attributes.All {
		if n++; n > maxAttributes {
			break
		}
		text = appendText(text[:0], value, 0)
		packed = append(append(packed, clip(key, maxKeyBytes)...), terminator...)
		packed = append(append(packed, clip(text, maxValueBytes)...), terminator...)
	}
	return string(packed)
}

func unpackAttributes(packed string) map[string]string {
	out := map[string]string{}
	for parts := strings.Split(packed, terminator); len(parts) > 1; parts = parts[2:] {
		out[parts[0]] = parts[1]
	}
	return out
}

// clip returns at most maxBytes of b as valid UTF-8.
func clip(b []byte, maxBytes int) string {
	return strings.ToValidUTF8(string(b[:min(len(b), maxBytes)]), "")
}

// appendText formats arrays as [a,b] and maps as {k=v}.
func appendText(dst []byte, v otlp.Value, depth int) []byte {
	separator := ""
	switch kind := v.Kind(); {
	case depth > otlp.MaxDepth:
		return dst
	case kind == otlp.ValueArray:
		dst = append(dst, '[')
		for element := range v.Elements {
			dst, separator = appendText(append(dst, separator...), element, depth+1), ","
		}
		return append(dst, ']')
	case kind == otlp.ValueMap:
		dst = append(dst, '{')
		for key, entry := range v.Map().All {
			dst, separator = appendText(fmt.Appendf(dst, "%s%s=", separator, key), entry, depth+1), ","
		}
		return append(dst, '}')
	}
	return v.AppendText(dst)
}
