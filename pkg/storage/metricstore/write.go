package metricstore

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

// Batch is an OTLP metrics request.
type Batch struct {
	// Metrics may be nil. It is not retained.
	Metrics *metricdata.Request
	// Undecodable is the number of points that were lost in decoding. They count as Invalid.
	Undecodable int
	// Received is when ingestion received the request.
	Received time.Time
	// A batch is ignored unless Position is above the last one of its tenant and Sender. An empty
	// Sender disables this check.
	Sender   string
	Position uint64
	// Written, if set, is overwritten with the new points. It is undefined after an error.
	Written *Written
}

// Write stores a batch and counts its points by outcome. They are visible on return and durable
// after AfterSync. On error the caller should retry the batch.
func (s *Store) Write(ctx context.Context, b Batch) (Counts, error) {
	counts := Counts{}
	if b.Written != nil {
		*b.Written = Written{Points: b.Written.Points[:0]}
	}

	err := s.update(ctx, delivery{keyPosition, b.Sender, b.Position}, func(x *transaction) {
		counts.add(Invalid, b.Undecodable)

		switch {
		case b.Metrics == nil:
		case x.tenant == nil:
			counts.add(TenantLimit, b.Metrics.NumPoints())
		default:
			x.writePoints(b, counts)
		}

		for outcome, n := range counts {
			x.ledger.Points[outcome] += n
		}
	})
	if err != nil {
		return nil, fmt.Errorf("write metrics: %w", err)
	}
	return counts, nil
}

// pointWriter writes the points of one batch.
type pointWriter struct {
	sampleWriter
	latest  uint64   // Unix ns
	written *Written // may be nil
	// described holds the target_info samples that this batch has written.
	described map[infoSample]bool
	lastInfo  infoSample // avoids most lookups in described
}

type infoSample struct {
	resource uint64
	at       int64
}

// writePoints commits the TSDB before the transaction. If only the former succeeds, the redelivered
// samples are recognized by their timestamps and counted as duplicates.
func (x *transaction) writePoints(b Batch, counts Counts) {
	x.rows = x.tenant.points.Begin(x.batch)
	w := pointWriter{
		sampleWriter: sampleWriter{transaction: x}, written: b.Written,
		latest: uint64(b.Received.Add(eventtime.MaxSkew).UnixNano()), described: map[infoSample]bool{},
	}
	resources := resourceCounts{points: map[resourceWindow]*float64{}}
	stored := 0
	for p := range translate.Points(b.Metrics) {
		if st, outcome := w.writePoint(p); outcome == Stored {
			resources.add(p, st)
			x.countLate(int64(p.Time / 1e6))
			stored++
		} else {
			counts[outcome]++
		}
		if x.err != nil {
			break
		}
	}
	counts.add(Stored, stored)
	w.commitSamples()
	x.countResources(resources)
	if b.Written != nil {
		b.Written.Revision = x.revision
	}
}

// writePoint also returns the stream of a point that is Stored.
func (w *pointWriter) writePoint(p *translate.Point) (*stream, Outcome) {
	switch {
	case p.Invalid:
		return nil, Invalid
	case p.Time == 0:
		return nil, NoTimestamp
	case p.Time > w.latest:
		return nil, Future
	}

	st := w.activeStream(p.Stream)
	if st == nil {
		if p.Name() == "" {
			return nil, Invalid
		}

		// A flood is refused without building its labels.
		if w.hasRoomFor(p.Resource.Service(), p.Name(), len(p.Values)) {
			st = w.admitMetric(p.Stream, p.Resource.Service(), p.Name(), p.Labels())
		}
		if st == nil {
			w.tenant.lastLimited.Store(max(w.tenant.lastLimited.Load(), int64(p.Time/1e6)))
			return nil, SeriesLimit
		}

		w.tenant.setFamily(p.Name(), p.Metadata())
		w.describe(p)
		st.target = p.Target()
	}

	outcome := w.writeValues(st, p)
	w.writeTargetInfo(p)

	switch outcome {
	case pointdb.Duplicate:
		return nil, Duplicate
	case pointdb.Conflict:
		return nil, Conflict
	}
	w.report(st, p, int64(p.Time/1e6), p.Values)

	for i, e := range p.Exemplars {
		w.addExemplar(st.series[i].labels, e)
	}
	return st, Stored
}

func (w *pointWriter) writeValues(st *stream, p *translate.Point) (outcome pointdb.Outcome) {
	at := int64(p.Time / 1e6)
	switch p.Temporality {
	case translate.Delta:
		for i, v := range p.Values {
			outcome = max(outcome, w.rows.PutDelta(st.series[i].labels, p.Start, p.Time, v))
		}
		return outcome
	case translate.Cumulative:
		start := int64(p.Start / 1e6)
		if zeros := w.writeStart(st, start, at, p.Values); zeros != nil {
			w.report(st, p, start, zeros)
		}
	}
	return w.writeSamples(st, at, p.Values)
}

// writeTargetInfo describes the point's resource at the preceding multiple of eventtime.Step, so
// that the samples do not depend on how points are batched.
func (w *pointWriter) writeTargetInfo(p *translate.Point) {
	r := p.Resource
	sample := infoSample{r.ID, int64((p.Time - p.Time%uint64(eventtime.Step)) / 1e6)}
	if !r.HasInfo || sample == w.lastInfo {
		return
	}

	w.lastInfo = sample
	if w.described[sample] {
		return
	}

	w.described[sample] = true
	st := w.activeStream(r.ID)
	if st == nil {
		if st = w.admitMetric(r.ID, r.Service(), translate.TargetInfo, []labels.Labels{r.InfoLabels()}); st == nil {
			return
		}

		w.tenant.setFamily(translate.TargetInfo, metadata.Metadata{Type: model.MetricTypeGauge, Help: "Target metadata"})
	}
	w.writeSamples(st, sample.at, []pointdb.Value{{F: 1}})
}
