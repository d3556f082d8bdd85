package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/tenant"
)

// maxRequestBytes is the uncompressed size at which a request is complete.
const maxRequestBytes = 512 << 10

// rangeWriter turns the samples of one tenant in (start, end] into requests.
type rangeWriter struct {
	state           *stateDB
	batch           *pebble.Batch
	tenant          string
	start, end, now int64

	// Histograms have separate requests, which a backend may reject entirely.
	floats, histograms request
	sequence           uint32 // of the last request
}

type request struct {
	series []prompb.TimeSeries
	bytes  int
}

// prepare stores the requests for (start, end] and advances the checkpoint, atomically. There must
// be no pending requests.
func (s *Storage) prepare(ctx context.Context, start, end int64) error {
	w := rangeWriter{
		state: s.state, batch: s.state.NewBatch(), tenant: tenant.FromContext(ctx),
		start: start, end: end, now: s.opts.Now().UnixMilli(),
	}
	defer w.batch.Close()
	s.opts.Store.MarkExported(ctx, end)
	q, err := s.opts.View(s.opts.Store.Stored(ctx)).Querier(start-pointdb.MaxTotalInterval, end)
	if err != nil {
		return err
	}
	if err := errors.Join(w.addAll(ctx, q), q.Close(), w.flush(&w.floats), w.flush(&w.histograms)); err != nil {
		return err
	}
	if w.sequence > 0 {
		if err := w.claim(ctx); err != nil {
			return err
		}
	}
	return s.state.commit(w.batch, w.tenant, checkpoint{until: end})
}

// claim adds a request before all others, which keeps another instance from writing the range again.
func (w *rangeWriter) claim(ctx context.Context) error {
	return w.store(0, []prompb.TimeSeries{{
		Labels:  prompb.FromLabels(remoteLabels(ctx, labels.FromStrings(model.MetricNameLabel, writerMetric)), nil),
		Samples: []prompb.Sample{{Timestamp: w.end, Value: float64(w.state.writerID)}},
	}})
}

// addAll selects one metric at a time to limit memory use.
func (w *rangeWriter) addAll(ctx context.Context, q storage.Querier) error {
	names, _, err := q.LabelValues(ctx, model.MetricNameLabel, nil)
	if err != nil {
		return err
	}

	for _, name := range names {
		if name == writerMetric {
			continue
		}

		hints := &storage.SelectHints{Start: w.start - pointdb.MaxTotalInterval, End: w.end}
		set := q.Select(ctx, true, hints, nameMatcher(labels.MatchEqual, name))
		for set.Next() {
			samples, err := w.read(set.At())
			if err == nil {
				err = w.add(ctx, set.At().Labels(), samples)
			}
			if err := errors.Join(err, ctx.Err()); err != nil {
				return err
			}
		}
		if err := set.Err(); err != nil {
			return err
		}
	}
	return nil
}

// read returns the samples to export, and records the last value of a running total.
func (w *rangeWriter) read(s storage.Series) ([]pointdb.Point, error) {
	if !pointdb.IsTotal(s) {
		return readSamples(s, w.start, w.end)
	}

	key := totalKey(w.tenant, s.Labels())
	last, found, err := w.state.total(key)
	if err != nil {
		return nil, err
	}

	samples, err := continueTotal(s, w.start, w.end, last)
	if err != nil || len(samples) == 0 {
		return nil, err
	}
	// Without a zero, the backend may not detect the reset and omits the first increase.
	if first := samples[0]; !found && first.Count() != 0 && first.Time > w.start+1 {
		samples = slices.Insert(samples, 0, pointdb.Point{Time: w.start + 1, Value: first.Zero()})
	}
	return samples, w.batch.Set(key, encodeTotal(w.now, samples[len(samples)-1].Value), nil)
}

func (w *rangeWriter) add(ctx context.Context, ls labels.Labels, samples []pointdb.Point) error {
	if len(samples) == 0 {
		return nil
	}

	floats := prompb.TimeSeries{Labels: prompb.FromLabels(remoteLabels(ctx, ls), nil)}
	histograms := floats
	for _, p := range samples {
		if p.H == nil {
			floats.Samples = append(floats.Samples, prompb.Sample{Timestamp: p.Time, Value: p.F})
		} else {
			p.H.Count = max(p.H.Count, emptyCount)
			histograms.Histograms = append(histograms.Histograms, prompb.FromFloatHistogram(p.Time, p.H))
		}
	}
	return errors.Join(w.append(&w.floats, floats), w.append(&w.histograms, histograms))
}

func (w *rangeWriter) append(r *request, series prompb.TimeSeries) error {
	if len(series.Samples)+len(series.Histograms) == 0 {
		return nil
	}

	r.series = append(r.series, series)
	r.bytes = r.bytes + series.Size()
	if r.bytes < maxRequestBytes {
		return nil
	}
	return w.flush(r)
}

func (w *rangeWriter) flush(r *request) error {
	if len(r.series) == 0 {
		return nil
	}

	series := r.series
	*r = request{}
	w.sequence++
	return w.store(w.sequence, series)
}

func (w *rangeWriter) store(sequence uint32, series []prompb.TimeSeries) error {
	body, err := encodeRequest(series)
	if err != nil {
		return err
	}
	return w.batch.Set(binary.BigEndian.AppendUint32(key(keyRequest, w.tenant), sequence), body, nil)
}
