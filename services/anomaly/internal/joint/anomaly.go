package joint

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/anomaly/multivariate"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	seriesName       = "resource.multivariate"
	minShare         = 0.02 // of a listed contribution; below 1/maxColumns
	describedMetrics = 3
)

func timestamp(at int64) *timestamppb.Timestamp { return timestamppb.New(time.Unix(0, at)) }

// extendAnomaly adds a row to the open anomaly, or opens one. An anomaly describes its highest row.
func (e *entity) extendAnomaly(at int64, row []float64, result multivariate.Result) {
	if e.anomaly == nil {
		largest := slices.Index(result.Contributions, slices.Max(result.Contributions))
		e.anomaly = newAnomaly(e.columns[largest].series.Describe(), at)
	}

	a := e.anomaly
	a.LastTime = timestamp(max(at, a.GetLastTime().AsTime().UnixNano()))
	if result.Distance <= a.GetScore() {
		return
	}

	a.Score, a.Value = result.Distance, result.Distance
	// Markov's inequality, because the mean square of normal distances is about 1.
	a.Confidence = max(0, 1-1/(result.Distance*result.Distance))
	a.Contributions = e.contributions(row, result.Contributions)
	var names []string
	for _, c := range a.GetContributions() {
		if name := c.GetSeries().GetName(); len(names) < describedMetrics && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	a.Description = "Unusual combination of values, mainly of " + strings.Join(names, ", ") + "."
}

func newAnomaly(resource Description, at int64) *anomalyv1.Anomaly {
	return &anomalyv1.Anomaly{
		Kind: anomalyv1.AnomalyKind_ANOMALY_KIND_MULTIVARIATE, Direction: anomalyv1.Direction_DIRECTION_UP,
		Series:    &anomalyv1.Series{Name: seriesName, Labels: resource.ResourceLabels},
		ServiceId: resource.Entities.GetServiceId(), Entities: resource.Entities,
		StartTime: timestamp(at), Expected: 1, Scale: 1,
	}
}

func (e *entity) contributions(row, shares []float64) (out []*anomalyv1.Contribution) {
	for i, share := range shares {
		if share >= minShare {
			series := e.columns[i].series
			d := series.Describe()
			out = append(out, &anomalyv1.Contribution{
				Series: &anomalyv1.Series{Name: series.Name(), Labels: d.Labels},
				Share:  share, Value: row[i], Expected: e.detector.Expected(i), Unit: d.Unit,
			})
		}
	}
	slices.SortStableFunc(out, func(a, b *anomalyv1.Contribution) int { return cmp.Compare(b.GetShare(), a.GetShare()) })
	return out
}

func (e *entity) endAnomaly(at int64) {
	if a := e.anomaly; a != nil {
		a.EndTime = timestamp(max(at, a.GetLastTime().AsTime().UnixNano()))
		e.publish()
		e.anomaly = nil
	}
}

func (e *entity) publish() {
	if e.anomaly != nil {
		e.set.opts.Publish(e.key.Tenant, e.anomaly)
	}
}
