package translate

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/prometheus/common/model"
	"github.com/prometheus/otlptranslator"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
)

const (
	// StreamLabel holds a hash of the parts of a stream's identity that its other labels may omit,
	// such as the unit, the original attribute keys and truncated values.
	StreamLabel = "otel_stream_id"

	// ScopeNameLabel holds the name of the instrumentation scope.
	ScopeNameLabel = scopePrefix + "name"

	scopePrefix = "otel_scope_"
	// maxAttributes limits the attributes of a point, as SDKs do by default.
	maxAttributes = 128
	// maxTextBytes limits a label name or value.
	maxTextBytes = 2048
)

// Name returns the Prometheus name of the point's metric, or "" if it has no valid one.
func (p *Point) Name() string {
	if p.name == "" {
		typ, _ := metricType(p.metric)
		namer := otlptranslator.MetricNamer{WithMetricSuffixes: true}
		if name, err := namer.Build(otlptranslator.Metric{Name: string(p.metric.Name), Unit: string(p.metric.Unit), Type: typ}); err == nil {
			p.name = name
		}
	}
	return p.name
}

// Metadata returns the type, unit and description of the point's metric.
func (p *Point) Metadata() metadata.Metadata {
	var namer otlptranslator.UnitNamer
	_, typ := metricType(p.metric)
	return metadata.Metadata{Type: typ, Unit: namer.Build(string(p.metric.Unit)), Help: clip(string(p.metric.Description))}
}

func metricType(m *metricdata.Metric) (otlptranslator.MetricType, model.MetricType) {
	switch m.Kind {
	case otlp.MetricSum:
		if m.Monotonic {
			return otlptranslator.MetricTypeMonotonicCounter, model.MetricTypeCounter
		}
		return otlptranslator.MetricTypeNonMonotonicCounter, model.MetricTypeGauge
	case otlp.MetricHistogram:
		return otlptranslator.MetricTypeHistogram, model.MetricTypeHistogram
	case otlp.MetricExponential:
		return otlptranslator.MetricTypeExponentialHistogram, model.MetricTypeHistogram
	case otlp.MetricSummary:
		return otlptranslator.MetricTypeSummary, model.MetricTypeSummary
	}
	return otlptranslator.MetricTypeGauge, model.MetricTypeGauge
}

// Labels returns the label set of each element of Values.
func (p *Point) Labels() []labels.Labels {
	b := p.commonLabels()
	boundLabel, suffix := p.boundLabel()
	b.Set(model.MetricNameLabel, p.Name()+suffix)
	if boundLabel == "" {
		return []labels.Labels{b.Labels()}
	}

	all := make([]labels.Labels, 0, len(p.Values))
	for _, bound := range p.bounds {
		all = append(all, b.Set(boundLabel, strconv.FormatFloat(bound, 'f', -1, 64)).Labels())
	}
	b.Del(boundLabel)

	for _, suffix := range []string{"_count", "_sum"}[:len(p.Values)-len(p.bounds)] {
		all = append(all, b.Set(model.MetricNameLabel, p.Name()+suffix).Labels())
	}
	return all
}

// Bounds returns the bucket bounds of the leading Values, or their quantiles if p is a summary.
func (p *Point) Bounds() (bounds []float64, isSummary bool) {
	return p.bounds, p.metric.Kind == otlp.MetricSummary
}

// boundLabel returns the label that holds the bounds, if any, and the suffix of its metric name.
func (p *Point) boundLabel() (name, suffix string) {
	switch p.metric.Kind {
	case otlp.MetricHistogram:
		return model.BucketLabel, "_bucket"
	case otlp.MetricSummary:
		return model.QuantileLabel, ""
	}
	return "", ""
}

// commonLabels combines the resource, the scope and the point's attributes, which take precedence.
func (p *Point) commonLabels() *labels.Builder {
	b := p.builder
	b.Reset(p.Resource.seriesLabels())
	scope, _ := attributeLabels(p.scope.Attributes, func(name string) string { return scopePrefix + name })
	for _, l := range scope[:min(len(scope), maxPromoted)] {
		b.Set(l.Name, l.Value)
	}
	b.Set(ScopeNameLabel, clip(string(p.scope.Name))).Set(scopePrefix+"version", clip(string(p.scope.Version)))
	own, lossy := attributeLabels(p.data.Attributes, p.labelName)
	for _, l := range own {
		lossy = lossy || p.Resource.seriesLabels().Has(l.Name)
		b.Set(l.Name, l.Value)
	}

	id := otlp.MixHash(p.descriptor, hashKeys(p.data.Attributes))
	if lossy {
		id = otlp.MixHash(otlp.MixHash(id, p.Resource.ID), p.data.Hash)
	}
	return b.Set(StreamLabel, formatHash(id))
}

// labelName renames a point attribute that would replace a label with a defined meaning.
func (p *Point) labelName(name string) string {
	bound, _ := p.boundLabel()
	replacesJob := name == model.JobLabel && p.Resource.attribute("service.name") != ""
	replacesInstance := name == model.InstanceLabel && p.Resource.attribute("service.instance.id") != ""
	if name == bound || replacesJob || replacesInstance {
		return model.ExportedLabelPrefix + name
	}

	return name
}

// attribute is an attribute with the name of its label.
type attribute struct{ name, key, value string }

// compareAttributes orders attributes by label name, then by key, then by value.
func compareAttributes(a, b attribute) int {
	if c := cmp.Compare(a.name, b.name); c != 0 {
		return c
	}
	if c := cmp.Compare(a.key, b.key); c != 0 {
		return c
	}
	return cmp.Compare(a.value, b.value)
}

// attributeLabels converts attributes to labels sorted by name. The values of keys that map to the
// same name are joined with ";" in key order. lossy is set if any were joined or truncated.
func attributeLabels(attributes otlp.Attributes, rename func(string) string) (ls []labels.Label, lossy bool) {
	sorted := make([]attribute, 0, 8)
	for k, v := range attributes.All {
		key := string(k)
		sorted = append(sorted, attribute{rename(normalize(key)), key, text(v)})
	}

	slices.SortFunc(sorted, compareAttributes)

	ls = make([]labels.Label, 0, len(sorted))
	for _, a := range sorted {
		if last := len(ls) - 1; last >= 0 && ls[last].Name == a.name {
			a.value = ls[last].Value + ";" + a.value
			ls = ls[:last]
			lossy = true
		}

		ls = append(ls, labels.Label{Name: a.name, Value: clip(a.value)})
		lossy = lossy || len(a.value) > maxTextBytes
	}

	return ls, lossy
}

// normalize converts an attribute key to a label name that is not reserved.
func normalize(key string) string {
	namer := otlptranslator.LabelNamer{UnderscoreLabelSanitization: true, PreserveMultipleUnderscores: true} //nolint:staticcheck // Prometheus's default
	name, err := namer.Build(clip(key))
	if err != nil { // the key has no ASCII letter or digit, but PromQL can quote it
		return cmp.Or(clip(key), "key_")
	}

	switch name {
	case model.MetricNameLabel, model.MetricTypeLabel, model.MetricUnitLabel, StreamLabel, resourceLabel:
		return model.ExportedLabelPrefix + name
	}
	return name
}

func clip(s string) string { return truncate.Valid(s, maxTextBytes) }
