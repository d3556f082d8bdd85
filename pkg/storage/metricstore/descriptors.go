package metricstore

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	"github.com/triflow/triflow/pkg/tenant"
)

// describe stores the descriptor of a new stream if it has changed. The write is not part of the
// transaction, because the stream stays active if that fails.
func (x *transaction) describe(p *translate.Point) {
	t := x.tenant
	old := t.descriptors[p.Name()]
	if old == nil && len(t.descriptors) >= maxFamilies {
		return
	}

	d := p.Describe(old)
	if d == old {
		return
	}

	value, err := json.Marshal(d)
	if x.check(err) && x.check(x.store.kv.Set(append(tenantKey(keyDescriptor, t.name), p.Name()...), value, pebble.NoSync)) {
		t.mu.Lock()
		defer t.mu.Unlock()

		t.descriptors[p.Name()] = d
	}
}

func (s *Store) loadDescriptors(t *tenantStore) error {
	return s.scanKeys(tenantKey(keyDescriptor, t.name), func(name, value []byte) error {
		d := new(translate.Descriptor)
		t.descriptors[string(name)] = d
		return json.Unmarshal(value, d)
	})
}

// descriptor returns the descriptor of a series name and the suffix that the name adds to its
// family. A metric beyond maxFamilies is described as a gauge with its Prometheus name.
func (t *tenantStore) descriptor(name string) (d *translate.Descriptor, suffix string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, suffix := range []string{"", "_bucket", "_count", "_sum"} {
		if family, ok := strings.CutSuffix(name, suffix); ok && t.descriptors[family] != nil {
			return t.descriptors[family], suffix
		}
	}
	return &translate.Descriptor{Name: name, Type: model.MetricTypeGauge}, ""
}

// federatedDescriptor is like descriptor for a part of a classic histogram or summary that a scrape
// delivered as gauges, as Prometheus federation does. It returns nil for other series.
func (t *tenantStore) federatedDescriptor(ls labels.Labels) (d *translate.Descriptor, suffix string) {
	name := ls.Get(model.MetricNameLabel)
	suffix = name[max(0, strings.LastIndexByte(name, '_')):]
	isBucket := suffix == "_bucket" && ls.Has(model.BucketLabel)
	if ls.Has(model.QuantileLabel) {
		suffix = ""
	} else if suffix != "_sum" && suffix != "_count" && !isBucket {
		return nil, ""
	}

	name = strings.TrimSuffix(name, suffix)
	t.mu.Lock()
	defer t.mu.Unlock()

	count := t.descriptors[name+"_count"]
	switch {
	case count == nil || count.Type != model.MetricTypeGauge || t.descriptors[name+"_sum"] == nil:
	case t.descriptors[name+"_bucket"] != nil:
		return &translate.Descriptor{Name: name, Type: model.MetricTypeHistogram, Labels: count.Labels}, suffix
	case ls.Has("url_scheme") || ls.Has("http_scheme"):
		return &translate.Descriptor{Name: name, Type: model.MetricTypeSummary, Labels: count.Labels}, suffix
	}

	return nil, ""
}

// MetricMatchers returns StreamQuery.Matchers for the streams with a service.name, if given, one
// of the OTLP names and the given point attributes. It ignores keys that the metric does not have.
func (s *Store) MetricMatchers(ctx context.Context, service string, names []string, attributes map[string]string) (sets [][]*labels.Matcher) {
	t := s.tenant(tenant.FromContext(ctx))
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	for family, d := range t.descriptors {
		if !slices.Contains(names, d.Name) {
			continue
		}

		matchers := []*labels.Matcher{
			labels.MustNewMatcher(labels.MatchRegexp, model.MetricNameLabel, regexp.QuoteMeta(family)+"(|_bucket|_count|_sum)"),
		}
		if service != "" {
			matchers = append(matchers, &labels.Matcher{Name: "service_name", Value: service})
		}

		for key, label := range d.Labels {
			if value := attributes[key]; value != "" {
				matchers = append(matchers, &labels.Matcher{Name: label, Value: value})
			}
		}

		sets = append(sets, matchers)
	}
	return sets
}

// Descriptors returns the OTLP metrics of the context's tenant, in any order.
func (s *Store) Descriptors(ctx context.Context) []*translate.Descriptor {
	t := s.tenant(tenant.FromContext(ctx))
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.descriptors))
}

// OnlyMetrics returns a matcher for the series of the OTLP metrics with some names.
func (s *Store) OnlyMetrics(ctx context.Context, names []string) *labels.Matcher {
	names = slices.Sorted(slices.Values(names))

	// The TSDB looks up alternative literals in a map.
	var literals []string

	for _, d := range s.Descriptors(ctx) {
		if _, isNamed := slices.BinarySearch(names, d.Name); !isNamed {
			continue
		}

		family := regexp.QuoteMeta(d.Family)
		literals = append(literals, family)

		if d.IsDistribution() {
			literals = append(literals, family+"_bucket", family+"_count", family+"_sum")
		}
	}
	return labels.MustNewMatcher(labels.MatchRegexp, model.MetricNameLabel, strings.Join(literals, "|"))
}
