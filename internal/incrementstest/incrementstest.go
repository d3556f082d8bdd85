// Package incrementstest converts between the series that are written to the metric store and those
// that are read from it, whose labels are easier to spell in tests.
package incrementstest

import (
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// Encode returns the updates that write series. They share its increments.
func Encode(series []*anomalyv1.IncrementSeries) (updates []*anomalyv1.SeriesUpdate) {
	for _, s := range series {
		ls := labels.NewBuilder(labels.FromMap(s.GetLabels())).Set(model.MetricNameLabel, s.GetName()).Labels()
		updates = append(updates, &anomalyv1.SeriesUpdate{Labels: labelcodec.Append(nil, ls), Increments: s.GetIncrements()})
	}
	return updates
}

// Decode reverses Encode.
func Decode(updates []*anomalyv1.SeriesUpdate) (series []*anomalyv1.IncrementSeries) {
	for _, u := range updates {
		ls := labelcodec.Read(&codec.Reader{Buf: u.GetLabels()}).Map()
		name := ls[model.MetricNameLabel]
		delete(ls, model.MetricNameLabel)
		series = append(series, &anomalyv1.IncrementSeries{Name: name, Labels: ls, Increments: u.GetIncrements()})
	}
	return series
}
