package api

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

const millisecond = int64(time.Millisecond)

// NewPromView returns stored with the derived series of the tenant in each query's context.
//
// For example, service.request.rate is queried as triflow_service_request_rate. The series are
// computed at query time, so they reflect late data and equal those of the REST API.
func NewPromView(stored metricstore.Source, m *monitor.Monitor) metricstore.Source {
	view := metricstore.View{Source: stored, Select: selector{m}.selectSeries}
	for _, name := range derive.Names() {
		view.Computed = append(view.Computed, metricstore.Family{
			Name: metricName(name), Metadata: metadata.Metadata{Type: model.MetricTypeGauge, Help: "The series " + name + " of anomaly detection."},
		})
	}
	return view
}

func metricName(series string) string {
	name := "triflow_" + strings.ReplaceAll(series, ".", "_")
	if strings.HasSuffix(series, ".p90") {
		name += "_seconds"
	}
	return name
}

func labelsOf(key derive.Key) labels.Labels {
	set := key.Labels()
	set[model.MetricNameLabel], set[model.JobLabel] = metricName(key.Name), "triflow"
	return labels.FromMap(set)
}

// queryOf returns a query for a superset of the matching series.
func queryOf(hints storage.SelectHints, matchers []*labels.Matcher) monitor.Query {
	toNano := func(ms int64) int64 { return min(max(1, ms), math.MaxInt64/millisecond) * millisecond }
	out := monitor.Query{Names: derive.Names(), After: toNano(hints.Start) - 1, Until: toNano(hints.End)}

	for _, m := range matchers {
		switch m.Name {
		case "service", "client", "server", "service_id", "client_id", "server_id":
			if m.Type == labels.MatchEqual {
				out.Service = m.Value
			}
			if values := m.SetMatches(); m.Type == labels.MatchRegexp && !slices.Contains(values, "") {
				out.AnyOf = values
			}
		case "template_id", "severity":
		default: // the label depends only on the name
			out.Names = matchingNames(out.Names, m)
		}
	}
	return out
}

// matchingNames returns the series names whose labels satisfy m.
func matchingNames(names []string, m *labels.Matcher) []string {
	matching := make([]string, 0, len(names))
	for _, name := range names {
		value := labelsOf(derive.Key{Name: name}).Get(m.Name)
		if m.Matches(value) {
			matching = append(matching, name)
		}
	}
	return matching
}

type selector struct{ monitor *monitor.Monitor }

// selectSeries is a metricstore.SelectFunc.
func (s selector) selectSeries(ctx context.Context, _ storage.Querier, hints storage.SelectHints, matchers []*labels.Matcher, add func(storage.Series)) error {
	read := s.monitor.Derived
	if hints.Func == metricstore.LabelsOnly || hints.Func == metricstore.NamesOnly {
		read = s.monitor.LastPoints
	}

	found, err := read(ctx, queryOf(hints, matchers))
	for key, points := range found {
		series := promql.Series{Metric: labelsOf(key)}
		if !labels.Selector(matchers).Matches(series.Metric) {
			continue
		}

		for _, p := range points {
			series.Floats = append(series.Floats, promql.FPoint{T: p.At / millisecond, F: p.Value})
		}
		add(promql.NewStorageSeries(series))
	}
	return err
}
