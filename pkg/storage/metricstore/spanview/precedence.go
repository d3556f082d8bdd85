package spanview

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

const (
	// viewJob is the job label of the series of all views.
	viewJob = "triflow"
	// connectorPrefix starts the names that the views share with connectors and with Tempo.
	connectorPrefix = "traces_"
	edgePrefix      = "traces_service_graph_"
)

// Querier implements storage.Queryable.
func (s source) Querier(start, end int64) (storage.Querier, error) {
	q, err := s.Source.Querier(start, end)
	if err != nil {
		return nil, err
	}

	return precedenceQuerier{Querier: q, catalog: s.catalog}, nil
}

// precedenceQuerier omits the series of a view for each service that has a received series of the same
// name in the result. Both count the same spans. The received series wins, because its connector may
// have seen spans that were not sent to Triflow.
type precedenceQuerier struct {
	storage.Querier
	catalog *catalog
}

// serviceMetric identifies the series of one metric that count the spans or the outgoing calls of one
// service. The service is empty if a series does not name it.
type serviceMetric struct{ name, service string }

func serviceMetricOf(ls labels.Labels) serviceMetric {
	name := ls.Get(model.MetricNameLabel)

	// A connector may give the same dependency another name, so the server is not compared.
	if strings.HasPrefix(name, edgePrefix) {
		return serviceMetric{name: name, service: ls.Get("client")}
	}

	return serviceMetric{name: name, service: cmp.Or(ls.Get("service"), ls.Get("service_name"))}
}

// Select implements storage.Querier.
func (q precedenceQuerier) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	names := q.catalog.connectorNames(matchers)
	set := q.Querier.Select(ctx, sorted, hints, matchers...)

	if hints == nil {
		hints = &storage.SelectHints{Start: math.MinInt64, End: math.MaxInt64}
	}

	needsSamples := hints.Func != metricstore.LabelsOnly && hints.Func != metricstore.NamesOnly
	if len(names) == 0 || !needsSamples {
		return set
	}

	var all []storage.Series

	received := map[serviceMetric]bool{}

	for set.Next() {
		s := set.At()
		all = append(all, s)

		key := serviceMetricOf(s.Labels())
		if !isComputed(s) && slices.Contains(names, key.name) && !received[key] && hasSample(s, hints) {
			received[key] = true
		}
	}

	if err := set.Err(); err != nil {
		return storage.ErrSeriesSet(err)
	}

	return omitComputed(all, received, set.Warnings())
}

// connectorNames returns the names of the matching views that a connector can also send.
func (c *catalog) connectorNames(matchers []*labels.Matcher) (names []string) {
	for _, v := range c.views {
		if strings.HasPrefix(v.name, connectorPrefix) && v.named(matchers) {
			names = append(names, v.name)
		}
	}

	return names
}

func isComputed(s storage.Series) bool { return s.Labels().Get(model.JobLabel) == viewJob }

// hasSample reports whether s has a sample in the range of hints. An index may list series without one.
func hasSample(s storage.Series, hints *storage.SelectHints) bool {
	it := s.Iterator(nil)

	return it.Seek(hints.Start) != chunkenc.ValNone && it.AtT() <= hints.End
}

// omitComputed returns the series without the computed ones that received series replace. It adds an
// annotation to notes for each metric that is affected.
func omitComputed(all []storage.Series, received map[serviceMetric]bool, notes annotations.Annotations) storage.SeriesSet {
	var kept []storage.Series

	affected := map[string]bool{}

	for _, s := range all {
		key := serviceMetricOf(s.Labels())

		if isReplaced := received[key] || received[serviceMetric{name: key.name}]; isReplaced && isComputed(s) {
			affected[key.name] = true
		} else {
			kept = append(kept, s)
		}
	}

	for name := range affected {
		notes.Add(fmt.Errorf("%w: %s has received series, which replace the series that Triflow computes for the same services; select job=%q for the computed series",
			annotations.PromQLInfo, name, viewJob))
	}

	return annotatedSet{SeriesSet: pointdb.NewSeriesSet(kept), notes: notes}
}

type annotatedSet struct {
	storage.SeriesSet
	notes annotations.Annotations
}

// Warnings implements storage.SeriesSet.
func (s annotatedSet) Warnings() annotations.Annotations { return s.notes }
