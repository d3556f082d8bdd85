package translate

import (
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

const (
	// TargetInfo is the metric whose labels are the attributes of a resource.
	TargetInfo = "target_info"
	// resourceLabel holds the hash of all attributes of a resource.
	resourceLabel = "otel_resource_id"
	// Limits on the resource attributes that are copied to every series.
	maxPromoted, maxPromotedBytes = 40, 256
)

// Resource is the resource of a point.
type Resource struct {
	// ID is a hash of all attributes.
	ID uint64
	// HasInfo is set if the resource has attributes other than those in job and instance.
	HasInfo bool

	data     *metricdata.Resource
	entities *entity.Resolved // nil until first used
	labels   labels.Labels    // empty until first used
}

func newResource(data *metricdata.Resource) *Resource {
	r := &Resource{ID: data.Hash, data: data}
	for key, v := range data.Attributes.All {
		s, isString := v.StringBytes()
		identifying := string(key) == "service.name" || string(key) == "service.namespace" || string(key) == "service.instance.id"
		promotable := isString && len(s) > 0 && len(s) <= maxPromotedBytes
		if !identifying || !promotable {
			r.HasInfo = true
			break
		}
	}

	return r
}

func (r *Resource) attribute(key string) string { return text(r.data.Attributes.Get(key)) }

// Entities returns the entities of the resource.
func (r *Resource) Entities() *entity.Resolved {
	if r.entities == nil {
		found := entity.FromAttributes(func(key string) string {
			if key == entity.ScopeName {
				return r.data.FirstScope()
			}
			return r.attribute(key)
		})
		r.entities = &entity.Resolved{Resource: found, ServiceID: found.Service.ID()}
	}
	return r.entities
}

// Service returns the ID of the resource's service.
func (r *Resource) Service() string { return r.Entities().ServiceID }

// Topic returns the topic that a point of a message broker describes, or "".
func (p *Point) Topic() string {
	if p.Resource.Entities().Dependency == entity.Queue {
		if topic, ok := p.data.Attributes.Get("topic").StringBytes(); ok {
			return string(topic)
		}
	}
	return ""
}

// Target holds the fields of an entity.Resource that only the series of a scrape target show.
type Target struct{ Exporter, Address, Cluster, Namespace, Host, Pod string }

func targetOf(r *entity.Resource) Target {
	return Target{Exporter: r.Exporter, Address: r.Address, Cluster: r.Cluster, Namespace: r.Namespace, Host: r.Host, Pod: r.TargetPod}
}

// Apply sets those fields of r.
func (t *Target) Apply(r *entity.Resource) {
	r.Exporter = t.Exporter
	r.Address = t.Address
	r.Cluster = t.Cluster
	r.Namespace = t.Namespace
	r.Host = t.Host
	r.TargetPod = t.Pod
}

// Target returns what the labels and the built-in meaning of the point's series show about its sender. It returns nil if
// they add nothing to the resource.
func (p *Point) Target() *Target {
	r := p.Resource.Entities()
	if r.Target == "" {
		return nil
	}

	s := semantics.Series{Name: string(p.metric.Name), Attributes: map[string]string{}}
	for key, value := range p.data.Attributes.All {
		s.Attributes[string(key)] = text(value)
	}

	described := r.WithMeaning(semantics.Default().Resolve(s))
	if s.Name == entity.UpMetric {
		described = described.WithTargetLabels(func(name string) string { return s.Attributes[name] })
	}

	if described == r.Resource {
		return nil
	}

	return new(targetOf(&described))
}

// InfoLabels returns the labels of the resource's TargetInfo series.
func (r *Resource) InfoLabels() labels.Labels {
	all, _ := attributeLabels(r.data.Attributes, resourceLabelName)
	return r.withIdentity(all[:min(len(all), maxAttributes)]).Set(model.MetricNameLabel, TargetInfo).Labels()
}

// seriesLabels returns the labels that the resource contributes to each of its series.
func (r *Resource) seriesLabels() labels.Labels {
	if r.labels.IsEmpty() {
		all, _ := attributeLabels(r.data.Attributes, resourceLabelName)
		all = slices.DeleteFunc(all, func(l labels.Label) bool { return len(l.Value) > maxPromotedBytes || descriptive(l.Name) })
		slices.SortStableFunc(all, func(a, b labels.Label) int { return rank(a.Name) - rank(b.Name) })
		r.labels = r.withIdentity(all[:min(len(all), maxPromoted)]).Labels()
	}
	return r.labels
}

// withIdentity adds job, instance and resourceLabel. Without service.instance.id, instance is made
// unique to the resource, because a join with TargetInfo fails if two resources share it.
func (r *Resource) withIdentity(ls []labels.Label) *labels.Builder {
	b := labels.NewBuilder(labels.New(ls...))
	job, instance := r.attribute("service.name"), clip(r.attribute("service.instance.id"))
	if namespace := r.attribute("service.namespace"); job != "" && namespace != "" {
		job = namespace + "/" + job
	}
	if r.HasInfo {
		b.Set(resourceLabel, formatHash(r.ID))
		if instance == "" {
			instance = strings.TrimPrefix(clip(r.Entities().Instance)+"@"+formatHash(r.ID), "@")
		}
	}
	return b.Set(model.JobLabel, clip(job)).Set(model.InstanceLabel, instance)
}

func resourceLabelName(name string) string {
	switch name {
	case model.JobLabel, model.InstanceLabel, model.BucketLabel, model.QuantileLabel:
		return model.ExportedLabelPrefix + name
	}
	return name
}

// descriptive reports whether a resource attribute is rarely used to select or group series, and
// therefore appears only in TargetInfo.
func descriptive(name string) bool {
	return strings.Contains(name, "_annotation") || hasPrefix(name,
		"telemetry_", "os_", "process_command", "process_runtime_", "process_executable_path",
		"host_arch", "host_cpu_", "host_ip", "host_mac", "container_command")
}

// rank orders the attributes that name an entity before the others.
func rank(name string) int {
	if !strings.Contains(name, "_label") && hasPrefix(name, "service_", "deployment_", "k8s_", "host_", "container_", "process_", "cloud_") {
		return 0
	}
	return 1
}

func hasPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}
