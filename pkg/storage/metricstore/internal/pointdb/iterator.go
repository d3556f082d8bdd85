package pointdb

import (
	"iter"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/triflow/triflow/pkg/eventtime"
)

const (
	window = int64(eventtime.Step / time.Millisecond)
	// idleLimit is how long a total is repeated after the last point.
	idleLimit = hour
	// deltaRepeat is the interval at which the total of deltas is repeated. It is longer than usual
	// export intervals and gives rate(x[5m]) two samples.
	deltaRepeat = 2 * minute
	// Seek uses rollups to skip more than seekDistance.
	seekDistance = 15 * minute
	// readAhead is the number of points that an iterator buffers.
	readAhead = 64

	// never precedes all times by more than idleLimit.
	never = -2 * idleLimit
)

// iterator presents a series as Prometheus samples. For increments and deltas these are running
// totals: one at each point, one before a point that follows a gap so that rate() includes it, and
// repetitions for idleLimit after a point. They depend only on the stored points.
type iterator struct {
	reader     *Reader
	series     Series
	mint, maxt int64

	typ      chunkenc.ValueType // ValNone before the first sample and after the last
	at       int64              // time of the current sample
	value    Value
	previous int64   // time of the last point included in value
	ahead    []Point // the next points
	loaded   int64   // end of the range that has been read
}

func (it *iterator) Next() chunkenc.ValueType {
	if it.at < it.mint {
		return it.Seek(it.mint)
	}
	return it.advance()
}

func (it *iterator) Seek(t int64) chunkenc.ValueType { //nolint:govet // the signature is Prometheus's
	if t = max(t, it.mint); t > it.maxt {
		return it.finish()
	}
	if t-it.at > seekDistance {
		it.skipTo(t - 1)
	}

	for it.at < t {
		it.advance()
	}
	return it.typ
}

func (it *iterator) finish() chunkenc.ValueType {
	it.at, it.typ = math.MaxInt64, chunkenc.ValNone
	return it.typ
}

// skipTo consumes all points up to t.
func (it *iterator) skipTo(t int64) {
	if it.series.entry.kind != kindSample {
		for p := range it.reader.Points(it.series, it.at, t, 0) {
			it.value.Add(p.Value)
			it.previous = p.Time
		}
	}

	it.at = t
	it.loaded = t
	it.ahead = nil
}

func (it *iterator) advance() chunkenc.ValueType {
	if it.at >= it.maxt {
		return it.finish()
	}

	next := it.peek()
	if it.series.entry.kind == kindSample {
		it.at, it.value = next.Time, next.Value
	} else {
		it.accumulate(next)
	}
	if it.at > it.maxt || it.reader.err != nil {
		return it.finish()
	}
	if it.at == next.Time {
		it.previous, it.ahead = next.Time, it.ahead[1:]
	}

	it.typ = chunkenc.ValFloat
	if it.value.H != nil {
		it.typ = chunkenc.ValFloatHistogram
	}
	return it.typ
}

// accumulate moves to the next running total, which is at next or before it.
func (it *iterator) accumulate(next Point) {
	at, interval := next.Time, window
	if it.series.entry.kind == kindDelta {
		interval = deltaRepeat
	}

	if idle := IntervalEnd(it.at+1-it.previous, interval); idle <= idleLimit {
		at = min(at, it.previous+idle)
	}

	startsLate := next.Start < next.Time && next.Start-it.previous >= window
	gap := next.Time-it.previous > idleLimit || startsLate
	if lead := leadTime(next); gap && lead > it.at {
		at = min(at, lead)
	}

	if it.previous == never {
		it.value = next.Zero()
	}

	it.at = at
	if at == next.Time {
		it.value.Add(next.Value)
	}
}

// leadTime returns the time of the sample that precedes p after a gap.
func leadTime(p Point) int64 {
	if p.Start == p.Time {
		return p.Time - window
	}
	return max(p.Start, p.Time-idleLimit)
}

// peek returns the next point, or one at the largest time if there is none.
func (it *iterator) peek() Point {
	if len(it.ahead) == 0 && it.loaded <= it.maxt {
		it.load()
	}
	if len(it.ahead) == 0 {
		return Point{Start: 2 * MaxTime, Time: 2 * MaxTime}
	}
	return it.ahead[0]
}

// load buffers points up to the first one after maxt. It adds deltas of the same millisecond.
func (it *iterator) load() {
	for p := range it.reader.Points(it.series, it.loaded, it.maxt+idleLimit, 1) {
		if p.Time == it.loaded {
			it.ahead[len(it.ahead)-1].Add(p.Value)
			continue
		}
		if len(it.ahead) == readAhead || it.loaded > it.maxt {
			return
		}
		if p.H != nil {
			p.H = p.H.Copy()
		}

		it.ahead, it.loaded = append(it.ahead, p), p.Time
	}

	it.loaded = math.MaxInt64
}

func (it *iterator) At() (int64, float64) { return it.at, it.value.F }
func (it *iterator) AtT() int64           { return it.at }
func (it *iterator) AtST() int64          { return 0 }
func (it *iterator) Err() error           { return it.reader.err }

// AtHistogram is never called, because the iterator has no integer histograms.
func (it *iterator) AtHistogram(*histogram.Histogram) (int64, *histogram.Histogram) {
	return it.at, nil
}

func (it *iterator) AtFloatHistogram(h *histogram.FloatHistogram) (int64, *histogram.FloatHistogram) {
	if h == nil {
		h = new(histogram.FloatHistogram)
	}
	it.value.H.CopyTo(h)
	if it.series.entry.kind != kindSample {
		h.CounterResetHint = histogram.NotCounterReset
	}
	return it.at, h
}

// Samples yields the samples of it in (after, until] as points, which may be retained. The caller
// must check it.Err.
func Samples(it chunkenc.Iterator, after, until int64) iter.Seq[Point] {
	return func(yield func(Point) bool) {
		for typ := it.Seek(after + 1); typ != chunkenc.ValNone && it.AtT() <= until; typ = it.Next() {
			p := Point{Start: it.AtT()}
			if typ == chunkenc.ValFloat {
				p.Time, p.F = it.At()
			} else {
				p.Time, p.H = it.AtFloatHistogram(new(histogram.FloatHistogram))
			}
			if !yield(p) {
				return
			}
		}
	}
}
