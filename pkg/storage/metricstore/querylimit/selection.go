package querylimit

import (
	"math"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/triflow/triflow/pkg/membudget"
)

// selectedSeriesBytes is the memory of a selected series without its labels: its index entries in the store and the
// values that wrap it.
const selectedSeriesBytes = 384

// SeriesBytes returns the memory that a query needs to select a series.
func SeriesBytes(series labels.Labels) int64 { return selectedSeriesBytes + int64(series.ByteSize()) }

// selection is the storage.SeriesSet of one selector. It measures the samples that the engine reads.
type selection struct {
	query *query
	// rangeMillis is the range of a range selector, or 0.
	rangeMillis int64
	// skipsBuckets is true if the engine keeps only the count and the sum of histograms.
	skipsBuckets bool
	// isPinned is true if the selector has an @ modifier, so that one sample can serve all steps.
	isPinned bool

	series   []storage.Series
	next     int
	warnings annotations.Annotations
	err      error

	// histogramBytes is the sum, over all series, of their largest histogram. maxHistogramBytes is the largest of all.
	histogramBytes, maxHistogramBytes gauge
	// windowSamples is the number of samples of one series within the range. readBytes is the size of all samples.
	windowSamples, readBytes gauge
	// lifetimeMillis is the sum, over all series, of the time from the first to the last sample.
	lifetimeMillis gauge
}

// gauge is a growing measurement. Its bound stays ahead of it, so that the reservation is seldom recomputed.
type gauge struct{ value, bound float64 }

// raise records a measurement, and reports whether the bound has changed.
func (g *gauge) raise(value float64) bool {
	const headroom = 1.125

	g.value = max(g.value, value)
	if g.value <= g.bound {
		return false
	}

	g.bound = g.value * headroom
	return true
}

func (s *selection) load(set storage.SeriesSet) {
	for s.query.ctx.Err() == nil && set.Next() {
		series := set.At()
		s.query.stop(membudget.Hold(s.query.ctx, SeriesBytes(series.Labels())))
		s.series = append(s.series, series)
	}

	s.warnings = set.Warnings()
	s.err = set.Err()
}

func (s *selection) Next() bool {
	s.next++
	return s.next <= len(s.series)
}

func (s *selection) At() storage.Series                { return meteredSeries{s.series[s.next-1], s} }
func (s *selection) Err() error                        { return s.err }
func (s *selection) Warnings() annotations.Annotations { return s.warnings }

// group divides the series by their values of the given labels. It returns the number of groups and the size of the
// largest one.
func (s *selection) group(isKey labelFilter) (groups, largest float64) {
	sizes := map[uint64]float64{}
	keys := map[string]bool{} // isKey can be a long chain of calls

	var buf []byte
	for _, series := range s.series {
		if s.query.ctx.Err() != nil {
			break
		}

		buf = buf[:0]

		series.Labels().Range(func(l labels.Label) {
			if _, ok := keys[l.Name]; !ok {
				keys[l.Name] = isKey(l.Name)
			}

			if keys[l.Name] {
				buf = append(append(buf, l.Name...), 0xff)
				buf = append(append(buf, l.Value...), 0xff)
			}
		})

		hash := xxhash.Sum64(buf)
		sizes[hash]++
		largest = max(largest, sizes[hash])
	}
	return float64(len(sizes)), largest
}

// countChanges returns how often the value of a series differs from its previous one. Every histogram counts.
func (s *selection) countChanges() (changes float64) {
	var it chunkenc.Iterator
	for _, series := range s.series {
		it = series.Iterator(it)

		var previous uint64
		for i := 0; s.query.ctx.Err() == nil; i++ {
			valueType := it.Next()
			if valueType == chunkenc.ValNone {
				break
			}

			if valueType != chunkenc.ValFloat {
				changes++
				continue
			}

			_, value := it.At()
			if i > 0 && math.Float64bits(value) != previous {
				changes++
			}

			previous = math.Float64bits(value)
		}
	}
	return changes
}

