// Package promview adds the series of package derive to PromQL as gauges. For example,
// service.request.rate is queried as triflow_service_request_rate. They are computed at query time,
// so they reflect late data and equal the series of the REST API.
package promview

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
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

const millisecond = int64(time.Millisecond)

type source struct {
	metricstore.Source
	monitor *monitor.Monitor
}

// New returns stored with the derived series of the tenant in each query's context.
func New(stored metricstore.Source, m *monitor.Monitor) metricstore.Source { return source{stored, m} }

func (s source) Families() []metricstore.Family {
	families := s.Source.Families()
	for _, name := range derive.Names() {
		families = append(families, metricstore.Family{
			Name: metricName(name), Metadata: metadata.Metadata{Type: model.MetricTypeGauge, Help: "The series " + name + " of anomaly detection."},
		})
	}
	return families
}

func (s source) Querier(mint, maxt int64) (storage.Querier, error) {
	stored, err := s.Source.Querier(mint, maxt)
	if err != nil {
		return nil, err
	}
	return storage.NewMergeQuerier([]storage.Querier{stored, querier{s.monitor, mint, maxt}}, nil, storage.ChainedSeriesMerge), nil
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

// querier reads [mint, maxt], in Unix milliseconds.
type querier struct {
	monitor    *monitor.Monitor
	mint, maxt int64
}

// query returns a query for a superset of the matching series.
func (q querier) query(matchers []*labels.Matcher) monitor.Query {
	toNano := func(ms int64) int64 { return min(max(1, ms), math.MaxInt64/millisecond) * millisecond }
	out := monitor.Query{Names: derive.Names(), After: toNano(q.mint) - 1, Until: toNano(q.maxt)}
	for _, m := range matchers {
		switch m.Name {
		case "service", "client", "server", "service_id", "client_id", "server_id":
			if m.Type == labels.MatchEqual {
				out.Service = m.Value
			}
		case "template_id", "severity":
		default: // the label depends only on the name
			out.Names = slices.DeleteFunc(out.Names, func(name string) bool { return !m.Matches(labelsOf(derive.Key{Name: name}).Get(m.Name)) })
		}
	}
	return out
}

func (q querier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	read := q.monitor.Derived
	if hints != nil {
		if q.mint, q.maxt = hints.Start, hints.End; hints.Func == "series" {
			read = q.withoutPoints
		}
	}
	found, err := read(ctx, q.query(matchers))
	if err != nil {
		return storage.ErrSeriesSet(err)
	}
	return &seriesSet{rest: matching(found, matchers)}
}

// withoutPoints lists series without reading their windows.
func (q querier) withoutPoints(ctx context.Context, query monitor.Query) (derive.Series, error) {
	last, err := q.monitor.LastPoints(ctx, query)
	found := derive.Series{}
	for key := range last {
		found[key] = nil
	}
	return found, err
}

// matching converts the series that match and sorts them by labels.
func matching(found derive.Series, matchers []*labels.Matcher) (out []promql.Series) {
	for key, points := range found {
		s := promql.Series{Metric: labelsOf(key)}
		if !labels.Selector(matchers).Matches(s.Metric) {
			continue
		}
		for _, p := range points {
			s.Floats = append(s.Floats, promql.FPoint{T: p.At / millisecond, F: p.Value})
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	return out
}

func (q querier) LabelValues(ctx context.Context, name string, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	values, err := q.collect(ctx, matchers, func(l labels.Label) (string, bool) { return l.Value, l.Name == name })
	return values, nil, err
}

func (q querier) LabelNames(ctx context.Context, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	names, err := q.collect(ctx, matchers, func(l labels.Label) (string, bool) { return l.Name, true })
	return names, nil, err
}

// collect returns the sorted, distinct results of pick for the labels of the matching series.
func (q querier) collect(ctx context.Context, matchers []*labels.Matcher, pick func(labels.Label) (string, bool)) (out []string, err error) {
	found, err := q.withoutPoints(ctx, q.query(matchers))
	for _, s := range matching(found, matchers) {
		s.Metric.Range(func(l labels.Label) {
			if text, ok := pick(l); ok {
				out = append(out, text)
			}
		})
	}
	slices.Sort(out)
	return slices.Compact(out), err
}

func (querier) Close() error { return nil }

type seriesSet struct {
	current promql.Series
	rest    []promql.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.current, s.rest = s.rest[0], s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series              { return promql.NewStorageSeries(s.current) }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }
