package backendtest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/storage/remote/otlptranslator/prometheusremotewrite"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/triflow/triflow/pkg/otlp"
)

// LoadPrometheus translates the metrics of a file with the OTLP translator of Prometheus, and sends
// them by remote write to the server at url. It omits exponential histograms.
func LoadPrometheus(ctx context.Context, path, url string) error {
	request, err := Read(path, otlp.SignalMetrics)
	if err != nil {
		return err
	}

	metrics, err := new(pmetric.ProtoUnmarshaler).UnmarshalMetrics(request)
	if err != nil {
		return err
	}

	out := appender{series: map[uint64]*prompb.TimeSeries{}}

	_, err = prometheusremotewrite.NewPrometheusConverter(out).FromMetrics(ctx, metrics, prometheusremotewrite.Settings{
		AddMetricSuffixes: true,
		LookbackDelta:     5 * time.Minute,
		// Host metrics have no job and instance.
		PromoteResourceAttributes: prometheusremotewrite.NewPromoteResourceAttributes(config.OTLPConfig{
			PromoteResourceAttributes: []string{"host.name", "process.pid", "process.executable.name"},
		}),
	})
	if err != nil {
		return err
	}

	var write prompb.WriteRequest
	for s := range maps.Values(out.series) {
		slices.SortStableFunc(s.Samples, func(a, b prompb.Sample) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
		s.Samples = slices.CompactFunc(s.Samples, func(a, b prompb.Sample) bool { return a.Timestamp == b.Timestamp })
		write.Timeseries = append(write.Timeseries, *s)
	}

	body, err := write.Marshal()
	if err != nil {
		return err
	}
	return post(ctx, url+"/api/v1/write", snappy.Encode(nil, body))
}

type appender struct {
	storage.AppenderV2
	series map[uint64]*prompb.TimeSeries
}

// Append implements storage.AppenderV2.
func (a appender) Append(_ storage.SeriesRef, ls labels.Labels, _, at int64, value float64, h *histogram.Histogram, _ *histogram.FloatHistogram, _ storage.AOptions) (storage.SeriesRef, error) {
	if h != nil {
		return 0, nil
	}

	key := ls.Hash()
	if a.series[key] == nil {
		a.series[key] = &prompb.TimeSeries{Labels: prompb.FromLabels(ls.Copy(), nil)}
	}

	a.series[key].Samples = append(a.series[key].Samples, prompb.Sample{Timestamp: at, Value: value})
	return 0, nil
}
