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
	// ahead is how far in the future a sample may lie: one far ahead would make all later ones late.
	ahead = time.Minute
	// maxLabels and maxLabelBytes bound the labels of a series.
	maxLabels, maxLabelBytes = 64, 16 << 10
	// maxFamilies bounds the metrics whose type and description are known.
	maxFamilies = 20_000
)

// Tally says what became of samples. An OTLP histogram with explicit buckets has many: one for each bucket.
type Tally struct {
	// Stored ones, among them those that had come before with the same value.
	Stored int
	// Late ones are too old, too far in the future, or there with another value.
	Late int
	// Over ones are of series beyond Options.MaxSeries.
	Over int
	// Invalid ones cannot be a Prometheus sample: without temporality, or with more labels than there may be.
	Invalid int
}

// Write adds the points of OTLP metrics that came at the given time, under the names and labels that Prometheus gives
// them by default: units and _total as suffixes, job and instance from the resource, which is target_info itself,
// exponential histograms as native ones. Deltas are added up to totals. An error says that the batch has to come again.
func (s *Store) Write(ctx context.Context, metrics pmetric.Metrics, received time.Time) (Tally, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &writer{
		AppenderV2: s.db.AppenderV2(ctx), store: s,
		earliest: received.Add(-s.opts.Retention).UnixMilli(), latest: received.Add(ahead).UnixMilli(),
	}
	_, faults := prometheusremotewrite.NewPrometheusConverter(w).FromMetrics(ctx, metrics, prometheusremotewrite.Settings{
		AddMetricSuffixes: true, AllowDeltaTemporality: true, LookbackDelta: lookback,
		LabelNameUnderscoreSanitization: true, LabelNamePreserveMultipleUnderscores: true,
	})
	if err := ctx.Err(); err != nil {
		s.totals.forget()
		return Tally{}, errors.Join(err, w.Rollback())
	}
	if err := w.Commit(); err != nil {
		s.totals.forget()
		return Tally{}, fmt.Errorf("write samples: %w", err)
	}
	w.tally.Invalid += leaves(faults)
	return w.tally, nil
}

// leaves counts the errors that were joined to one.
func leaves(err error) (n int) {
	if err == nil {
		return 0
	}
	joined, is := err.(interface{ Unwrap() []error })
	if !is {
		return 1
	}
	for _, e := range joined.Unwrap() {
		n += leaves(e)
	}
	return n
}

// writer takes what the translation of one batch makes. A sample that cannot be taken is counted, and the others are not
// held up by it.
type writer struct {
	storage.AppenderV2
	store            *Store
	earliest, latest int64 // Unix ms
	family           string
	tally            Tally
}

// Append implements storage.AppenderV2.
func (w *writer) Append(ref storage.SeriesRef, ls labels.Labels, start, t int64, v float64, h *histogram.Histogram, fh *histogram.FloatHistogram, o storage.AOptions) (storage.SeriesRef, error) {
	switch {
	case t < w.earliest || t > w.latest:
		w.tally.Late++
		return 0, nil
	case ls.Len() > maxLabels || ls.ByteSize() > maxLabelBytes:
		w.tally.Invalid++
		return 0, nil
	}
	delta := o.Metadata.Type == model.MetricTypeUnknown // which the translation gives to deltas alone
	if delta {
		o.Metadata.Type = typeOf(ls.Get(model.MetricNameLabel), o.MetricFamilyName, h != nil)
	}
	if o.MetricFamilyName != w.family {
		w.family = o.MetricFamilyName
		w.store.about.learn(w.family, o.Metadata)
	}
	if o.Metadata.Type != model.MetricTypeCounter && o.Metadata.Type != model.MetricTypeHistogram {
		start = 0 // since it did not begin with zero
	}
	if !delta {
		ref, err := w.AppenderV2.Append(ref, ls, start, t, v, h, fh, o)
		w.count(err)
		return ref, nil
	}
	next, fresh := w.store.totals.after(ls, t, v, h)
	if !fresh {
		w.tally.Late++
		return 0, nil
	}
	if !next.first {
		start = 0 // of the delta, not of the total
	}
	ref, err := w.AppenderV2.Append(ref, ls, start, t, next.value, nil, next.distribution, o)
	if w.count(err) {
		w.store.totals.set(ls, next)
	}
	return ref, nil
}

// count tells whether the sample is stored.
func (w *writer) count(err error) bool {
	var partial *storage.AppendPartialError // of exemplars, which are kept if they can be
	switch {
	case err == nil, errors.As(err, &partial):
		w.tally.Stored++
		return true
	case errors.Is(err, errBound):
		w.tally.Over++
	case errors.Is(err, storage.ErrDuplicateSampleForTimestamp), errors.Is(err, storage.ErrOutOfOrderSample),
		errors.Is(err, storage.ErrOutOfBounds), errors.Is(err, storage.ErrTooOldSample):
		w.tally.Late++
	default:
		w.tally.Invalid++
	}
	return false
}

// typeOf tells the type of a metric of deltas by what the translation made of it.
func typeOf(name, family string, native bool) model.MetricType {
	switch {
	case native || name != family:
		return model.MetricTypeHistogram
	case strings.HasSuffix(name, "_total"):
		return model.MetricTypeCounter
	}
	return model.MetricTypeGauge
}

// Family is what came with a metric last.
type Family struct {
	Name string
	metadata.Metadata
}

// families hold what is known of metrics, by name.
type families struct {
	mu  sync.RWMutex // guards all
	all map[string]metadata.Metadata
}

func (f *families) learn(name string, m metadata.Metadata) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.all[name]; !known && len(f.all) >= maxFamilies {
		return
	}
	if f.all == nil {
		f.all = make(map[string]metadata.Metadata)
	}
	f.all[name] = m
}
