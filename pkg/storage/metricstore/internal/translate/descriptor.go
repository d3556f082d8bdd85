package translate

import (
	"maps"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
)

// Descriptor holds the properties of an OTLP metric that its Prometheus series omit. It is
// immutable. Metrics with the same Prometheus name share the first one's descriptor.
type Descriptor struct {
	Name, Unit string
	Type       model.MetricType
	// Labels maps the keys of point attributes to label names.
	Labels map[string]string
}

// Describe returns d if it covers the point's attributes, and otherwise a new descriptor that
// extends it. d may be nil.
func (p *Point) Describe(d *Descriptor) *Descriptor {
	if d == nil {
		_, typ := metricType(p.metric)
		d = &Descriptor{string(p.metric.Name), string(p.metric.Unit), typ, map[string]string{}}
	}
	for key := range p.data.Attributes.All {
		if d.Labels[string(key)] != "" || len(d.Labels) == maxAttributes || len(key) > maxPromotedBytes {
			continue
		}
		if name := p.labelName(normalize(string(key))); !p.Resource.seriesLabels().Has(name) {
			d = &Descriptor{d.Name, d.Unit, d.Type, maps.Clone(d.Labels)}
			d.Labels[string(key)] = name
		}
	}
	return d
}

// Attributes returns the point attributes of a series, and the labels of its resource and scope.
func (d *Descriptor) Attributes(ls labels.Labels) (attributes map[string]string, rest labels.Labels) {
	attributes = map[string]string{}
	b := labels.NewBuilder(ls).Del(model.MetricNameLabel, StreamLabel, model.BucketLabel, model.QuantileLabel)
	for key, name := range d.Labels {
		if value := ls.Get(name); value != "" {
			attributes[key] = value
			b.Del(name)
		}
	}
	return attributes, b.Labels()
}

// Entities maps the labels of a resource and scope to entities.
func Entities(ls labels.Labels) entity.Resource {
	return entity.FromAttributes(func(key string) string { return ls.Get(normalize(key)) })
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
