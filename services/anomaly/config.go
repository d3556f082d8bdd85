package anomaly

import (
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/anomaly/multivariate"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/remote"
	"github.com/triflow/triflow/pkg/storage/metricstore/spanview"
)

// Config configures anomaly detection and metric storage.
type Config struct {
	FalseAlarmsPerDay float64       `name:"false-alarms-per-day" default:"0.1" help:"Sensitivity, as the tolerated number of anomalies per day in a healthy series (0.0001 to 100)."`
	HistoryPoints     int           `name:"history-points" default:"720" help:"Points per series that /api/v1/series returns by default. For OTLP metrics, it is also the maximum there and in /api/v1/metrics (10 to 100000)."`
	MaxSeries         int           `name:"max-series" default:"150000" help:"Maximum series in anomaly detection (1 to 1000000), separately for spans, logs and OTLP metric streams. Tenants and services share it fairly, and one metric of one service may use 80%."`
	MaxAnomalies      int           `name:"max-anomalies" default:"10000" help:"Maximum stored anomalies per tenant (1 to 1000000). The oldest are deleted first."`
	ResolveTimeout    time.Duration `name:"resolve-timeout" default:"1m" help:"Event time without points after which an anomaly is resolved (1s to 1h). Extended to three reporting intervals for sparse series."`
	SeriesTTL         time.Duration `name:"series-ttl" default:"2h" help:"Time without points after which the baseline of a series is discarded (resolve-timeout to 7d). Extended for old baselines and sparse series unless max-series is reached."`

	MultivariateMethod multivariate.Method `name:"multivariate-method" default:"mahalanobis" help:"Method that scores the metrics of a resource together: mahalanobis, iforest, ocsvm-rbf, ocsvm-linear or ocsvm-polynomial. At most 256 resources use a forest or an SVM; the others use mahalanobis."`

	SeriesRetention time.Duration `name:"series-retention" default:"15d" help:"Retention period of the metric store, counted from the write (3h to 3650d)."`
	SeriesBytes     int64         `name:"series-bytes" type:"bytes" default:"3GiB" help:"Maximum size of the metric store on disk (64MiB to 16TiB). The oldest data of the largest tenants is deleted first."`
	SeriesActive    int           `name:"series-active" default:"150000" help:"Maximum stored series written in the last two hours (1000 to 50000000). Tenants, services and metrics share it fairly, and one metric of one service may use 80%. Series derived from spans and logs have separate capacity."`

	CollectorSpanMetrics bool `name:"collector-span-metrics" help:"Also provide traces_span_metrics_duration_milliseconds, the default histogram of the Collector's spanmetrics connector, for existing dashboards. With remote write, it adds 19 series per span series."`

	Remote remote.Config `embed:"" prefix:"remote-"`
}

// Validate returns an error that lists every out-of-range field.
func (c Config) Validate() error {
	return errors.Join(
		settings.CheckRange("anomaly.false-alarms-per-day", c.FalseAlarmsPerDay, 0.0001, 100),
		settings.CheckRange("anomaly.history-points", c.HistoryPoints, 10, 100_000),
		settings.CheckRange("anomaly.max-series", c.MaxSeries, 1, 1_000_000),
		settings.CheckRange("anomaly.max-anomalies", c.MaxAnomalies, 1, 1_000_000),
		settings.CheckRange("anomaly.resolve-timeout", c.ResolveTimeout, time.Second, time.Hour),
		settings.CheckRange("anomaly.series-ttl", c.SeriesTTL, max(c.ResolveTimeout, time.Second), 168*time.Hour),
		settings.CheckRange("anomaly.series-retention", c.SeriesRetention, 3*time.Hour, 87_600*time.Hour),
		settings.CheckRange("anomaly.series-bytes", settings.Bytes(c.SeriesBytes), 64<<20, 16<<40),
		settings.CheckRange("anomaly.series-active", c.SeriesActive, 1000, 50_000_000),
		c.MultivariateMethod.Validate("anomaly.multivariate-method"),
		c.Remote.Validate("anomaly.remote-"),
	)
}

func (c Config) options() detect.Options {
	return detect.Options{FalseAlarmsPerDay: c.FalseAlarmsPerDay}
}

func (c Config) spanView() func(metricstore.Source) metricstore.Source {
	return spanview.New(spanview.Options{CollectorHistogram: c.CollectorSpanMetrics})
}
