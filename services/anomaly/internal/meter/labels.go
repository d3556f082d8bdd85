package meter

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/truncate"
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
	Attributes map[string]string
	Entities   *anomalyv1.Entities

	hash   uint64
	labels map[string]string
}

func newResource(in *metricsv1.ResourceMetrics) *Resource {
	attributes := in.GetResource().GetAttributes()
	e := entity.FromAttributes(func(key string) string {
		if scopes := in.GetScopeMetrics(); key == entity.ScopeName && len(scopes) > 0 {
			return scopes[0].GetScope().GetName()
		}
		if i := slices.IndexFunc(attributes, func(a *commonv1.KeyValue) bool { return a.GetKey() == key }); i >= 0 {
			return text(attributes[i].GetValue())
		}
		return ""
	})
	r := &Resource{Attributes: display(attributes), hash: hashAttributes(attributes), labels: map[string]string{"service": e.Service.Name}}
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
			r.labels["resource_id"] = fmt.Sprintf("%016x", r.hash)
		}
	}
	return r
}

// labelsOf returns the labels of a point. As in Prometheus, an attribute that conflicts with a label
// of the resource gets the prefix "exported_".
func (r *Resource) labelsOf(attributes []*commonv1.KeyValue) map[string]string {
	labels := maps.Clone(r.labels)
	for key, value := range display(attributes) {
		if own, ok := r.labels[key]; ok && own != value || key == "service_id" {
			key = "exported_" + key
		}
		labels[key] = value
	}
	return labels
}

func display(attributes []*commonv1.KeyValue) map[string]string {
	out := map[string]string{}
	for _, a := range attributes[:min(len(attributes), maxAttributes)] {
		out[strings.Clone(truncate.Prefix(a.GetKey(), maxKeyBytes))] = strings.Clone(truncate.Prefix(text(a.GetValue()), maxValueBytes))
	}
	return out
}

func text(v *commonv1.AnyValue) string {
	var parts []string
	switch x := v.GetValue().(type) {
	case *commonv1.AnyValue_BoolValue:
		return strconv.FormatBool(x.BoolValue)
	case *commonv1.AnyValue_IntValue:
		return strconv.FormatInt(x.IntValue, 10)
	case *commonv1.AnyValue_DoubleValue:
		return strconv.FormatFloat(x.DoubleValue, 'g', -1, 64)
	case *commonv1.AnyValue_BytesValue:
		return base64.StdEncoding.EncodeToString(x.BytesValue)
	case *commonv1.AnyValue_ArrayValue:
		for _, element := range x.ArrayValue.GetValues() {
			parts = append(parts, text(element))
		}
		return "[" + truncate.Prefix(strings.Join(parts, ","), maxValueBytes) + "]"
	case *commonv1.AnyValue_KvlistValue:
		for _, a := range x.KvlistValue.GetValues() {
			parts = append(parts, a.GetKey()+"="+text(a.GetValue()))
		}
		return "{" + truncate.Prefix(strings.Join(parts, ","), maxValueBytes) + "}"
	}
	return v.GetStringValue()
}

// hashAttributes returns a hash that depends on the types of the values but not on the order of keys.
func hashAttributes(attributes []*commonv1.KeyValue) (sum uint64) {
	for _, a := range attributes {
		sum += combine(xxhash.Sum64String(a.GetKey()), hashValue(a.GetValue()))
	}
	return sum
}

func hashValue(v *commonv1.AnyValue) uint64 {
	switch x := v.GetValue().(type) {
	case *commonv1.AnyValue_StringValue:
		return combine('s', xxhash.Sum64String(x.StringValue))
	case *commonv1.AnyValue_BoolValue:
		return combine('b', xxhash.Sum64String(text(v)))
	case *commonv1.AnyValue_IntValue:
		return combine('i', uint64(x.IntValue))
	case *commonv1.AnyValue_DoubleValue:
		return combine('d', math.Float64bits(x.DoubleValue))
	case *commonv1.AnyValue_BytesValue:
		return combine('y', xxhash.Sum64(x.BytesValue))
	case *commonv1.AnyValue_KvlistValue:
		return combine('m', hashAttributes(x.KvlistValue.GetValues()))
	case *commonv1.AnyValue_ArrayValue:
		hash := uint64('a')
		for _, element := range x.ArrayValue.GetValues() {
			hash = combine(hash, hashValue(element))
		}
		return hash
	}
	return 0
}

func combine(a, b uint64) uint64 {
	var buf [16]byte
	binary.LittleEndian.PutUint64(buf[:], a)
	binary.LittleEndian.PutUint64(buf[8:], b)
	return xxhash.Sum64(buf[:])
}

func combineStrings(hash uint64, parts ...string) uint64 {
	for _, part := range parts {
		hash = combine(hash, xxhash.Sum64String(part))
	}
	return hash
}
