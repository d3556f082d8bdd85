// Package incrementstest converts between the series that are written to the metric store and those
// that are read from it, whose labels are easier to spell in tests.
package incrementstest

import (
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/increments"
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

// Decode returns the series of a request. It panics if the request is malformed.
func Decode(in *anomalyv1.AddIncrementsRequest) (series []*anomalyv1.IncrementSeries) {
	err := new(increments.Decoder).Each(in, func(u *anomalyv1.SeriesUpdate) {
		ls := labelcodec.Read(&codec.Reader{Buf: u.GetLabels()}).Map()
		name := ls[model.MetricNameLabel]
		delete(ls, model.MetricNameLabel)
		series = append(series, &anomalyv1.IncrementSeries{Name: name, Labels: ls, Increments: proto.CloneOf(u).GetIncrements()})
	})
	if err != nil {
		panic(err)
	}
	return series
}
