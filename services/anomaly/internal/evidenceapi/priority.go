package evidenceapi

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
)

// The strongest maxPreferredAnomalies among the latest maxAnomalies of the range are preferred.
const maxPreferredAnomalies, maxAnomalies = 20, 200

// selector is a union of matcher sets. A limit prefers the streams of earlier sets.
type selector [][]*labels.Matcher

// and returns the part of s that also satisfies one of the sets of other.
func (s selector) and(other selector) (both selector) {
	for _, second := range other {
		for _, first := range s {
			both = append(both, slices.Concat(first, second))
		}
	}
	return both
}

// stateSelector selects the state metrics.
func (r *reader) stateSelector(ctx context.Context) (states selector) {
	for _, name := range r.in.GetStateMetrics() {
		states = append(states, r.store.MetricMatchers(ctx, "", []string{name}, nil)...)
	}
	return states
}

// streamSelector selects the streams that the request needs.
func (r *reader) streamSelector(ctx context.Context) selector {
	if names := r.in.GetHealthMetrics(); len(names) > 0 {
		return selector{{r.store.OnlyMetrics(ctx, names)}}
	}

	return selector{{{Type: labels.MatchNotEqual, Name: model.MetricNameLabel}}}
}

// byPriority returns a selector for the streams of s, with the most important ones first.
func (r *reader) byPriority(ctx context.Context, s selector) (selector, error) {
	anomalies, err := r.strongestAnomalies(ctx)
	if err != nil {
		return nil, err
	}

	var (
		ofAnomalies selector
		anomalous   []string
	)

	for _, a := range anomalies {
		// An anomaly of one instance is compared with the same stream of the others.
		ofAnomalies = append(ofAnomalies, r.store.MetricMatchers(ctx, entity.ServiceName(a.GetServiceId()), metricNames(a), a.GetSeries().GetLabels())...)
		anomalous = append(anomalous, a.GetServiceId())
	}

	services := r.in.GetServices()
	preferred := slices.Concat(ofAnomalies, ofServices(services[:min(1, len(services))]), ofServices(services), ofServices(anomalous))

	return append(preferred.and(s), s...), nil
}

// strongestAnomalies returns the strongest anomalies in the range of the OTLP metrics.
func (r *reader) strongestAnomalies(ctx context.Context) ([]*anomalyv1.Anomaly, error) {
	inRange, _, err := r.anomalies.List(tenant.FromContext(ctx), "", maxAnomalies, func(a *anomalyv1.Anomaly) bool {
		ended := a.GetEndTime() != nil && a.GetEndTime().AsTime().UnixMilli() <= r.in.GetRange().GetStart()
		return !ended && a.GetStartTime().AsTime().UnixMilli() <= r.in.GetRange().GetEnd()
	})

	var needed []*anomalyv1.Anomaly

	for _, a := range inRange {
		if !derive.IsReserved(a.GetSeries().GetName()) {
			needed = append(needed, a)
		}
	}

	slices.SortStableFunc(needed, func(a, b *anomalyv1.Anomaly) int { return cmp.Compare(b.GetScore(), a.GetScore()) })
	return needed[:min(len(needed), maxPreferredAnomalies)], err
}

// metricNames returns the possible names of the metric of an anomaly. The series of histograms have a suffix.
func metricNames(a *anomalyv1.Anomaly) []string {
	name := a.GetSeries().GetName()
	return []string{name, strings.TrimSuffix(name, path.Ext(name))}
}

// serviceLabels returns the labels of a stream that can have the name of its service.
func serviceLabels() []string {
	return []string{"service_name", "k8s_deployment_name", "k8s_statefulset_name", "k8s_daemonset_name"}
}

// ofServices selects the streams of some services, and those that an agent reports for their pods.
func ofServices(ids []string) (s selector) {
	if len(ids) == 0 {
		return nil
	}

	names := namePattern(ids)

	for _, label := range serviceLabels() {
		s = append(s, []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, label, names)})
	}

	for _, label := range []string{"k8s_pod_name", "pod"} {
		s = append(s, []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, label, "("+names+")-.+")})
	}
	return s
}

// namePattern returns a regular expression that matches the names of the services with the given IDs.
func namePattern(ids []string) string {
	var names []string

	for _, id := range ids {
		names = append(names, regexp.QuoteMeta(entity.ServiceName(id)))
	}
	return strings.Join(names, "|")
}
