package convert

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// The metrics that describe a Prometheus target.
const (
	TargetInfo = "target_info"
	Up         = "up"
)

// entityKeys lists the resource attributes that identify entities. Prometheus replaces their dots, and
// may be configured to copy them from target_info to each series.
var entityKeys = slices.Concat(semconv.DeploymentEnvironment.Keys(), semconv.Revision.Keys(), []string{
	"service.name", "service.namespace", "service.instance.id", "service.version", "service.criticality",
	"cloud.availability_zone", "host.name", "host.id", "container.name", "container.id", "process.pid", "process.executable.name",
	"k8s.cluster.name", "k8s.cluster.uid", "k8s.namespace.name", "k8s.node.name", "k8s.container.name",
	"k8s.pod.name", "k8s.pod.uid", "k8s.pod.ip", "k8s.deployment.name", "k8s.replicaset.name",
	"k8s.statefulset.name", "k8s.daemonset.name", "k8s.cronjob.name", "k8s.job.name",
	"vcs.repository.url.full", "telemetry.sdk.name", "telemetry.sdk.language",
})

type targetKey struct{ job, instance string }

// targetOf prefers the exported labels, which name the sender behind a Collector or a Pushgateway.
func targetOf(labels model.Metric) targetKey {
	if job := labels["exported_job"]; job != "" {
		return targetKey{job: string(job), instance: string(labels["exported_instance"])}
	}
	return targetKey{job: string(labels[model.JobLabel]), instance: string(labels[model.InstanceLabel])}
}

type target struct {
	// up has the labels from service discovery. It is nil unless the target is scraped.
	up model.Metric
	// infos is sorted by the time of the first sample. A deployment may add one.
	infos []*targetInfo
}

type targetInfo struct {
	labels      model.Metric
	first, last model.Time
}

// AddTargets records the series target_info and up of a matrix without writing them.
func (w *Writer) AddTargets(matrix model.Matrix) {
	for _, s := range matrix {
		key := targetOf(s.Metric)
		describesTarget := metricName(s) == TargetInfo || metricName(s) == Up
		if !describesTarget || key == (targetKey{}) || len(s.Values) == 0 {
			continue
		}

		if w.targets[key] == nil {
			w.targets[key] = new(target)
		}
		if metricName(s) == Up {
			w.targets[key].up = s.Metric
		} else {
			w.targets[key].addInfo(s)
		}
	}
}

func (t *target) addInfo(s *model.SampleStream) {
	first := s.Values[0].Timestamp
	last := s.Values[len(s.Values)-1].Timestamp

	if i := slices.IndexFunc(t.infos, func(info *targetInfo) bool { return info.labels.Equal(s.Metric) }); i >= 0 {
		t.infos[i].first = min(t.infos[i].first, first)
		t.infos[i].last = max(t.infos[i].last, last)
	} else {
		t.infos = append(t.infos, &targetInfo{labels: s.Metric, first: first, last: last})
	}
	slices.SortStableFunc(t.infos, func(a, b *targetInfo) int { return cmp.Compare(a.first, b.first) })
}

// infoAt returns the target_info that is nearest in time, or nil. Ties go to the newest. t may be nil.
func (t *target) infoAt(at model.Time) (nearest *targetInfo) {
	if t == nil {
		return nil
	}

	distance := func(info *targetInfo) model.Time { return max(info.first-at, at-info.last, 0) }
	for _, info := range t.infos {
		if nearest == nil || distance(info) <= distance(nearest) {
			nearest = info
		}
	}
	return nearest
}

// resourceAttributes returns the resource of a series. t and info may be nil.
func resourceAttributes(series model.Metric, t *target, info *targetInfo) []*commonv1.KeyValue {
	attributes := map[string]string{}

	isScraped := t != nil && t.up != nil
	if isScraped {
		attributes[semconv.URLScheme.Keys()[0]] = "http" // marks a scrape target, as in the Collector's receiver
		attributes["k8s.namespace.name"] = string(t.up["namespace"])
		attributes["k8s.pod.name"] = string(t.up["pod"])
	} else {
		addEntityKeys(attributes, series)
	}

	key := targetOf(series)
	attributes["service.name"] = cmp.Or(key.job, attributes["service.name"])
	attributes["service.instance.id"] = cmp.Or(key.instance, attributes["service.instance.id"])
	if namespace, name, ok := strings.Cut(key.job, "/"); ok && !isScraped {
		attributes["service.namespace"] = namespace
		attributes["service.name"] = name
	}

	if info != nil {
		addEntityKeys(attributes, info.labels)
	}
	return keyValues(attributes)
}

func addEntityKeys(attributes map[string]string, labels model.Metric) {
	for _, key := range entityKeys {
		if value := cmp.Or(labels[model.LabelName(key)], labels[model.LabelName(semantics.Normalize(key))]); value != "" {
			attributes[key] = string(value)
		}
	}
}

func pointAttributes(labels model.Metric) []*commonv1.KeyValue {
	attributes := map[string]string{}

	for name, value := range labels {
		switch name {
		case model.MetricNameLabel, model.JobLabel, model.InstanceLabel, "exported_job", "exported_instance", "otel_scope_name", "otel_scope_version":
		default:
			attributes[string(name)] = string(value)
		}
	}
	return keyValues(attributes)
}

// keyValues returns the attributes that are not empty, sorted by key.
func keyValues(attributes map[string]string) (out []*commonv1.KeyValue) {
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		if attributes[key] != "" {
			out = append(out, &commonv1.KeyValue{Key: key, Value: stringValue(attributes[key])})
		}
	}
	return out
}