type meteredSeries struct {
	storage.Series
	selection *selection
}

func (s meteredSeries) Iterator(reused chunkenc.Iterator) chunkenc.Iterator {
	if metered, ok := reused.(*meteredIterator); ok {
		reused = metered.Iterator
	}
	return &meteredIterator{Iterator: s.Series.Iterator(reused), selection: s.selection, windowEnd: math.MinInt64}
}

// meteredIterator reports the size of its samples to its selection. It ends early if the query is canceled, which the
// engine itself notices only before the next series.
type meteredIterator struct {
	chunkenc.Iterator
	selection *selection

	histogramBytes float64 // of the largest histogram
	hasSample      bool
	lastTime       int64
	// The samples are counted in consecutive windows as long as the range. Any range lies within two of them.
	windowEnd                            int64
	windowSamples, previousWindowSamples float64
}

func (it *meteredIterator) Next() chunkenc.ValueType { return it.count(it.Iterator.Next()) }

func (it *meteredIterator) Seek(t int64) chunkenc.ValueType { //nolint:govet // the signature is Prometheus's
	return it.count(it.Iterator.Seek(t))
}

func (it *meteredIterator) Err() error {
	if err := it.selection.query.ctx.Err(); err != nil {
		return err
	}
	return it.Iterator.Err()
}

// count records the current sample.
func (it *meteredIterator) count(valueType chunkenc.ValueType) chunkenc.ValueType {
	s := it.selection
	if valueType == chunkenc.ValNone || s.query.ctx.Err() != nil {
		return chunkenc.ValNone
	}

	t := it.AtT()
	if it.hasSample && s.lifetimeMillis.raise(s.lifetimeMillis.value+float64(t)-float64(it.lastTime)) {
		s.query.reserve()
	}

	it.hasSample = true
	it.lastTime = t

	if s.rangeMillis == 0 {
		return valueType
	}

	if t >= it.windowEnd {
		it.previousWindowSamples = it.windowSamples
		it.windowSamples = 0
		it.windowEnd = t + s.rangeMillis
	}

	it.windowSamples++

	hasLargerWindow := s.windowSamples.raise(it.windowSamples + it.previousWindowSamples)
	hasReadMore := s.readBytes.raise(s.readBytes.value + pointBytes + it.histogramBytes)

	if hasLargerWindow || hasReadMore {
		s.query.reserve()
	}
	return valueType
}

func (it *meteredIterator) AtHistogram(reused *histogram.Histogram) (int64, *histogram.Histogram) {
	t, h := it.Iterator.AtHistogram(reused)
	it.countHistogram(len(h.PositiveSpans)+len(h.NegativeSpans), len(h.PositiveBuckets)+len(h.NegativeBuckets))
	return t, h
}

func (it *meteredIterator) AtFloatHistogram(reused *histogram.FloatHistogram) (int64, *histogram.FloatHistogram) {
	t, h := it.Iterator.AtFloatHistogram(reused)
	it.countHistogram(len(h.PositiveSpans)+len(h.NegativeSpans), len(h.PositiveBuckets)+len(h.NegativeBuckets))
	return t, h
}

func (it *meteredIterator) countHistogram(spans, buckets int) {
	const headerBytes, elementBytes = 176, 8

	s := it.selection

	bytes := float64(headerBytes)
	if !s.skipsBuckets {
		bytes += float64((spans + buckets) * elementBytes)
	}

	if bytes <= it.histogramBytes {
		return
	}

	hasLargerSum := s.histogramBytes.raise(s.histogramBytes.value + bytes - it.histogramBytes)
	hasLargerMax := s.maxHistogramBytes.raise(bytes)
	it.histogramBytes = bytes
	s.query.hasHistograms = true

	if hasLargerSum || hasLargerMax {
		s.query.reserve()
	}
}
