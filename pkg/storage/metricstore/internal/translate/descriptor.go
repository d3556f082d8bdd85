package translate

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// Descriptor holds the properties of an OTLP metric that its Prometheus series omit. It is
// immutable. Metrics with the same Prometheus name share the first one's descriptor.
type Descriptor struct {
	Name, Unit string
	Family     string // Prometheus name
	Type       model.MetricType
	Kind       otlp.MetricKind
	// Labels and ResourceLabels map the keys of point and resource attributes to label names.
	Labels, ResourceLabels map[string]string
}

// Describe returns d if it covers the attributes of the point and its resource, and otherwise a new
// descriptor that extends it. d may be nil.
func (p *Point) Describe(d *Descriptor) *Descriptor {
	if d == nil || d.Kind == otlp.MetricNone {
		_, typ := metricType(p.metric)
		d = &Descriptor{Name: string(p.metric.Name), Unit: string(p.metric.Unit), Family: p.Name(), Type: typ, Kind: p.metric.Kind}
		d.Labels = map[string]string{}
		d.ResourceLabels = map[string]string{}
	}

	resource := p.Resource.seriesLabels()
	extended := *d
	extended.Labels = withKeys(d.Labels, p.data.Attributes, p.labelName, func(name string) bool { return !resource.Has(name) })
	extended.ResourceLabels = withKeys(d.ResourceLabels, p.Resource.data.Attributes, resourceLabelName, resource.Has)
	if len(extended.Labels)+len(extended.ResourceLabels) == len(d.Labels)+len(d.ResourceLabels) {
		return d
	}
	return &extended
}

// withKeys returns known, or a copy that also has the keys whose label names are accepted.
func withKeys(known map[string]string, attributes otlp.Attributes, rename func(string) string, accept func(string) bool) map[string]string {
	for key := range attributes.All {
		if known[string(key)] != "" || len(known) == maxAttributes || len(key) > maxPromotedBytes {
			continue
		}
		if name := rename(normalize(string(key))); accept(name) {
			known = maps.Clone(known)
			known[string(key)] = name
		}
	}
	return known
}

// Lookup returns the attributes in ls, given the label names of their keys.
func Lookup(names map[string]string, ls labels.Labels) map[string]string {
	attributes := map[string]string{}
	for key, name := range names {
		if value := ls.Get(name); value != "" {
			attributes[key] = value
		}
	}
	return attributes
}

// IsDistribution reports whether the metric is a histogram or a summary.
func (d *Descriptor) IsDistribution() bool { return d.BoundLabel() != "" }

// BoundLabel returns the label that distinguishes the buckets or quantiles of a stream, or "".
func (d *Descriptor) BoundLabel() string {
	switch d.Type {
	case model.MetricTypeHistogram:
		return model.BucketLabel
	case model.MetricTypeSummary:
		return model.QuantileLabel
	}
	return ""
}

// Temporality returns how the values of a stream relate, given whether it is stored as deltas.
func (d *Descriptor) Temporality(delta bool) Temporality {
	switch {
	case delta:
		return Delta
	case d.Type == model.MetricTypeGauge:
		return Instant
	}
	return Cumulative
}

// distinguishingKeys are resource attributes that distinguish the series of one entity, with their labels.
var distinguishingKeys = withLabels(
	[]string{"k8s.container.name", "k8s.container.status.last_terminated_reason", "rabbitmq.queue.name", "tlscheck.target"},
	semconv.K8sVolumeClaimName.Keys(), semconv.K8sVolumeName.Keys(), semconv.K8sVolumeType.Keys(),
)

type labeledKey struct{ key, label string }

func withLabels(lists ...[]string) (all []labeledKey) {
	for _, key := range slices.Concat(lists...) {
		all = append(all, labeledKey{key: key, label: strings.ReplaceAll(key, ".", "_")})
	}

	return all
}

// Attributes returns the point attributes of a series with its distinguishingKeys, and the labels of
// its resource and scope.
func (d *Descriptor) Attributes(ls labels.Labels) (attributes map[string]string, rest labels.Labels) {
	attributes = map[string]string{}
	b := labels.NewBuilder(ls).Del(model.MetricNameLabel, StreamLabel, model.BucketLabel, model.QuantileLabel)
	for _, k := range distinguishingKeys {
		if value := ls.Get(k.label); value != "" {
			attributes[k.key] = value
		}
	}

	for key, name := range d.Labels {
		if value := ls.Get(name); value != "" {
			attributes[key] = value
			b.Del(name)
		}
	}
	return attributes, b.Labels()
}

// PointLabels returns the sorted names of the labels that Attributes omits from those of the resource and scope.
func (d *Descriptor) PointLabels() []string {
	names := slices.AppendSeq([]string{model.MetricNameLabel, StreamLabel, model.BucketLabel, model.QuantileLabel}, maps.Values(d.Labels))
	slices.Sort(names)

	return names
}

// Entities maps the labels of a resource and scope to entities. If an attribute has two spellings,
// such as service.name and service_name, the first applies.
func Entities(ls labels.Labels) entity.Resource {
	return entity.FromAttributes(func(key string) string {
		value := ls.Get(normalize(key))
		if !strings.Contains(ls.Get(model.JobLabel), ";") { // see attributeLabels
			value, _, _ = strings.Cut(value, ";")
		}
		return value
	})
}

// ResourceID returns Resource.ID and true for a series whose resource has HasInfo set. Otherwise it
// returns a hash of the identity of the service.
func ResourceID(ls labels.Labels) (id uint64, hasInfo bool) {
	if id, err := strconv.ParseUint(ls.Get(resourceLabel), 16, 64); err == nil {
		return id, true
	}

	for _, name := range []string{"service_name", "service_namespace", "service_instance_id"} {
		id = otlp.MixHash(id, xxhash.Sum64String(ls.Get(name)))
	}
	return id, false
}

// ResourceMatchers returns matchers for the series of the resource with the given hash and
// attributes.
func ResourceMatchers(id uint64, attributes map[string]string) [][]*labels.Matcher {
	sets := [][]*labels.Matcher{{{Name: resourceLabel, Value: formatHash(id)}}}
	identifying := []string{"service.name", "service.namespace", "service.instance.id"}
	if len(attributes) > len(identifying) {
		return sets
	}

	withoutInfo := []*labels.Matcher{{Name: resourceLabel}} // see Resource.HasInfo
	for _, key := range identifying {
		withoutInfo = append(withoutInfo, &labels.Matcher{Name: normalize(key), Value: attributes[key]})
	}
	return append(sets, withoutInfo)
}
