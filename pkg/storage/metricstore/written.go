package metricstore

import (
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/restore"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
)

// Written lists the points that a batch added, so that a caller can follow streams without reading them.
type Written struct {
	Points []WrittenPoint // in request order
	// Undescribed is the number of other points. Their metric has no descriptor, or its Prometheus name
	// belongs to a metric of another type.
	Undescribed int
	// Revision is that of the write in Updates, or 0 if it stored nothing.
	Revision uint64
}

// WrittenPoint is a new point, or the zero at the start of a cumulative stream.
type WrittenPoint struct {
	Stream *StreamRef
	// Sample.Time is always set. The other fields require HasSample and Follows.
	Sample
	Finite, HasSample bool

	previous int64 // time of the point that Sample is based on, or 0
}

// Follows reports whether p directly follows the finite point of its stream at the given time, which
// is 0 if there is none. Otherwise the caller must read the stream to get its samples from p on.
func (p *WrittenPoint) Follows(last int64) bool {
	isNewer := p.Time > last && p.Time > p.previous
	return isNewer && (p.previous == last || p.Stream.IsGauge())
}

// conversion is the state from which Write computes the samples of an active stream.
type conversion struct {
	ref       *StreamRef // nil if the stream is undescribed
	converter restore.Converter
}

// report adds the stored values of p at a time to the batch's Written, if it has one.
func (w *pointWriter) report(st *stream, p *translate.Point, at int64, values []pointdb.Value) {
	if w.written == nil {
		return
	}
	if !st.hasConversion {
		st.conversion = w.newConversion(st, p)
		st.hasConversion = true
	}

	c := &st.conversion
	if c.ref == nil {
		w.written.Undescribed++
		return
	}

	point := restore.FromOTLP(p, at, values)
	out := WrittenPoint{Stream: c.ref, Finite: point.IsFinite(), previous: c.converter.Last()}
	if out.Finite && at > c.converter.Last() {
		out.Sample, out.HasSample = c.converter.Next(point)
	}

	out.Time = at
	w.written.Points = append(w.written.Points, out)
}

func (w *pointWriter) newConversion(st *stream, p *translate.Point) conversion {
	ref := w.tenant.newStreamRef(st.series[0].labels, p.Temporality == translate.Delta)
	if ref == nil || ref.Type != p.Metadata().Type {
		return conversion{}
	}
	return conversion{ref, ref.Converter()}
}
