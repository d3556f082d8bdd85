package increments

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/storage/codec"
)

// Series is a handle of a counter or histogram. Callers keep it to avoid hashing labels for every
// item. Handles with equal arguments refer to the same series. A handle must be used with only one
// Accumulator.
type Series struct {
	tenant string
	labels string // as encoded by labelcodec
	hash   uint64

	// index and window are positions in the Accumulator, and are valid if round is its current one.
	// window is the last one used, and end is its time.
	round         uint64
	index, window int32
	end           int64
}

// NewSeries returns a handle. pairs alternates label names and values; empty values are omitted.
func NewSeries(tenant, name string, pairs ...string) *Series {
	ls := append(make([]labels.Label, 0, 24), labels.Label{Name: model.MetricNameLabel, Value: name})
	for i := 0; i+1 < len(pairs); i += 2 {
		if value := pairs[i+1]; value != "" {
			ls = append(ls, labels.Label{Name: pairs[i], Value: strings.ToValidUTF8(value, "\uFFFD")})
		}
	}
	slices.SortFunc(ls, func(a, b labels.Label) int { return strings.Compare(a.Name, b.Name) })

	encoded := binary.AppendUvarint(make([]byte, 0, 512), uint64(len(ls)))
	for _, l := range ls {
		encoded = codec.AppendBytes(encoded, l.Name)
		encoded = codec.AppendBytes(encoded, l.Value)
	}

	s := &Series{tenant: tenant, labels: string(encoded)}
	s.hash = xxhash.Sum64String(s.labels) ^ xxhash.Sum64String(tenant)
	return s
}

// Exemplar is a span that a series has counted.
type Exemplar struct {
	Trace id.Trace
	Span  id.Span
	Value float64
	// Time is in Unix milliseconds.
	Time int64
}

// none is the position of a missing element.
const none = -1

// usedSeries is a series with increments since the last Flush.
type usedSeries struct {
	tenant, labels string
	// first and last are its windows in the entry that is being encoded. first is none if it has none.
	first, last int32
	// slots holds windows by their number modulo its length. Those that find their slot taken are in byKey.
	slots [4]int32
}

// windowKey identifies a window by the position of its series and its end.
type windowKey struct{ series, end int64 }

type window struct {
	windowKey
	count, nanos float64
	// observations is the length of the list that starts at lastObservation. It is 0 for a counter.
	observations, lastObservation int32
	exemplar                      int32
	// next is the next window of the series in the entry that is being encoded.
	next int32
}

// zeroBucket is the bucket of observations that are zero.
const zeroBucket = math.MinInt32

// observation is an element of a linked list. A window has few compared with its range of buckets.
type observation struct {
	bucket, previous int32
	weight           float64
}

// Accumulator sums increments. Windows are identified by their end; see eventtime.WindowEnd. Its
// memory grows until Flush, and is then reused. The zero value is ready to use. It is not safe for
// concurrent use.
type Accumulator struct {
	flushes uint64
	// Elements refer to each other by their positions in these slices.
	series       []usedSeries
	windows      []window
	observations []observation
	exemplars    []Exemplar
	byHash       map[uint64]int32
	byKey        map[windowKey]int32

	encoder encoder
}

// weighted rounds a weighted duration to whole nanoseconds. Sums of integers are exact, so they do
// not depend on the order of addition.
func weighted(nanos uint64, weight float64) float64 {
	if weight == 1 {
		return float64(nanos)
	}
	return math.RoundToEven(float64(nanos) * weight)
}

// Add increases a counter. A negative value retracts an earlier increase.
func (a *Accumulator) Add(s *Series, windowEnd int64, value float64) {
	a.window(s, windowEnd).count += value
}

// AddDuration increases a counter of seconds. A negative weight retracts an earlier increase.
func (a *Accumulator) AddDuration(s *Series, windowEnd int64, nanos uint64, weight float64) {
	a.window(s, windowEnd).nanos += weighted(nanos, weight)
}

// Observe adds a duration to a histogram. A negative weight retracts an earlier observation.
func (a *Accumulator) Observe(s *Series, windowEnd int64, nanos uint64, weight float64) {
	w := a.window(s, windowEnd)
	w.count += weight
	w.nanos += weighted(nanos, weight)

	bucket := zeroBucket
	if nanos > 0 {
		bucket = exphist.Index(nanos, spanseries.Schema)
	}

	a.addBucket(w, bucket, weight)
}

func (a *Accumulator) addBucket(w *window, bucket int, weight float64) {
	a.observations = append(a.observations, observation{bucket: int32(bucket), previous: w.lastObservation, weight: weight})

	w.observations++
	w.lastObservation = int32(len(a.observations) - 1)
}

// OfferExemplar keeps the exemplar with the highest value in each window.
func (a *Accumulator) OfferExemplar(s *Series, windowEnd int64, e Exemplar) {
	switch w := a.window(s, windowEnd); {
	case w.exemplar == none:
		w.exemplar = int32(len(a.exemplars))
		a.exemplars = append(a.exemplars, e)
	case e.Value > a.exemplars[w.exemplar].Value:
		a.exemplars[w.exemplar] = e
	}
}

// window returns a window, which is valid until the next call.
func (a *Accumulator) window(s *Series, end int64) *window {
	switch round := a.flushes + 1; {
	case s.round != round:
		s.round = round
		s.index = a.findSeries(s)
	case s.end == end:
		return &a.windows[s.window]
	}

	s.window = a.findWindow(windowKey{series: int64(s.index), end: end})
	s.end = end
	return &a.windows[s.window]
}

// findWindow returns the position of a window, which it adds if necessary.
func (a *Accumulator) findWindow(key windowKey) int32 {
	slots := &a.series[key.series].slots
	slot := &slots[uint64(key.end/eventtime.Step.Milliseconds())%uint64(len(slots))]
	added := int32(len(a.windows))

	switch {
	case *slot == none:
		*slot = added
	case a.windows[*slot].end == key.end:
		return *slot
	default:
		if i, found := a.byKey[key]; found {
			return i
		}

		a.byKey[key] = added
	}

	a.windows = append(a.windows, window{windowKey: key, lastObservation: none, exemplar: none})
	return added
}

// findSeries returns the position of a series, which it adds if necessary. After a collision of hashes,
// a series may have several positions, whose increments the metric store adds.
func (a *Accumulator) findSeries(s *Series) int32 {
	if a.byHash == nil {
		a.byHash = make(map[uint64]int32)
		a.byKey = make(map[windowKey]int32)
	}

	i, found := a.byHash[s.hash]
	if found && a.series[i].labels == s.labels && a.series[i].tenant == s.tenant {
		return i
	}

	i = int32(len(a.series))
	a.byHash[s.hash] = i
	a.series = append(a.series, usedSeries{tenant: s.tenant, labels: s.labels, first: none, slots: [...]int32{none, none, none, none}})
	return i
}
