package spanview

import (
	"errors"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

// series is a series of a view. It has a sample wherever one of its inputs has one.
type series struct {
	output
	form           form
	unitsPerSecond float64
	start          int64 // earlier samples only initialize the value
	inputs         []storage.Series
}

func (s *series) Labels() labels.Labels { return s.labels }

func (s *series) Iterator(chunkenc.Iterator) chunkenc.Iterator {
	it := &iterator{series: s}
	for _, in := range s.inputs {
		c := &cursor{samples: in.Iterator(nil), failed: in.Labels().Has(spanseries.Failed)}
		if c.advance(); c.next != exhausted {
			c.load()
		}
		c.skipTo(max(s.start, 0) - loadWindow)
		it.cursors = append(it.cursors, c)
	}
	return it
}

// IsTotal implements pointdb.Totaler.
func (s *series) IsTotal() bool { return s.form != formOne && !s.form.isLoad() }

// InitialTotal implements pointdb.Totaler. It returns the first sample, which for increments after a
// gap repeats the earlier total.
func (s *series) InitialTotal() pointdb.Value {
	for first := range pointdb.Samples(s.Iterator(nil), math.MinInt64, math.MaxInt64) {
		return first.Value
	}
	return pointdb.Value{}
}

const exhausted = math.MaxInt64

// cursor reads a cumulative input. It holds the first value before the first sample and the latest
// value in gaps, so that an input that appears or becomes idle does not change the sum.
type cursor struct {
	samples chunkenc.Iterator
	failed  bool
	// next and nextType describe the sample that has not been consumed.
	next     int64
	nextType chunkenc.ValueType

	counter   float64
	histogram *histogram.FloatHistogram // nil for a counter
}

func (c *cursor) advance() {
	c.next = exhausted
	c.nextType = c.samples.Next()
	if c.nextType != chunkenc.ValNone {
		c.next = c.samples.AtT()
	}
}

// skipTo moves to the first sample at or after t. The store repeats a total for an hour, so seeking
// in shorter jumps never misses the final value.
func (c *cursor) skipTo(t int64) {
	const maxJump = int64(50 * time.Minute / time.Millisecond)
	for c.next < t {
		if c.nextType = c.samples.Seek(min(t, c.next+maxJump)); c.nextType == chunkenc.ValNone {
			c.next = exhausted
			return
		}

		c.next = c.samples.AtT()
		c.load()
	}
}

func (c *cursor) load() {
	if c.nextType == chunkenc.ValFloat {
		_, c.counter = c.samples.At()
		return
	}
	if c.histogram == nil {
		c.histogram = new(histogram.FloatHistogram)
	}

	_, c.histogram = c.samples.AtFloatHistogram(c.histogram)
}

// value returns the contribution of the input to a float series.
func (c *cursor) value(s *series) (v float64) {
	switch {
	case c.histogram == nil:
		return c.counter
	case s.form == formFailedCount && !c.failed:
		return 0
	case s.form == formSum:
		return c.histogram.Sum * s.unitsPerSecond
	case math.IsInf(s.upper, 1):
		return c.histogram.Count
	}

	v = c.histogram.ZeroCount
	for buckets := c.histogram.PositiveBucketIterator(); buckets.Next(); {
		b := buckets.At()
		if b.Upper > s.upper {
			if b.Lower < s.upper { // interpolate exponentially, as histogram_fraction does
				v += b.Count * math.Log(s.upper/b.Lower) / math.Log(b.Upper/b.Lower)
			}
			break
		}

		v += b.Count
	}
	return v
}

// iterator is the chunkenc.Iterator of a series.
type iterator struct {
	*series
	cursors   []*cursor
	recent    recentLoad
	time      int64
	valueType chunkenc.ValueType
	err       error
}

func (it *iterator) Next() chunkenc.ValueType {
	it.valueType = chunkenc.ValNone
	for it.consume() {
		if it.time >= it.start {
			it.valueType = chunkenc.ValFloat
			if it.form == formNative {
				it.valueType = chunkenc.ValFloatHistogram
			}
			break
		}
	}
	return it.valueType
}

// consume reads the earliest remaining samples and reports whether there were any.
func (it *iterator) consume() bool {
	it.time = exhausted
	for _, c := range it.cursors {
		it.time = min(it.time, c.next)
	}
	if it.time == exhausted {
		return false
	}

	for _, c := range it.cursors {
		if c.next == it.time {
			c.load()
			c.advance()
		}
	}
	if it.form.isLoad() {
		it.recent.add(it.time, it.sum())
	}
	return true
}

func (it *iterator) Seek(t int64) chunkenc.ValueType { //nolint:govet // chunkenc.Iterator is not an io.Seeker
	for _, c := range it.cursors {
		c.skipTo(max(t, 0) - loadWindow)
	}

	for it.time != exhausted && (it.valueType == chunkenc.ValNone || it.time < t) {
		it.Next()
	}
	return it.valueType
}

func (it *iterator) sum() (v float64) {
	for _, c := range it.cursors {
		v += c.value(it.series)
	}
	return v
}

func (it *iterator) At() (int64, float64) {
	switch {
	case it.form == formOne:
		return it.time, 1
	case it.form.isLoad():
		return it.time, it.recent.gauge(it.form)
	}
	return it.time, it.sum()
}

func (it *iterator) AtFloatHistogram(*histogram.FloatHistogram) (int64, *histogram.FloatHistogram) {
	sum := &histogram.FloatHistogram{Schema: spanseries.Schema}
	for _, c := range it.cursors {
		if c.histogram != nil && it.err == nil {
			_, _, _, it.err = sum.Add(c.histogram)
		}
	}
	return it.time, sum
}

// AtHistogram is never called, because views have no integer histograms.
func (it *iterator) AtHistogram(*histogram.Histogram) (int64, *histogram.Histogram) {
	return it.time, nil
}

func (it *iterator) AtT() int64 { return it.time }
func (*iterator) AtST() int64   { return 0 }

func (it *iterator) Err() error {
	err := it.err
	for _, c := range it.cursors {
		err = errors.Join(err, c.samples.Err())
	}
	return err
}
