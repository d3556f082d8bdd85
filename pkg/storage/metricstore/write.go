package metricstore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/storage/remote/otlptranslator/prometheusremotewrite"
	"go.opentelemetry.io/collector/pdata/pmetric"
)

const (
	// maxFutureSkew limits future timestamps, which would make subsequent samples out of order.
	maxFutureSkew = time.Minute
	// Per-series label limits.
	maxLabels, maxLabelBytes = 64, 16 << 10
	// maxFamilies limits the metadata cache.
	maxFamilies = 20_000
)

// WriteStats counts samples by outcome. An explicit-bucket histogram has one sample per bucket.
type WriteStats struct {
	// Stored includes exact duplicates of existing samples.
	Stored int
	// Late counts samples that are too old, too far in the future or conflict with a stored value.
	Late int
	// OverLimit counts samples rejected because of Options.MaxSeries.
	OverLimit int
	// Invalid counts samples that lack a temporality or exceed the label limits.
	Invalid int
}

// Write stores OTLP metrics using Prometheus's default translation: unit and _total suffixes, job,
// instance and target_info from the resource, and native histograms for exponential ones. Deltas
// are accumulated. On error the caller should retry the whole batch.
func (s *Store) Write(ctx context.Context, metrics pmetric.Metrics, received time.Time) (WriteStats, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &writer{
		AppenderV2: s.db.AppenderV2(ctx), store: s,
		earliest: received.Add(-s.opts.Retention).UnixMilli(), latest: received.Add(maxFutureSkew).UnixMilli(),
	}
	_, convertErr := prometheusremotewrite.NewPrometheusConverter(w).FromMetrics(ctx, metrics, prometheusremotewrite.Settings{
		AddMetricSuffixes: true, AllowDeltaTemporality: true, LookbackDelta: lookback,
		LabelNameUnderscoreSanitization: true, LabelNamePreserveMultipleUnderscores: true,
	})
	if err := ctx.Err(); err != nil {
		s.totals.invalidate()
		return WriteStats{}, errors.Join(err, w.Rollback())
	}
	if err := w.Commit(); err != nil {
		s.totals.invalidate()
		return WriteStats{}, fmt.Errorf("write samples: %w", err)
	}
	w.stats.Invalid += countErrors(convertErr)
	return w.stats, nil
}

// countErrors returns the number of leaves in a tree of joined errors.
func countErrors(err error) (n int) {
	if err == nil {
		return 0
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return 1
	}
	for _, e := range joined.Unwrap() {
		n += countErrors(e)
	}
	return n
}

// writer appends the translated samples of one batch, counting and skipping invalid ones.
type writer struct {
	storage.AppenderV2
	store            *Store
	earliest, latest int64 // Unix ms
	family           string
	stats            WriteStats
}

// Append implements storage.AppenderV2.
func (w *writer) Append(ref storage.SeriesRef, ls labels.Labels, start, t int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AOptions) (storage.SeriesRef, error) {
	switch {
	case t < w.earliest || t > w.latest:
		w.stats.Late++
		return 0, nil
	case ls.Len() > maxLabels || ls.ByteSize() > maxLabelBytes:
		w.stats.Invalid++
		return 0, nil
	}
	delta := o.Metadata.Type == model.MetricTypeUnknown // the converter uses this type only for deltas
	if delta {
		o.Metadata.Type = typeOf(ls.Get(model.MetricNameLabel), o.MetricFamilyName, h != nil)
	}
	if o.MetricFamilyName != w.family {
		w.family = o.MetricFamilyName
		w.store.metadata.set(w.family, o.Metadata)
	}
	if o.Metadata.Type != model.MetricTypeCounter && o.Metadata.Type != model.MetricTypeHistogram {
		start = 0 // other types do not start at zero
	}
	if !delta {
		ref, err := w.AppenderV2.Append(ref, ls, start, t, v, h, fh, o)
		w.count(err)
		return ref, nil
	}
	next, fresh := w.store.totals.add(ls, t, v, h)
	if !fresh {
		w.stats.Late++
		return 0, nil
	}
	if !next.first {
		start = 0 // the start time applies to the delta, not the total
	}
	ref, err := w.AppenderV2.Append(ref, ls, start, t, next.value, nil, next.distribution, o)
	if w.count(err) {
		w.store.totals.set(ls, next)
	}
	return ref, nil
}

// count records the outcome of an append and reports whether the sample was stored.
func (w *writer) count(err error) bool {
	var partial *storage.AppendPartialError // only exemplars failed; they are best effort
	switch {
	case err == nil, errors.As(err, &partial):
		w.stats.Stored++
		return true
	case errors.Is(err, errSeriesLimit):
		w.stats.OverLimit++
	case errors.Is(err, storage.ErrDuplicateSampleForTimestamp), errors.Is(err, storage.ErrOutOfOrderSample),
		errors.Is(err, storage.ErrOutOfBounds), errors.Is(err, storage.ErrTooOldSample):
		w.stats.Late++
	default:
		w.stats.Invalid++
	}
	return false
}

// typeOf infers the type of a delta metric from its translated name.
func typeOf(name, family string, native bool) model.MetricType {
	switch {
	case native || name != family:
		return model.MetricTypeHistogram
	case strings.HasSuffix(name, "_total"):
		return model.MetricTypeCounter
	}
	return model.MetricTypeGauge
}

// Family is the most recent metadata of a metric.
type Family struct {
	Name string
	metadata.Metadata
}

type metadataCache struct {
	mu     sync.RWMutex // guards byName
	byName map[string]metadata.Metadata
}

func (c *metadataCache) set(name string, m metadata.Metadata) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.byName[name]; !known && len(c.byName) >= maxFamilies {
		return
	}
	if c.byName == nil {
		c.byName = make(map[string]metadata.Metadata)
	}
	c.byName[name] = m
}
